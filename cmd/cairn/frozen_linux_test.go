package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestAbandonedWriteOnFrozenNode lets a client give up, and write again on another connection,
// while the node's process is stopped.
func TestAbandonedWriteOnFrozenNode(t *testing.T) {
	testnode.Parallel(t)
	send := func(c *wire.Conn, args ...string) error { return errors.Join(c.Send(args...), c.Flush()) }
	n := testnode.StartCairn(t)
	old, next := dial(t, n), dial(t, n)
	mustDo(t, old, "CLIENT", "SETNAME", "old")
	mustDo(t, next, "PING")
	time.Sleep(50 * time.Millisecond) // the event loop falls asleep
	// The PING makes epoll report the connection of the newer write first.
	if err := errors.Join(n.Pause(), send(next, "PING"), send(old, "SET", "k", "old"), old.Close()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(500 * time.Millisecond) // the writes are not concurrent
	if err := errors.Join(send(next, "SET", "k", "new"), n.Resume()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if v, err := next.Receive(); err != nil || v.IsError() {
			t.Fatalf("got %v, %v; want a normal reply", v, err)
		}
	}
	poll.Until(t, "the old connection has ended", func() bool {
		return !strings.Contains(mustDo(t, next, "CLIENT", "LIST"), "name=old")
	})
	if got := mustDo(t, next, "GET", "k"); got != "new" {
		t.Errorf("got %q, want new", got)
	}
}
