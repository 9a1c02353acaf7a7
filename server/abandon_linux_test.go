package server

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
)

// The client reads nothing until it has sent more than the node may queue. Only event loops
// keep a backlog of replies.
func TestInputAfterBlockedPopAllowsBacklog(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	const reads, writes = 20_000, 10_000
	admin, c, value := srv.dial(), srv.dial(), strings.Repeat("x", 1000)
	expect(t, admin, "CONFIG SET client-query-buffer-limit 1mb", "+OK")
	expect(t, admin, "SET k "+value, "+OK")
	sent := make(chan error, 1)
	go func() {
		_ = c.SendRaw("BLPOP list 0\r\n" + strings.Repeat("GET k\r\n", reads) + strings.Repeat("SET k "+value+"\r\n", writes))
		sent <- c.Flush()
	}()
	poll.Until(t, "the node has read ahead", func() bool { return srv.node.Clients.Usage().Total >= 1<<20 })
	expect(t, admin, "RPUSH list x", ":1")
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	for i := range 1 + reads + writes {
		if v, err := c.Receive(); err != nil || v.IsError() {
			t.Fatalf("reply %d: got %v, %v", i, v, err)
		}
	}
}
