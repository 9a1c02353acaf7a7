package wire

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/bubble"
)

func errorReply(text string) Value { return Value{Kind: '-', Text: text} }

func TestRedirect(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Hop{
		"MOVED 1 10.0.0.2:7000": {Addr: "10.0.0.2:7000"},
		"ASK 1 db:7000":         {Addr: "db:7000", Ask: true},
		"MOVED 1 :7001":         {Addr: "10.0.0.1:7001"},
		"MOVED 1 ::1:7000":      {Addr: "[::1]:7000"},
		"MOVED 1 [::1]:7000":    {Addr: "[::1]:7000"},
		"MOVED 1":               {},
		"MOVEDX 1 db:7000":      {},
		"":                      {},
	} {
		if got, ok := errorReply(text).Redirect("10.0.0.1:7000"); got != want || ok != (want != Hop{}) {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, ok, want)
		}
	}
	if _, ok := (Value{Kind: '$', Text: "MOVED 1 db:7000"}).Redirect(""); ok {
		t.Error("a string value was mistaken for a redirection")
	}
}

func TestRouter(t *testing.T) {
	t.Parallel()
	retrying := Router{RetryFor: 250 * time.Millisecond, FollowAsk: true}
	for name, test := range map[string]struct {
		router  Router
		replies []string // errors; OK follows them
		hops    string
		result  string
	}{
		"moved":           {Router{MaxAttempts: 5}, []string{"MOVED 1 b:1"}, "a:1 b:1", "OK"},
		"ask is returned": {Router{MaxAttempts: 5}, []string{"ASK 1 b:1"}, "a:1", "ASK 1 b:1"},
		"no retries":      {Router{MaxAttempts: 5}, []string{"TRYAGAIN"}, "a:1", "TRYAGAIN"},
		"attempt limit":   {Router{MaxAttempts: 2}, []string{"MOVED 1 b:1", "MOVED 1 a:1"}, "a:1 b:1", "MOVED 1 a:1"},
		"other error":     {retrying, []string{"ERR no"}, "a:1", "ERR no"},
		"ask and retry":   {retrying, []string{"ASK 1 b:1", "TRYAGAIN", "MOVED 1 c:1"}, "a:1 b:1? b:1? c:1", "OK"},
		"timeout":         {retrying, slices.Repeat([]string{"LOADING"}, 9), "a:1 a:1 a:1 a:1", "unavailable for 250ms: LOADING"},
	} {
		bubble.Test(t, func(t *testing.T) {
			var hops []string
			v, err := test.router.Do(t.Context(), "a:1", func(to Hop) (Value, error) {
				if to.Ask {
					to.Addr += "?"
				}
				if hops = append(hops, to.Addr); len(hops) > len(test.replies) {
					return Value{Kind: '+', Text: "OK"}, nil
				}
				return errorReply(test.replies[len(hops)-1]), nil
			})
			if err != nil {
				v.Text = err.Error()
			}
			if got := strings.Join(hops, " "); got != test.hops || v.Text != test.result {
				t.Errorf("%s: got %q via %s, want %q via %s", name, v.Text, got, test.result, test.hops)
			}
		})
	}
}
