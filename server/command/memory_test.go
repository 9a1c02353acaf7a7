package command

import (
	"testing"

	"github.com/cairndb/cairn/server/acl"
)

func TestOnlyInterruptedRequestKeepsItsReplyBuffer(t *testing.T) {
	const size = 1 << 20
	for _, interrupted := range []bool{false, true} {
		c := Ctx{Session: &Session{user: acl.New(NewTable().ACL()).Default()}}
		if interrupted {
			c.outcome = Interrupted
		}
		c.Out.Buf = append(make([]byte, 0, size), "+OK\r\n$100"...)
		c.rollBack(&undoPoint{reply: len("+OK\r\n")})
		if kept := cap(c.Out.Buf) == size; kept != interrupted || string(c.Out.Buf) != "+OK\r\n" {
			t.Errorf("interrupted: %v; got %q in a buffer of %d bytes", interrupted, c.Out.Buf, cap(c.Out.Buf))
		}
	}
}
