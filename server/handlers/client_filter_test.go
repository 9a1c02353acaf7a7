package handlers

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/internal/commandtest"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestClientFilters checks negated and repeated filters against the replies of Valkey 9.1.
func TestClientFilters(t *testing.T) {
	t.Parallel()
	n := commandtest.StartNode(t, commands)
	a, b, c := commandtest.Connect(t, n), commandtest.Connect(t, n), commandtest.Connect(t, n)
	a.Do("CLIENT", "SETNAME", "a")
	b.Do("CLIENT", "SETNAME", "b")
	b.Do("CLIENT", "CAPA", "redirect")
	b.Do("CLIENT", "SETINFO", "LIB-NAME", "lib")
	c.Do("SELECT", "2")
	c.Do("CLIENT", "NO-TOUCH", "ON")
	ids := regexp.MustCompile(`(?m)^id=(\d)`)
	for filter, want := range map[string]string{
		"NAME nobody NAME b":        "2",
		"TYPE pubsub TYPE normal":   "123",
		"NOT-NAME a NOT-NAME b":     "13",
		"NAME a NOT-NAME a":         "",
		"ID 3 1 ID 2 NOT-ID 1":      "32",
		"NOT-ID 1 2":                "3",
		"NOT-TYPE normal":           "",
		"NOT-TYPE primary":          "123",
		"NOT-USER default":          "",
		"NOT-DB 0":                  "3",
		"NOT-FLAGS T":               "12",
		"NOT-FLAGS Te":              "123",
		"CAPA r":                    "2",
		"NOT-CAPA r SKIPME yes":     "3",
		"NOT-LIB-NAME lib":          "13",
		"NOT-LIB-VER 1 NOT-LADDR x": "123",
		"NOT-IP 127.0.0.1":          "",
		"NOT-ADDR 127.0.0.1:1000":   "",
	} {
		reply, got := a.Do(strings.Fields("CLIENT LIST "+filter)...), ""
		for _, match := range ids.FindAllStringSubmatch(reply.Text, -1) {
			got += match[1]
		}
		if got != want || reply.IsError() {
			t.Errorf("%s: got %s, want the IDs %q", filter, reply, want)
		}
	}
	for filter, want := range map[string]string{
		"NOT-DB 16":    "-ERR NOT-DB number should be between 0 and 15",
		"NOT-FLAGS NZ": "-ERR Unknown flags found in the NOT-FLAGS filter: NZ",
		"CAPA z":       "-ERR Unknown capa found in the provided filter: z",
		"NOT-USER x":   "-ERR No such user 'x'",
		"NOT-ID 0":     "-ERR client-id should be greater than 0",
		"NOT-IDLE 1":   "-ERR syntax error",
		"NOT-NAME b":   ":1",
	} {
		a.Expect(want, strings.Fields("CLIENT KILL "+filter)...)
	}
}

// TestManyClientIDs checks that CLIENT LIST and CLIENT KILL accept many IDs, including duplicates.
// A soak run also checks that the work is not quadratic.
func TestManyClientIDs(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	c := commandtest.Connect(t, commandtest.StartNode(t, commands))
	id := c.Do("CLIENT", "ID").Text
	ids := []string{id, id}
	for i := range 200_000 {
		ids = append(ids, strconv.Itoa(1000+i))
	}
	ids = append(ids, id)
	began := time.Now()
	if got := c.Do(append([]string{"CLIENT", "LIST", "ID"}, ids...)...).Text; strings.Count(got, "id="+id+" ") != 1 {
		t.Errorf("CLIENT LIST: %q", got)
	}
	c.Expect(":0", append([]string{"CLIENT", "KILL", "ID"}, ids...)...)
	c.Expect(":1", append([]string{"CLIENT", "KILL", "SKIPME", "NO", "ID"}, ids...)...)
	if took := time.Since(began); soak.Enabled && took > 10*time.Second {
		t.Errorf("the commands took %v, want at most 10s", took)
	}
}

// TestResetOfRedirectTarget checks RESET on a connection that never subscribed, but has messages
// because another connection redirects its invalidations to it.
func TestResetOfRedirectTarget(t *testing.T) {
	t.Parallel()
	n := commandtest.StartNode(t, commands)
	a, b := commandtest.Connect(t, n), commandtest.Connect(t, n)
	b.Do("HELLO", "3")
	a.Expect("+OK", "CLIENT", "TRACKING", "ON", "REDIRECT", b.Do("CLIENT", "ID").Text, "BCAST")
	n.Tracking.Flush()
	b.Expect("+RESET", "RESET")
	b.Session.AfterReply(0)
	if got := string(b.Session.Out.Buf); !strings.HasPrefix(got, ">2") || !strings.HasSuffix(got, "\r\n+RESET\r\n") {
		t.Errorf("got %q", got)
	}
}
