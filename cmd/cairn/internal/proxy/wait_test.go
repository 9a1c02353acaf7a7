package proxy

import (
	"fmt"
	"testing"
)

func TestWaitReturnsTheMinimum(t *testing.T) {
	t.Parallel()
	second := startFakeNode(t, "+OK", "+OK", ":1", ":3", "*2\r\n:0\r\n:2")
	ask := fmt.Sprintf("-ASK %d %s", slotOfKey("b"), second.addr)
	first := startFakeNode(t, "+OK", ask, ask, ":2", ":2", "*2\r\n:1\r\n:1")
	c := connect(t, startProxy(t, first.addr).addr)
	c.play("SET a 1 => OK")
	c.play("SET b 1 => OK")
	c.play("WAIT 3 1 => 1; WAIT 3 1 => 2; WAITAOF 1 3 1 => [0 1]")
}
