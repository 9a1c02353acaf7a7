package server

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

var farewellReply = strings.TrimSpace(farewellLine)

func attached(t *testing.T, c *wire.Conn) *wire.Conn {
	t.Helper()
	expect(t, c, "CAIRN.PROXY ATTACH - -", "+OPEN "+strings.Repeat("a", 40))
	return c
}

// beginShutdown starts a shutdown, whose result the test's cleanup checks.
func (s *testServer) beginShutdown() {
	go func() { _ = s.Shutdown(context.Background()) }()
	<-s.stopped
}

func TestFarewellFollowsReplies(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		for _, shutdown := range []bool{false, true} {
			idle, multi, direct := attached(t, dial()), attached(t, dial()), dial()
			expect(t, multi, "MULTI", "+OK")
			expect(t, multi, "INCR n", "+QUEUED")
			expect(t, direct, "DBSIZE", ":0")
			var waiting []*wire.Conn
			for i, request := range []string{"BLPOP list 0", "WAIT 1 0", "INCR n"} {
				c := attached(t, dial())
				send(t, c, "PING", request, "INCR n")
				waiting = append(waiting, c)
				srv.untilWaiting(i + 1)
				srv.node.Clients.Pause(time.Now().Add(time.Hour), true)
			}
			if shutdown {
				srv.beginShutdown()
			} else {
				for _, c := range append(waiting, idle, multi, direct) {
					halfClose(c)
				}
			}
			for _, c := range waiting {
				expectLast(t, c, "+PONG", farewellReply)
			}
			expectLast(t, idle, farewellReply)
			expectLast(t, multi, farewellReply)
			expectLast(t, direct)
			srv.node.Clients.Unpause()
		}
	})
}

func TestFarewellOnlyForOrderlyClose(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		idle, killed, malformed := attached(t, srv.dial()), attached(t, srv.dial()), attached(t, srv.dial())
		expect(t, idle, "CLIENT KILL ID "+do(t, killed, "CLIENT ID")[1:], ":1")
		expectLast(t, killed)
		_ = malformed.SendRaw("*x\r\n")
		send(t, malformed)
		expectLast(t, malformed, "-ERR Protocol error: invalid multibulk length")
		expect(t, idle, "CONFIG SET timeout 1", "+OK")
		expectLast(t, idle, farewellReply)
	})
}

// The client keeps sending, and reads only after the node has finished with the connection.
func TestFarewellSurvivesLateInput(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		const size = 200_000
		c := attached(t, dial())
		_ = socketOf(c.Conn).(*net.TCPConn).SetReadBuffer(64 << 10)
		send(t, c, fmt.Sprint("SETRANGE k ", size-1, " x"), "GET k", "BLPOP list 0")
		srv.untilWaiting(1)
		send(t, c, "INCR n")
		srv.beginShutdown()
		srv.untilConnected(0)
		send(t, c, "INCR n")
		skip(t, c, 2)
		expectLast(t, c, farewellReply)
	})
}

func TestShutdownAnswersExactlyTheWritesThatRan(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		expect(t, dial(), "CONFIG SET appendfsync always", "+OK")
		var clients sync.WaitGroup
		var answered [8]int
		for i := range answered {
			c := attached(t, dial())
			batch := []byte(strings.Repeat([]string{"RPUSH list x\r\n", "BLPOP list 0\r\n"}[i%2], 1+i))
			clients.Go(func() {
				for {
					_, _ = c.Write(batch)
					for range 1 + i {
						if v, err := c.Receive(); err != nil || v.IsError() {
							if v.String() != farewellReply {
								t.Errorf("got %v, %v", v, err)
							}
							return
						}
						answered[i]++
					}
				}
			})
		}
		calls := func(name string) int { return int(srv.Commands().Find([]byte(name)).Calls(srv.node).Total.Load()) }
		poll.Until(t, "the clients are busy", func() bool { return calls("blpop") > 200 })
		_ = srv.Shutdown(t.Context())
		clients.Wait()
		unanswered := calls("rpush") + calls("blpop")
		for _, n := range answered {
			unanswered -= n
		}
		if unanswered != 0 {
			t.Errorf("%d requests ran without a reply", unanswered)
		}
	})
}

func TestFarewellWaitsForBackgroundTask(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		finish := make(chan struct{})
		s.prepare = func(srv *Server) {
			srv.Commands().Find([]byte("echo")).Run = func(c *command.Ctx) {
				c.Await(func(context.Context) { <-finish }, func(c *command.Ctx) { c.Out.OK() })
			}
		}
		srv := start(t, s)
		c, idle := attached(t, srv.dial()), attached(t, srv.dial())
		send(t, c, "ECHO x")
		srv.untilWaiting(1)
		srv.beginShutdown()
		_, _ = idle.Receive()
		close(finish)
		expectLast(t, c, "+OK", farewellReply)
	})
}
