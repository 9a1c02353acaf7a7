package migrate

import (
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
	"github.com/cairndb/cairn/tools/poll"
)

// MoveTarget lets migrations start but not make progress.
func (s *fakeShard) MoveTarget(*slotmap.Set, slotmap.NodeID) (slotmap.NodeID, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.targets++
	return "", ErrUnavailable
}

func (s *fakeShard) Owned(set *slotmap.Set) *slotmap.Set { return set }

// A job waits for an earlier job on the same slots that is about to end, but not for one that is
// still migrating them.
func TestStartWaits(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s, m := startFakeShard(t)
		one := slotmap.SetOf([]slotmap.Range{{First: slotOf("b"), Last: slotOf("b")}})
		start := func() error { return m.Start(t.Context(), []Request{{Slots: one, Target: "other"}}) }
		for _, busy := range []*slotmap.Set{&m.mu.importing, &m.mu.leaving, &m.mu.dropping} {
			m.update(func() { union(busy, one) })
			asked := 0
			s.is(func() bool { asked = s.targets; return true })
			done := make(chan error, 1)
			go func() { done <- start() }()
			poll.Until(t, "the manager checks the target again", func() bool { return s.is(func() bool { return s.targets > asked+2 }) })
			select {
			case err := <-done:
				t.Fatalf("the migration started without waiting: %v", err)
			default:
			}
			m.update(func() { minus(busy, one) })
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if err := start(); err == nil {
				t.Fatal("two jobs migrate the same slot")
			}
			if err := m.Cancel(); err != nil {
				t.Fatal(err)
			}
			if err := start(); err != nil {
				t.Fatalf("failed to start after the cancellation: %v", err)
			}
			if err := m.Cancel(); err != nil {
				t.Fatal(err)
			}
			poll.Until(t, "all exports have ended", func() (ended bool) {
				m.update(func() { ended = m.mu.exporting.Len() == 0 })
				return ended
			})
		}
	})
}

// An import is reported as ended only once its slots are free for the next import. The first
// import's cleanup must not disturb the second.
func TestImportedSlotsAreFree(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		_, m := startFakeShard(t)
		one := slotmap.SetOf([]slotmap.Range{{First: slotOf("b"), Last: slotOf("b")}})
		runs := []*importRun{{m: m, from: "other"}, {m: m, from: "another"}}
		for i, r := range runs {
			name := slotmap.NewNodeID()
			if err := r.register(&beginPayload{name: name, group: one, all: one}); err != nil {
				t.Fatalf("import %d: %v", i, err)
			}
			if i == 0 {
				r.finish(Success, "")
			}
		}
		runs[0].finishUndecided(nil)
		if !m.Moving(slotOf("b")) {
			t.Error("the second import is no longer registered")
		}
		runs[1].finish(Success, "")
		if m.Moving(slotOf("b")) {
			t.Error("the slot is still marked as migrating")
		}
	})
}
