package server

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// Only event loops keep a backlog of replies.
func TestInputAfterBlockedPopAllowsBacklog(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	c := srv.dial()
	send(t, c, "BLPOP list 0")
	expectBacklogAfterPop(t, srv, c, 0)
}

// The pop and the requests after it are read ahead while the client is not reading.
func TestEarlierReadAheadAllowsBacklogAfterBlockedPop(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	const streamed, pings = 14, 20_000
	admin, c := srv.dial(), srv.dial()
	_ = c.Conn.(*net.TCPConn).SetReadBuffer(256 << 10)
	expect(t, admin, "SETRANGE large 1999999 x", ":2000000")
	input := strings.Repeat("GET large\r\n", streamed) + strings.Repeat("PING\r\n", pings) +
		"BLPOP list 0\r\n" + strings.Repeat("PING\r\n", pings)
	_ = c.SendRaw(input)
	send(t, c)
	poll.Until(t, "the node has read ahead", func() bool {
		info, _ := admin.Info("stats")
		n, _ := strconv.Atoi(info["total_net_input_bytes"])
		return n >= len(input)
	})
	receiveSuccesses(t, c, streamed+pings)
	expectBacklogAfterPop(t, srv, c, pings)
}

// expectBacklogAfterPop sends more than the node may queue while c's pop is blocked, and reads
// nothing until all of it is sent. queued counts the requests that already follow the pop.
func expectBacklogAfterPop(t *testing.T, srv *testServer, c *wire.Conn, queued int) {
	t.Helper()
	const reads, writes = 20_000, 10_000
	admin, value := srv.dial(), strings.Repeat("x", 1000)
	srv.untilWaiting(1)
	expect(t, admin, "CONFIG SET client-query-buffer-limit 1mb", "+OK")
	expect(t, admin, "SET k "+value, "+OK")
	sent := make(chan error, 1)
	go func() {
		_ = c.SendRaw(strings.Repeat("GET k\r\n", reads) + strings.Repeat("SET k "+value+"\r\n", writes))
		sent <- c.Flush()
	}()
	poll.Until(t, "the node has read ahead", func() bool { return srv.node.Clients.Usage().Total >= 1<<20 })
	expect(t, admin, "RPUSH list x", ":1")
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	receiveSuccesses(t, c, 1+queued+reads+writes)
}

func receiveSuccesses(t *testing.T, c *wire.Conn, n int) {
	t.Helper()
	for i := range n {
		if v, err := c.Receive(); err != nil || v.IsError() {
			t.Fatalf("reply %d: got %v, %v", i, v, err)
		}
	}
}
