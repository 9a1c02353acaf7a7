package replication

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/poll"
)

// putFlushed writes a few segments of log that recovery does not need.
func (n *node) putFlushed() {
	n.t.Helper()
	n.put(0, 30, 100_000)
	if err := n.m.Store().Flush(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
}

// TestResumeFromRetainedLog has a replica miss ten minutes, a failover and a restart.
func TestResumeFromRetainedLog(t *testing.T) {
	t.Parallel()
	var skipped atomic.Int64
	retain := func(n *node) {
		new(repairFS).attach(n)
		n.inNewEpoch = true
		n.o.LogRetention = engine.LogRetention{Period: 3 * time.Hour, IfReplicated: true}
		n.o.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
	}
	a, b, c := newNode(t, "a", retain), newNode(t, "b", retain), newNode(t, "c", retain)
	b.follow(a)
	c.follow(a)
	a.put(0, 10, 10)
	converge(t, a, b, c)
	if err := c.m.Halt(); err != nil {
		t.Fatal(err)
	}
	a.putFlushed()
	converge(t, a, b)
	a.stop()
	if err := b.m.Promote(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		skipped.Add(int64(5 * time.Minute))
		b.putFlushed()
		b.stop()
		b.start()
	}
	c.follow(b)
	converge(t, b, c)
	if n := b.m.fullSyncs.Load(); n != 0 {
		t.Errorf("got %d full syncs", n)
	}

	empty := newNode(t, "empty", retain)
	empty.follow(b)
	converge(t, b, empty)
	if b.m.fullSyncs.Load() == 0 {
		t.Error("an empty replica replayed the retained log")
	}
}

// holdingSession registers a session that holds the entire log, and has no connection.
func (n *node) holdingSession() (s *session, end func()) {
	n.t.Helper()
	hold, err := n.store.HoldLog(0, engine.ForReplica, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	s = &session{m: n.m, hello: hello{nodeID: "replica"}, hold: hold}
	if _, end, err = n.m.register(s); err != nil {
		n.t.Fatal(err)
	}
	n.m.resumed(s.hello.nodeID)
	end = sync.OnceFunc(end)
	n.t.Cleanup(end)
	return s, end
}

func TestMaxHeld(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a", func(n *node) { n.set.MaxHeld, n.o.LogBacklogBytes = 1<<20, 1<<30 })
	s, end := a.holdingSession()
	check := func(when string, want bool) {
		t.Helper()
		s.moveHold()
		poll.Until(t, when, func() bool { return a.store.Log().DroppableBytes(math.MaxUint64) == 0 == want })
	}
	a.putFlushed()
	check("the lag with which a replica connects counts", false)

	s.syncLag.Store(math.MaxUint64)
	end()
	s, end = a.holdingSession()
	check("the lag after a sync does not count", true)

	endLingering := end
	s, end = a.holdingSession()
	endLingering()
	a.m.resumed(s.hello.nodeID)
	check("a session inherits from one that lingers", true)

	a.putFlushed()
	end()
	s, _ = a.holdingSession()
	check("further lag counts, even across connections", false)

	a.m.SetSettings(Settings{MaxHeld: 1 << 30})
	check("the hold is restored within the limit", true)
}

func TestPingsPauseForPrefixes(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a", func(n *node) { n.set.PingPeriod = time.Millisecond })
	conn, peer := net.Pipe()
	defer conn.Close()
	_ = peer.Close() // every ping fails
	s := &session{m: a.m, store: a.store, w: &frameWriter{conn: conn, timeout: a.m.timeout}}
	s.awaitsReplica.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := s.ping(ctx); err != nil {
		t.Errorf("a ping was sent during the pause: %v", err)
	}
	s.awaitsReplica.Store(false)
	if err := s.ping(t.Context()); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v after the pause", err)
	}
}

func TestHoldOutlastsInstallation(t *testing.T) {
	t.Parallel()
	s := &session{m: newNode(t, "a").m, since: time.Now().Add(-5 * time.Hour)}
	if got := s.gracePeriod(); got != testTimeout {
		t.Errorf("got %v after an interrupted sync", got)
	}
	if s.sentAll = true; s.gracePeriod() < 5*time.Hour {
		t.Errorf("got %v after a sync of five hours", s.gracePeriod())
	}
}

func TestFullSyncYieldsToWrites(t *testing.T) {
	t.Parallel()
	var fs repairFS
	a, b := newNode(t, "a", fs.attach), newNode(t, "b")
	a.putFlushed()
	poll.Until(t, "the log is trimmed", func() bool { return a.store.Log().Start() > 0 })
	a.m.SetSettings(Settings{SyncRate: 1, PingPeriod: ackPeriod})
	b.follow(a)
	poll.Until(t, "the sync starts", b.hasStaged)
	from := a.store.End()
	a.putFlushed()
	if a.store.Log().Start() > from {
		t.Fatal("the log was not held")
	}
	fs.free.Store(9 << 20)
	poll.Until(t, "the sync fails and releases the log", func() bool {
		l := b.m.link
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.lastErr != nil && strings.Contains(l.lastErr.Error(), errPrimaryFull.Error()) && a.store.Log().Start() > from
	})
	a.m.SetSettings(a.set)
	b.follow(a)
	converge(t, a, b)
}
