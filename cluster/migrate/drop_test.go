package migrate

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/bubble"
	"github.com/cairndb/cairn/tools/poll"
)

// fakeShard is a fake Cluster for a primary that cleans up its shard's migrated slots.
type fakeShard struct {
	Cluster
	t     *testing.T
	store *engine.Store
	end   context.CancelFunc // ends its term as primary

	mu               sync.Mutex
	serving          bool
	pendingDrop      slotmap.Set
	pendingDropCalls int // calls to PendingDrop
	targets          int // calls to MoveTarget
	clearAt          int // PendingDrop is empty from this call on; 0 for never
	held             engine.Offset
	reported         []string
	disputed         bool // the voters have another table
	removed          bool // reports fail, because the node has left the cluster
}

func (s *fakeShard) Suspend(*slotmap.Set) (release func()) { return func() {} }

func (s *fakeShard) Leaving() *slotmap.Set { return new(slotmap.Set) }

func (s *fakeShard) SaveLeaving(*slotmap.Set) error { return nil }

func (s *fakeShard) Serving() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.serving
}

func (s *fakeShard) PendingDrop() *slotmap.Set {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pendingDropCalls++; s.pendingDropCalls == s.clearAt {
		s.pendingDrop = slotmap.Set{}
	}
	left := s.pendingDrop
	return &left
}

func (s *fakeShard) ConfirmedDrop(context.Context) (*slotmap.Set, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.disputed {
		return nil, errors.New("no quorum has this table")
	}
	left := s.pendingDrop
	return &left, nil
}

func (s *fakeShard) Dropped(_ context.Context, set *slotmap.Set) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.removed {
		s.pendingDrop = slotmap.Set{}
		return errors.New("unknown shard or node")
	}
	each(set, func(slot uint16) {
		if n := s.store.SlotCounts(slot).Keys; n > 0 {
			s.t.Errorf("slot %d was reported as dropped but has %d keys", slot, n)
		}
	})
	if s.held < s.store.End() {
		s.t.Errorf("a drop ending at %d was reported, but the log is safe only up to %d", s.store.End(), s.held)
	}
	s.reported = append(s.reported, rangesText(set))
	minus(&s.pendingDrop, set)
	return nil
}

func (s *fakeShard) is(fn func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fn()
}

func slotOf(name string) uint16 { return keys.Slot([]byte(name)) }

// startFakeShard starts a primary that has the keys a, b and c, and whose shard has migrated the
// slot of a away. It needs virtual time, so that a test can reliably act during the delay before a
// drop.
func startFakeShard(t *testing.T) (*fakeShard, *Manager) {
	t.Helper()
	store, err := engine.Open("data", engine.Options{FS: vfs.NewMem(), RecordCacheBytes: -1, FreeSpaceReserve: 1, MemTableBytes: 1 << 20, CacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	s := &fakeShard{t: t, store: store}
	s.pendingDrop.Add(slotOf("a"))
	txn := store.NewTxn()
	for _, name := range []string{"a", "b", "c"} {
		slot := slotOf(name)
		txn.Lock([]uint16{slot}, true)
		header := keys.Header{Type: keys.TypeString}
		if err := txn.Put(engine.Key{Slot: slot, Name: []byte(name)}, header, []byte("value")); err != nil {
			t.Fatal(err)
		}
		if err := txn.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	primaryTerm, end := context.WithCancel(context.Background())
	s.end = end
	t.Cleanup(end)
	m := New(Options{
		Self: "me", Cluster: s, Store: func() *engine.Store { return store }, PrimaryTerm: func() context.Context { return primaryTerm },
		WaitSafe: func(_ context.Context, off engine.Offset) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.held = off
			return nil
		},
		Busy: func() bool { return false }, Bandwidth: func() int64 { return 0 },
	})
	t.Cleanup(m.Close)
	synctest.Wait()
	return s, m
}

func (s *fakeShard) has(name string) bool { return s.store.SlotCounts(slotOf(name)).Keys > 0 }

// idle reports whether no drop is in progress.
func idle(m *Manager) (isIdle bool) {
	m.update(func() { isIdle = m.mu.dropping.Len() == 0 })
	return isIdle
}

func TestNoDropByAnUnconfirmedTable(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s, m := startFakeShard(t)
		s.is(func() bool { s.serving, s.disputed = true, true; return true })
		if m.dropNow(t.Context(), s.PendingDrop()); !s.has("a") {
			t.Fatal("the slot was dropped")
		}
		s.is(func() bool { s.disputed = false; return true })
		poll.Until(t, "the slot is dropped once it is confirmed", func() bool { return !s.has("a") })
	})
}

// A primary drops exactly the slots that its shard has migrated away, once it is serving.
func TestSweep(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s, m := startFakeShard(t)
		poll.Until(t, "the primary has checked for pending drops", func() bool { return s.is(func() bool { return s.pendingDropCalls > 2 }) })
		if !s.has("a") || !idle(m) {
			t.Fatal("a node that is not serving dropped the slot")
		}
		s.is(func() bool { s.serving = true; return true })
		poll.Until(t, "the drop is reported", func() bool { return s.is(func() bool { return len(s.reported) > 0 }) })
		if s.has("a") || !s.has("b") || !s.has("c") {
			t.Errorf("a %v, b %v, c %v", s.has("a"), s.has("b"), s.has("c"))
		}
		poll.Until(t, "the manager is idle", func() bool { return idle(m) })
		if len(s.reported) != 1 {
			t.Errorf("reported %v", s.reported)
		}
	})
}

// A slot is kept if it is no longer pending drop by the time the drop runs.
func TestSweepRechecks(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s, m := startFakeShard(t)
		s.is(func() bool { s.serving, s.clearAt = true, s.pendingDropCalls+3; return true })
		poll.Until(t, "nothing is pending drop", func() bool { return s.is(func() bool { return s.pendingDropCalls > s.clearAt+2 }) && idle(m) })
		if !s.has("a") || len(s.reported) > 0 {
			t.Errorf("the slot was dropped or reported; reports: %v", s.reported)
		}
	})
}

// A slot can return between the confirmation and the suspension of its commands.
func TestDropRechecksAfterConfirmation(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s, m := startFakeShard(t)
		slots := s.PendingDrop()
		s.is(func() bool { s.clearAt = s.pendingDropCalls + 1; return true })
		if m.dropNow(t.Context(), slots); !s.has("a") {
			t.Error("the slot was dropped")
		}
	})
}

// A node that is removed from the cluster before it has reported a drop stops retrying.
func TestReportStopsAfterRemoval(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s, m := startFakeShard(t)
		s.is(func() bool { s.serving, s.removed = true, true; return true })
		poll.Until(t, "the drop has finished", func() bool { return !s.has("a") && idle(m) })
	})
}

// A node that is no longer a primary drops nothing. Its successor drops the slots instead.
func TestSweepStopsOnDemotion(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s, m := startFakeShard(t)
		s.is(func() bool { s.serving = true; return true })
		poll.Until(t, "the drop has started", func() bool { return !idle(m) })
		s.end()
		poll.Until(t, "the drop has finished", func() bool { return idle(m) })
		if !s.has("a") {
			t.Error("a demoted node dropped the slot")
		}
		s.is(func() bool { s.serving = false; return true })
	})
}

// Slots that are pending drop can be neither exported nor imported until the drop is done.
func TestPendingDropBlocksMigration(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s, m := startFakeShard(t)
		s.is(func() bool { s.serving = true; return true })
		poll.Until(t, "the drop has started", func() bool { return !idle(m) })
		r := &importRun{m: m, from: "other"}
		one := slotmap.SetOf([]slotmap.Range{{First: slotOf("a"), Last: slotOf("a")}})
		if err := r.register(&beginPayload{name: "job", group: one, all: one}); err == nil && !idle(m) {
			t.Error("an import started during the drop")
		}
		poll.Within(t, "the drop has finished", 10*time.Second, func() bool { return idle(m) })
	})
}
