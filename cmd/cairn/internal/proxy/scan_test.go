package proxy

import (
	"strings"
	"testing"
)

// SCAN asks only for the fields that it needs, so that the node reads no values. A node of
// 1.0.0-rc.1 rejects that option, and returns all fields.
func TestScanRequestsFewFields(t *testing.T) {
	t.Parallel()
	step := func(key string) string { return "*4\r\n+next\r\n:2147483648\r\n+keys\r\n*1\r\n" + key }
	n := startFakeNode(t, step("*1\r\n+a"), step("*2\r\n+b\r\n+string"),
		"-ERR syntax error", step("*5\r\n+c\r\n+string\r\n:0\r\n:9\r\n+"))
	c := connect(t, startProxy(t, n.addr).addr)
	names := append(c.scanAll(), c.scanAll("TYPE", "string")...)
	if names = append(names, c.scanAll()...); strings.Join(names, " ") != "a b c" {
		t.Errorf("got the keys %q", names)
	}
	const scan = "CAIRN.KEYS SCAN 0 2147483648 COUNT 10 MATCH *"
	if got, want := n.received(), scan+" FIELDS 1; "+scan+" FIELDS 2; "+scan+" FIELDS 1; "+scan; got != want {
		t.Errorf("got the requests %q, want %q", got, want)
	}
}
