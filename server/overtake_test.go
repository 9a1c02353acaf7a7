package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// holdSlot locks the slot of a key, as a slow script would.
func (s *testServer) holdSlot(key string) (release func()) {
	txn := s.node.Store.NewTxn()
	txn.Lock([]uint16{s.node.Store.Key(key).Slot}, true)
	return txn.Discard
}

// outlastMargin returns when the requests that were sent so far are late.
func (s *testServer) outlastMargin() {
	s.t.Helper()
	start := s.clock()
	poll.Until(s.t, "the margin has passed", func() bool { return s.clock()-start > 3*overtakeMargin })
}

func TestAbandonedWriteDoesNotUndoNewerOne(t *testing.T) {
	const refused = "-" + resp.ErrOvertaken
	for _, c := range []struct {
		name     string
		requests []string // those after "" are sent later
		want     string   // the end of the replies
	}{
		{"command", []string{"MSET busy 1 k old", "SET other 1"}, refused + " +OK"},
		{"pipeline", []string{"STRLEN busy", "SET k old", "SET other 1"}, refused + " +OK"},
		{"unread input", []string{"STRLEN busy", "", "SET k old", "SET other 1"}, refused + " +OK"},
		{"transaction", []string{"MULTI", "INCR busy", "SET k old", "EXEC", "SET other 1"}, resp.ErrOvertaken[len("ERR "):] + " +OK"},
		{"undeclared key", []string{"EVAL redis.call('SET','k','old') 1 busy", "SET other 1"}, "+OK"},
		{"flush", []string{"STRLEN busy", "FLUSHDB", "SET other 1"}, refused + " +OK"},
	} {
		t.Run(c.name, func(t *testing.T) {
			allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
				old, next := dial(), dial()
				expect(t, old, "PING", "+PONG")
				release, replies := srv.holdSlot("busy"), 0
				for batch := range strings.SplitSeq(strings.Join(c.requests, "\n"), "\n\n") {
					requests := strings.Split(batch, "\n")
					send(t, old, requests...)
					replies += len(requests)
					srv.outlastMargin()
				}
				halfClose(old)
				expect(t, next, "SET k new", "+OK")
				release()
				if got := receiveAll(t, old, replies); !strings.HasSuffix(got, c.want) {
					t.Errorf("got %s, want it to end with %s", got, c.want)
				}
				if got := do(t, next, "GET k"); !strings.Contains(got, "new") {
					t.Errorf("got %s, want the newer value", got)
				}
			})
		})
	}
}

func TestOvertakenWriteOfConnectedClientRuns(t *testing.T) {
	allTransports(t, func(t *testing.T, srv *testServer, dial func() *wire.Conn) {
		slow, release := dial(), srv.holdSlot("busy")
		send(t, slow, "STRLEN busy", "INCR n")
		srv.outlastMargin()
		expect(t, dial(), "INCR n", ":1")
		release()
		if got := receiveAll(t, slow, 2); got != ":0 :2" {
			t.Errorf("got %s, want :0 :2", got)
		}
	})
}

func TestWriteTimes(t *testing.T) {
	t.Parallel()
	var w writeTimes
	key := func(i int) *keyAt { return &keyAt{name: fmt.Append(nil, i)} }
	const capacity = len(writeTable{}) * len(writeTable{}[0])
	for i := range 1000 {
		w.record(key(i), 2*time.Second)
	}
	for i := range 2 * capacity { // a late bulk load must not make its own keys look newer
		w.record(key(i), time.Second)
	}
	newer := 0
	for i := range 2 * capacity {
		if w.latest(key(i)) > time.Second {
			newer++
		}
	}
	if newer < 1000 || newer > 1010 { // tags can collide
		t.Errorf("got %d keys with the later time, want 1000", newer)
	}
	for i := range 2 * capacity {
		w.record(key(i), 3*time.Second)
	}
	for i := range 2 * capacity {
		if got := w.latest(key(i)); got < 3*time.Second {
			t.Fatalf("got %v for a key that may have been displaced, want 3s", got)
		}
	}
}
