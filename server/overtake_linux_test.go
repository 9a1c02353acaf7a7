package server

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
)

// stallLoop blocks a loop, which needs its mutex to take a message, until resume is called.
func stallLoop(t *testing.T, l *loop) (resume func()) {
	l.mu.Lock()
	l.notified.Store(true)
	poll.Until(t, "the loop is blocked", func() bool { return !l.notified.Load() })
	return l.mu.Unlock
}

func TestAbandonedWriteOnStalledLoop(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{args: []string{"--io-threads", "1"}})
	old, next := srv.dial(), srv.dial()
	expect(t, old, "PING", "+PONG")
	expect(t, next, "PING", "+PONG")
	resume := stallLoop(t, srv.driver.(*epollDriver).loops[0])
	send(t, next, "PING") // so that epoll reports this connection first
	unaccepted := srv.dial()
	send(t, old, "SET k old")
	send(t, unaccepted, "SET k old")
	srv.outlastMargin()
	halfClose(old)
	halfClose(unaccepted)
	send(t, next, "SET k new")
	resume()
	expectLast(t, old, "-"+resp.ErrOvertaken)
	expectLast(t, unaccepted, "-"+resp.ErrOvertaken)
	receiveAll(t, next, 2)
	if got := do(t, next, "GET k"); !strings.Contains(got, "new") {
		t.Errorf("got %s, want the newer value", got)
	}
}

// A write is dated anew when it finds a newer one and its client is still connected. The rest of
// its pipeline, which is read after a hangup, must not count as older.
func TestPipelineDoesNotOvertakeItself(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	c, other := srv.dial(), srv.dial()
	releaseFirst, releaseSecond := srv.holdSlot("first"), srv.holdSlot("second")
	send(t, c, "STRLEN first", "SET k 1", "STRLEN second")
	srv.outlastMargin()
	send(t, c, "SET k 2") // stays in the socket
	srv.outlastMargin()
	expect(t, other, "SET k other", "+OK")
	releaseFirst()
	poll.Until(t, "the first write has run", func() bool { return !strings.Contains(do(t, other, "GET k"), "other") })
	halfClose(c)
	releaseSecond()
	expectLast(t, c, ":0", "+OK", ":0", "+OK")
}

func TestWritesAreNotRecordedWithoutLateInput(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	c, blocked := srv.dial(), srv.dial()
	send(t, blocked, "BLPOP list 0")
	srv.outlastMargin()
	poll.Until(t, "a write is not recorded", func() bool {
		for range 1000 { // the first writes after a pause are recorded, in case it was a freeze
			before := srv.writeTimes.anyKey.Load()
			if expect(t, c, "SET k v", "+OK"); srv.writeTimes.anyKey.Load() == before {
				return true
			}
		}
		return false
	})
}
