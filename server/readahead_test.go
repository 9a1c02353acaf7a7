package server

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/testnode"
)

// stalledPaths runs fn for each way in which output can wait for a client. The client has requested
// the given number of replies, which exceed what the server and the sockets buffer.
func stalledPaths(t *testing.T, prepare func(*Server), fn func(t *testing.T, srv *testServer, c *wire.Conn, replies int)) {
	t.Parallel()
	for _, i := range seeds.Sample([]int{0, 1, 2, 3, 4, 5, 6, 7}) {
		portable, secure, streamed := i&1 != 0, i&2 != 0, i&4 != 0
		t.Run(fmt.Sprintf("portable=%t,tls=%t,streamed=%t", portable, secure, streamed), func(t *testing.T) {
			t.Parallel()
			s := setup{portable: portable, prepare: prepare, args: []string{"--maxmemory-clients", "36mb"}}
			var srv *testServer
			wrap := func(nc net.Conn) net.Conn { return nc }
			if secure {
				a := testnode.NewAuthority(t)
				srv = startTLS(t, s, a, "--tls-auth-clients", "no")
				wrap = func(nc net.Conn) net.Conn { return tls.Client(nc, clientTLSConfig(t, a, "")) }
			} else {
				srv = start(t, s)
			}
			socket := srv.dial().Conn.(*net.TCPConn)
			_, _ = socket.SetReadBuffer(256<<10), socket.SetWriteBuffer(128<<10)
			c, size := wire.NewConn(wrap(socket)), 8<<10
			if streamed {
				size = 2 << 20
			}
			expect(t, c, fmt.Sprint("SETRANGE k ", size-1, " x"), fmt.Sprint(":", size))
			replies := (28 << 20) / size
			_ = c.SendRaw(strings.Repeat("GET k\r\n", replies))
			fn(t, srv, c, replies)
		})
	}
}

func TestPipelineSentBeforeReading(t *testing.T) {
	stalledPaths(t, nil, func(t *testing.T, srv *testServer, c *wire.Conn, replies int) {
		const requests = 800
		text := func(i int) string { return fmt.Sprint(i, strings.Repeat("x", 10_000)) }
		for i := range requests {
			if _ = c.Send("ECHO", text(i)); i == requests/2 {
				_ = c.Send("BLPOP", "jobs", "0.001")
			}
		}
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		for range replies {
			if v, err := c.Receive(); err != nil || !strings.HasSuffix(v.Text, "\x00x") {
				t.Fatalf("got %.80q, %v", v.Text, err)
			}
		}
		for i := range requests {
			if v, err := c.Receive(); err != nil || v.Text != text(i) {
				t.Fatalf("reply %d: got %.80q, %v", i, v.Text, err)
			}
			if i == requests/2 {
				lastReply(t, c, 1)
			}
		}
		expect(t, c, "PING", "+PONG")
		poll.Until(t, "the memory is released", func() bool { return srv.reserved() == 0 })
	})
}

func TestHalfCloseAfterLongPipeline(t *testing.T) {
	stalledPaths(t, nil, func(t *testing.T, _ *testServer, c *wire.Conn, replies int) {
		send(t, c, "SET a "+strings.Repeat("x", 4_000_000), "STRLEN a")
		if err := c.Conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		for range replies {
			if _, err := c.Receive(); err != nil {
				t.Fatal(err)
			}
		}
		if got := lastReply(t, c, 2); got != ":4000000" {
			t.Errorf("got %s", got)
		}
	})
}

// No other connection is active, whose replies would end the loop's commit group.
func TestCommandsWithoutKeysRunBehindUnsentReplies(t *testing.T) {
	t.Parallel()
	c := start(t, setup{}).dial()
	const rounds = 4000
	for range rounds {
		_ = c.Send("ECHO", strings.Repeat("x", 10_000))
		_ = c.Send("COMMAND", "LIST", "FILTERBY", "PATTERN", "*none*")
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	skip(t, c, 2*rounds)
}

func TestEndlessPipelineIsDisconnected(t *testing.T) {
	stalledPaths(t, func(s *Server) { s.deadlockTimeout = 0 }, func(t *testing.T, srv *testServer, c *wire.Conn, _ int) {
		b, requests := srv.node.ClientMemory, bytes.Repeat([]byte("GET k\r\n"), 10_000)
		err := c.Flush()
		for err == nil {
			if _, err = c.Write(requests); b.Used() > b.Limit() {
				t.Fatalf("the client holds %d bytes", b.Used())
			}
		}
		if isTimeout(err) || srv.node.Stats.QueryLimit.Load() != 1 || !strings.Contains(srv.log.String(), "pipeline does not fit") {
			t.Errorf("got %v, and the log:\n%s", err, srv.log)
		}
	})
}

// endlessInput is a driver whose client never stops sending.
type endlessInput struct{ connDriver }

func (endlessInput) pull(c *conn, scratch []byte) (int, bool) {
	c.input.add(scratch)
	return len(scratch), false
}

// A client that reads, however slowly, gets backpressure and is not disconnected.
func TestSlowReaderGetsBackpressure(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{noServe: true, args: []string{"--client-query-buffer-limit", "1mb"}})
	c, now := newBenchConnTo(t, srv).conn, time.Now()
	c.driver, c.Kill = endlessInput{}, func() { c.killed.Store(true) }
	readEvery := func(pause time.Duration) {
		for range 10 {
			for end := now.Add(pause); now.Before(end); now = now.Add(readAheadDelay / 5) {
				srv.readAhead(c, now)
			}
			c.recordWrite(srv.node.Stats.Shared, 1, now)
		}
	}
	if readEvery(readAheadDelay); !c.input.empty() {
		t.Error("the server read ahead of a client that reads")
	}
	if readEvery(deadlockTimeout); c.input.size() != 1<<20+inputChunk || c.killed.Load() {
		t.Errorf("%d bytes are queued; killed: %t", c.input.size(), c.killed.Load())
	}
	if readEvery(2 * deadlockTimeout); !c.killed.Load() {
		t.Error("a client that does not read was not disconnected")
	}
}

// A command that cannot be retried does not fail because unread replies fill the budget.
func TestUnreadRepliesFailNoCommand(t *testing.T) {
	t.Parallel()
	c := newBenchConnTo(t, startLowMemory(t, setup{noServe: true}))
	c.loop.pinStore()
	defer c.loop.unpinStore()
	for v := ran; v != unsent; c.account() {
		c.feed("ECHO " + strings.Repeat("x", 10_000) + "\r\n")
		start := len(c.Out.Buf)
		if v = c.loop.run(c.conn); bytes.HasPrefix(c.Out.Buf[start:], []byte("-")) {
			t.Fatalf("got %s", c.Out.Buf[start:])
		}
		c.loop.commitGroup()
	}
}
