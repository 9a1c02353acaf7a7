package replyfmt

import (
	"bufio"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
)

// TestDifferences covers the output that differs from redis-cli's. Package client compares the rest.
func TestDifferences(t *testing.T) {
	for _, c := range []struct{ command, sent, text, json string }{
		{"GET", "$3\r\né\xff", `"é\xff"`, `"é\udcff"`},
		{"GET", "-ERR \x1b[2J", `(error) "ERR \x1b[2J"`, `{"error":"ERR \u001b[2J"}`},
		{"INFO", "=8\r\ntxt:a:1\n", "a:1", `"a:1\n"`},
		{"INFO", "$2\r\n\u009b", `"\xc2\x9b"`, `"\u009b"`},
		{"ZSCORE", ",-inf", "(double) -inf", `"-inf"`},
		{"EVAL", "(123456789012345678901", "(big number) 123456789012345678901", "123456789012345678901"},
	} {
		v, err := wire.ReadValue(bufio.NewReader(strings.NewReader(c.sent + "\r\n")))
		request := []string{c.command}
		if text, json := Text(request, v), JSON(request, v); err != nil || text != c.text+"\n" || json != c.json+"\n" {
			t.Errorf("%q: got %q and %q, %v", c.sent, text, json, err)
		}
	}
}

func TestAbridged(t *testing.T) {
	long := wire.Value{Kind: '$', Text: "ééé"}
	got := Abridged([]string{"MGET"}, wire.Value{Kind: '*', Elems: []wire.Value{long, long, long}}, 12)
	if want := "1) \"é\" … of 6 bytes\n… and 2 more\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
