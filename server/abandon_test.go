package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// allTransports runs fn on both drivers, with and without TLS.
func allTransports(t *testing.T, fn func(t *testing.T, srv *testServer, dial func() *wire.Conn)) {
	mainDrivers(t, func(t *testing.T, s setup) {
		t.Run("tcp", func(t *testing.T) {
			t.Parallel()
			srv := start(t, s)
			fn(t, srv, srv.dial)
		})
		t.Run("tls", func(t *testing.T) {
			t.Parallel()
			a := testnode.NewAuthority(t)
			srv := startTLS(t, s, a, "--tls-auth-clients", "no")
			fn(t, srv, func() *wire.Conn { return wire.NewConn(tls.Client(srv.dial().Conn, clientTLSConfig(t, a, ""))) })
		})
	})
}

func (s *testServer) untilWaiting(n int) {
	s.t.Helper()
	poll.Until(s.t, fmt.Sprint(n, " requests wait"), func() bool { return s.node.Clients.Usage().Blocked == int64(n) })
}

func (s *testServer) untilConnected(n int) {
	s.t.Helper()
	poll.Until(s.t, fmt.Sprint(n, " clients remain"), func() bool { return s.node.Clients.Len() == n })
}

func halfClose(c *wire.Conn) {
	closeWrite(c.Conn)
	closeWrite(socketOf(c.Conn))
}

// expectLast checks the remaining replies of a connection, which must end without a reset.
func expectLast(t *testing.T, c *wire.Conn, want ...string) {
	t.Helper()
	if got := receiveAll(t, c, len(want)); got != strings.Join(want, " ") {
		t.Fatalf("got %s, want %s", got, want)
	}
	if v, err := c.Receive(); !errors.Is(err, io.EOF) {
		t.Fatalf("got %v, %v; want EOF", v, err)
	}
}

func TestPausedRequestOfDepartedClientIsDiscarded(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		admin := dial()
		expect(t, admin, "CLIENT PAUSE 1000000 WRITE", "+OK")
		for _, pipelined := range []int{0, 1, 200_000} { // the last one exceeds the sockets' buffers
			c := dial()
			_ = socketOf(c.Conn).(*net.TCPConn).SetWriteBuffer(128 << 10)
			send(t, c, "INCR n")
			srv.untilWaiting(1)
			_ = c.SendRaw(strings.Repeat("INCR n\r\n", pipelined))
			send(t, c)
			_ = socketOf(c.Conn).Close()
			srv.untilConnected(1)
		}
		c := dial()
		send(t, c, "PING", "INCR n")
		closeWrite(c.Conn) // with TLS, the socket stays open
		expectLast(t, c, "+PONG")
		expect(t, admin, "CLIENT UNPAUSE", "+OK")
		expect(t, admin, "INCR n", ":1")
	})
}

func TestDiscardedInputCausesNoReset(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		c := srv.dial()
		send(t, c, "PING", "BLPOP list 0")
		srv.untilWaiting(1)
		send(t, c, "PING")
		halfClose(c)
		expectLast(t, c, "+PONG")
	})
}

func TestPipelineBehindPausedRequestRunsInOrder(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		const requests = 300
		srv.node.Clients.Pause(time.Now().Add(time.Hour), true)
		c := dial()
		for i := range requests {
			_ = c.Send("SETRANGE", "k", fmt.Sprint(i), strings.Repeat("x", 1000))
		}
		send(t, c)
		srv.untilWaiting(1)
		srv.node.Clients.Unpause()
		for i := range requests {
			if got := receiveAll(t, c, 1); got != fmt.Sprint(":", i+1000) {
				t.Fatalf("reply %d: got %s", i, got)
			}
		}
		expect(t, c, "PING", "+PONG")
	})
}

func TestWriteBehindMigrateIsDiscarded(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		target := start(t, setup{})
		target.node.Clients.Pause(time.Now().Add(time.Hour), false)
		admin, c := dial(), dial()
		expect(t, admin, "SET k old", "+OK")
		send(t, admin, "MIGRATE "+strings.Replace(target.addr, ":", " ", 1)+" k 0 1000000")
		target.untilWaiting(1)
		send(t, c, "SET k abandoned")
		halfClose(c)
		expectLast(t, c)
		target.node.Clients.Unpause()
		receiveAll(t, admin, 1)
		expect(t, admin, "EXISTS k", ":0")
	})
}

func TestAbandonedLoginIsDiscardedAndAudited(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		file := filepath.Join(t.TempDir(), "audit")
		s.args = append([]string{"--login-max-wait", "60000", "--audit-file", file, "--audit-classes", "login"}, s.args...)
		srv := start(t, s)
		for i := range 40 {
			srv.node.LoginWait("127.0.0.1:1", "u", []byte{byte(i)})
		}
		c := srv.dial()
		send(t, c, "AUTH guessed password")
		halfClose(c)
		expectLast(t, c)
		poll.Until(t, "the guess is audited", func() bool {
			events, _ := os.ReadFile(file)
			return strings.Contains(string(events), `"result":"denied","reason":"auth"`)
		})
		expect(t, srv.dial(), "CONFIG SET login-max-wait 300", "+OK")
		c = srv.dial()
		send(t, c, "AUTH another password")
		halfClose(c)
		admin := srv.dial()
		poll.Until(t, "the guess is in ACL LOG", func() bool { return strings.Contains(do(t, admin, "ACL LOG"), "another") })
	})
}

func TestHalfClosedClientWaitsForItsTurn(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		c := dial()
		expect(t, c, "CLIENT PAUSE 1", "+OK") // an earlier suspension must not affect later waits
		expect(t, c, "PING", "+PONG")
		var pool, lane budget.Account
		b := srv.node.ClientMemory
		pool.Open(b)
		lane.Open(b)
		lane.Reserve(b.Largest())
		pool.Hold(b.Pool())
		submit(t, c, []string{"DEBUG", "SLEEP", "0.01"}, []string{"SET", "k", strings.Repeat("x", 2*budget.Small)}, []string{"INCR", "n"})
		halfClose(c)
		srv.untilWaiting(1)
		expect(t, dial(), fmt.Sprint("DEBUG SLEEP ", 3*gateGrace.Seconds()), "+OK")
		pool.Close()
		lane.Close()
		expectLast(t, c, "+OK", "+OK", ":1")
	})
}

func TestBlockedPopOfDepartedClientConsumesNothing(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		admin := dial()
		expect(t, admin, "PING", "+PONG")                // completes the handshake
		for _, pipelined := range []int{0, 1, 200_000} { // the last one exceeds the sockets' buffers
			c := dial()
			_ = socketOf(c.Conn).(*net.TCPConn).SetWriteBuffer(128 << 10)
			send(t, c, "BLPOP list 0")
			srv.untilWaiting(1)
			_ = c.SendRaw(strings.Repeat("INCR n\r\n", pipelined))
			send(t, c)
			_ = socketOf(c.Conn).Close()
			srv.untilConnected(1)
			expect(t, admin, "RPUSH list x", ":1")
			expect(t, admin, "DEL list n", ":1")
		}
	})
}

// The pops are served by another connection while the later requests arrive.
func TestPipelineAfterBlockedPopsRunsInOrder(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		const pops, writesPerPop = 20, 30
		admin, c := dial(), dial()
		sent := make(chan error, 1)
		go func() {
			for i := range pops * writesPerPop {
				if i%writesPerPop == 0 {
					_ = c.Send("BLMOVE", "{k}from", "{k}to", "LEFT", "LEFT", "0")
				}
				_ = c.Send("SETRANGE", "k", fmt.Sprint(i), strings.Repeat("x", 1000))
			}
			sent <- c.Flush()
		}()
		for pop := range pops {
			srv.untilWaiting(1)
			expect(t, admin, fmt.Sprint("RPUSH {k}from ", pop), ":1")
			if v, err := c.Receive(); err != nil || v.Text != fmt.Sprint(pop) {
				t.Fatalf("pop %d: got %v, %v", pop, v, err)
			}
			for i := pop * writesPerPop; i < (pop+1)*writesPerPop; i++ {
				if v, err := c.Receive(); err != nil || v.Int() != int64(i+1000) {
					t.Fatalf("write %d: got %v, %v", i, v, err)
				}
			}
		}
		if err := <-sent; err != nil {
			t.Fatal(err)
		}
	})
}

func TestInputAfterBlockedPopsIsLimited(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		const limit = 1 << 20
		srv := start(t, s)
		admin, c := srv.dial(), srv.dial()
		expect(t, admin, fmt.Sprint("CONFIG SET client-query-buffer-limit ", limit), "+OK")
		go func() { _, _ = c.Conn.Write([]byte(strings.Repeat("BLPOP list 0\r\n", limit))) }()
		queued := func() int64 { return srv.node.Clients.Usage().Total }
		poll.Until(t, "the node has read ahead", func() bool { return queued() >= limit })
		info, _ := admin.Info("stats")
		if got, _ := strconv.Atoi(info["total_net_input_bytes"]); got < limit/2 {
			t.Errorf("total_net_input_bytes is %d, want about %d", got, limit)
		}
		for range 50 {
			srv.untilWaiting(1)
			expect(t, admin, "RPUSH list x", ":1")
			if _, err := c.Receive(); err != nil {
				t.Fatal(err)
			}
		}
		if got := queued(); got > limit+4*inputBuffer {
			t.Errorf("%d bytes are queued, want about %d", got, limit)
		}
	})
}

func TestShortPipelineAfterBlockedPopReservesNoChunk(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		admin, c := srv.dial(), srv.dial()
		send(t, c, "BLPOP list 0")
		srv.untilWaiting(1)
		limit := srv.node.ClientMemory.Used() + minAccounted
		send(t, c, "PING")
		for range 10 { // lets the driver read
			expect(t, admin, "PING", "+PONG")
		}
		poll.Until(t, "no chunk is reserved", func() bool { return srv.node.ClientMemory.Used() < limit })
		expect(t, admin, "RPUSH list x", ":1")
		if got := receiveAll(t, c, 2); !strings.HasSuffix(got, " +PONG") {
			t.Errorf("got %s, want the element and PONG", got)
		}
	})
}

func TestInputAfterBlockedPopsDoesNotOverdraw(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		admin, b := srv.dial(), srv.node.ClientMemory
		expect(t, admin, "CONFIG SET maxmemory-clients 8mb", "+OK")
		for i := range 50 {
			c := srv.dial()
			send(t, c, "BLPOP list 0")
			srv.untilWaiting(i + 1)
			go func() { _, _ = c.Conn.Write([]byte(strings.Repeat("INCR n\r\n", 25_000))) }()
		}
		poll.Until(t, "the node has read ahead", func() bool { return b.Used() >= b.Pool()/readAheadShare })
		for range 100 { // lets the driver read
			expect(t, admin, "PING", "+PONG")
		}
		if b.Overdrawn() {
			t.Errorf("%d bytes are reserved in a pool of %d", b.Used(), b.Pool())
		}
	})
}
