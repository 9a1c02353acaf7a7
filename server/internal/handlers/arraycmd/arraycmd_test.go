package arraycmd

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/commandtest"
)

// TestLargeSelections covers replies whose elements are partly buffered and partly read twice.
func TestLargeSelections(t *testing.T) {
	t.Parallel()
	c := commandtest.Connect(t, commandtest.StartNode(t, command.NewTable(Commands())))
	const n = 100
	for i := range n {
		c.Do("ARSET", "a", strconv.Itoa(i), strings.Repeat(strconv.Itoa(i%2), maxBuffered/10))
	}
	for request, want := range map[string]struct{ first, step, count int }{
		"ARSCAN a 0 999":                           {0, 1, n},
		"ARSCAN a 999 0 LIMIT 30":                  {n - 1, -1, 30},
		"ARSCAN a 5 50":                            {5, 1, 46},
		"ARGREP a - + MATCH 1 WITHVALUES LIMIT 11": {1, 2, 11},
		"ARGREP a + - MATCH 0 WITHVALUES":          {n - 2, -2, n / 2},
	} {
		reply := c.Do(strings.Fields(request)...)
		if len(reply.Elems) != want.count {
			t.Errorf("%s: got %d elements, want %d", request, len(reply.Elems), want.count)
		}
		for i, pair := range reply.Elems {
			if got := pair.Elems[0].Int(); got != int64(want.first+i*want.step) {
				t.Errorf("%s: element %d has index %d", request, i, got)
			}
		}
	}
}

func TestMatchTimeIsLimited(t *testing.T) {
	t.Parallel()
	zeroTimeout := *rows[slices.IndexFunc(rows, func(row *command.Command) bool { return row.Name == "argrep" })]
	zeroTimeout.Name, zeroTimeout.Run = "hasty", withHandle(argrepWithin(0))
	c := commandtest.Connect(t, commandtest.StartNode(t, command.NewTable(append(slices.Clone(rows), &zeroTimeout))))
	c.Do("ARSET", "one", "0", strings.Repeat("a", 1<<20))
	c.Do(append([]string{"ARSET", "many", "0"}, slices.Repeat([]string{strings.Repeat("a", 1000)}, 1000)...)...)
	for _, test := range []struct {
		key, kind, pattern string
		want               error
	}{
		{"one", "RE", strings.Repeat("[ab]{1000}", 100) + "c", errMatchTime}, // would take minutes
		{"many", "RE", "[ab]{900}c", errMatchTime},
		{"many", "GLOB", "*" + strings.Repeat("a", 500) + "c", errMatchTime},
		{"one", "GLOB", "*" + strings.Repeat("a", 5000) + "c", errGlobSize},
	} {
		if got := c.Do("HASTY", test.key, "-", "+", test.kind, test.pattern); got.Text != "ERR "+test.want.Error() {
			t.Errorf("%s in %s: got %.99s, want %v", test.kind, test.key, got, test.want)
		}
	}
	// These matches are interruptible, but cheap.
	c.Do("ARSET", "long", "0", strings.Repeat("-", 1<<16)+"a\xff", strings.Repeat("-", 1<<16)+"a\xfe")
	if got := c.Do("ARGREP", "long", "-", "+", "RE", `\<a\xff$|b{1000}`).String(); got != "*[:0]" {
		t.Errorf("got %s", got)
	}
}

func TestRegexpSizeIsLimited(t *testing.T) {
	t.Parallel()
	budget := maxInstructions
	if _, text := compileRegexp([]byte("("+strings.Repeat(".", 2000)+"){1000}"), false, &budget); text != errRegexp+"Out of memory" {
		t.Errorf("got %q", text)
	}
}

// FuzzRegexp checks that a pattern either compiles or has an error text, and that any bytes match
// themselves once they are escaped.
func FuzzRegexp(f *testing.F) {
	for _, seed := range []string{`a\`, `\xff[\x80-\xfe]`, "\\\xc3\xa9", `\<(a|b){2,}\>`, `\x`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, pattern []byte) {
		pattern = pattern[:min(len(pattern), 100)]
		budget := maxInstructions
		if re, text := compileRegexp(pattern, true, &budget); (re == nil) == (text == "") {
			t.Fatalf("got %v and %q", re, text)
		}
		const hex = "0123456789abcdef"
		escaped := []byte("^")
		for _, c := range pattern {
			escaped = append(escaped, '\\', 'x', hex[c>>4], hex[c&15])
		}
		budget = maxInstructions
		re, text := compileRegexp(append(escaped, '$'), false, &budget)
		if text != "" || !re.Match(widen(new([]byte), pattern)) {
			t.Errorf("%s does not match: %s", escaped, text)
		}
	})
}

// FuzzIndex checks that an accepted index has the same value in its canonical form.
func FuzzIndex(f *testing.F) {
	for _, seed := range []string{"0", "+1", " 01", "-02", "1\x00x", "18446744073709551615"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if n, ok := parseIndex(text); ok {
			if again, ok := parseIndex(strconv.AppendUint(nil, n, 10)); !ok || again != n {
				t.Errorf("%q is %d, which parses as %d, %v", text, n, again, ok)
			}
		}
	})
}
