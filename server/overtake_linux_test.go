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

func TestWritesAreNotRecordedWithoutLateInput(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	c, blocked := srv.dial(), srv.dial()
	send(t, blocked, "BLPOP list 0")
	srv.outlastMargin()
	poll.Until(t, "a write is not recorded", func() bool {
		before := srv.writeTimes.anyKey.Load()
		expect(t, c, "SET k v", "+OK")
		return srv.writeTimes.anyKey.Load() == before
	})
}
