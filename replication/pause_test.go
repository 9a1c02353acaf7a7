package replication

import (
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

func TestPausedReplicaAppliesNothing(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	a.put(0, 10, 10)
	b.follow(a)
	converge(t, a, b)

	// pauseAndWrite returns once b has received a's next write, and checks that it is not applied.
	pauseAndWrite := func(from int) {
		t.Helper()
		b.m.Pause(time.Now().Add(time.Hour))
		b.m.Pause(time.Now()) // does not shorten the pause
		b.m.AwaitPaused()
		end := b.m.Store().End()
		a.put(from, from+10, 10)
		poll.Until(t, "b has stopped reading", func() bool { return b.m.Status().Link.LastIO > heartbeat })
		if now := b.m.Store().End(); now != end {
			t.Fatalf("the log grew from %d to %d", end, now)
		}
	}
	pauseAndWrite(10)
	b.m.Resume()
	converge(t, a, b)

	b.m.Pause(time.Now().Add(50 * time.Millisecond))
	a.put(20, 30, 10)
	converge(t, a, b)

	pauseAndWrite(30)
	a.stop()
	poll.Until(t, "the paused replica detects the lost link", func() bool { return !b.m.Status().Link.Up })
}
