package server

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

func TestDismissAnswersWaitingRequests(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		waiting := map[*wire.Conn]string{}
		wait := func(c *wire.Conn, request, want string) {
			submit(t, c, strings.Fields(request))
			waiting[c] = want
			poll.Until(t, request+" waits", func() bool { return srv.node.Clients.Usage().Blocked == int64(len(waiting)) })
		}
		const rejected = "-" + resp.ErrStopping
		wait(srv.dial(), "BLPOP list 0", rejected)
		wait(srv.dial(), "XREAD BLOCK 0 STREAMS stream $", rejected)
		wait(srv.dial(), "WAIT 1 0", ":0")
		c := srv.dial()
		expect(t, c, "MULTI", "+OK")
		expect(t, c, "INCR n", "+QUEUED")
		srv.node.Clients.Pause(time.Now().Add(time.Hour), true)
		wait(c, "EXEC", rejected)
		wait(srv.dial(), "INCR n", rejected)

		srv.Dismiss()
		for c, want := range waiting {
			if got := receiveAll(t, c, 1); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		srv.node.Clients.Unpause()
		expect(t, c, "INCR n", rejected)
		expect(t, c, "DBSIZE", ":0")
	})
}
