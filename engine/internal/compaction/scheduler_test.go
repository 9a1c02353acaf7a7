package compaction

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/tools/bubble"
)

// fakeDB has a number of compactions waiting, and allows two at a time.
type fakeDB struct {
	waiting atomic.Int32
	started chan pebble.CompactionGrantHandle
}

func (*fakeDB) GetAllowedWithoutPermission() int { return 2 }

func (db *fakeDB) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	return db.waiting.Load() > 0, pebble.WaitingCompaction{}
}

func (db *fakeDB) Schedule(g pebble.CompactionGrantHandle) bool {
	db.waiting.Add(-1)
	db.started <- g
	return true
}

func TestWaitingCompactionStartsWhenAnotherEnds(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		db := &fakeDB{started: make(chan pebble.CompactionGrantHandle, 1)}
		s := NewScheduler(2, func() Load { return Load{} })
		s.Register(2, db)
		defer s.Unregister()

		ok1, first := s.TrySchedule()
		ok2, _ := s.TrySchedule()
		db.waiting.Store(1)
		if ok3, _ := s.TrySchedule(); !ok1 || !ok2 || ok3 {
			t.Fatalf("got permits %v, %v, %v; want only the first two", ok1, ok2, ok3)
		}
		if time.Sleep(3 * grantInterval); len(db.started) != 0 {
			t.Fatal("a third compaction was started")
		}
		first.Done()
		if synctest.Wait(); len(db.started) != 1 || s.count() != 2 {
			t.Errorf("%d compactions were started and %d are running, want 1 and 2", len(db.started), s.count())
		}
	})
}

func TestOnlyActiveStoresArePaced(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		load := Load{Activity: 1, MaxDepth: 4}
		g := &grant{scheduler: &Scheduler{limit: 2, running: 2, load: func() Load { return load }}}
		work := func() (paused time.Duration) {
			time.Sleep(time.Millisecond)
			start := time.Now()
			g.CumulativeStats(pebble.CompactionGrantHandleStats{})
			return time.Since(start)
		}
		g.Started()
		if paused := work(); paused != 9*time.Millisecond {
			t.Errorf("one of two compactions paused for %v after activity, want 9 ms", paused)
		}
		if paused := work(); paused != 0 {
			t.Errorf("the compaction paused for %v in an idle store", paused)
		}
	})
}

func TestSecondCompactionStartsOnlyIfNeeded(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Load){
		"the store is idle":    func(l *Load) { l.Activity = 0 },
		"writes outpace one":   func(l *Load) { l.Debt, l.Depth, l.Growth = 1<<30, 15, 1 },
		"disk space is needed": func(l *Load) { l.Reclaiming = true },
	} {
		bubble.Test(t, func(t *testing.T) {
			db := &fakeDB{started: make(chan pebble.CompactionGrantHandle, 1)}
			var requests atomic.Uint64
			var changed atomic.Bool
			s := NewScheduler(2, func() Load {
				load := Load{Activity: requests.Add(1), Depth: 8, MaxDepth: 18}
				if changed.Load() {
					change(&load)
				}
				return load
			})
			s.Register(2, db)
			defer s.Unregister()

			db.waiting.Store(1)
			ok1, _ := s.TrySchedule()
			ok2, _ := s.TrySchedule()
			if time.Sleep(10 * grantInterval); !ok1 || ok2 || s.count() != 1 {
				t.Fatalf("got permits %v, %v, and %d compactions are running; want one", ok1, ok2, s.count())
			}
			changed.Store(true)
			if time.Sleep(3 * grantInterval); len(db.started) != 1 {
				t.Errorf("%s, but the waiting compaction has not started", name)
			}
		})
	}
}

func TestPacerIgnoresEarlierRequests(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		load := Load{Activity: 1, MaxDepth: 4}
		pace := NewScheduler(2, func() Load { return load }).NewPacer()
		work := func() (paused time.Duration) {
			time.Sleep(time.Millisecond)
			start := time.Now()
			pace()
			return time.Since(start)
		}
		if paused := work(); paused != 0 {
			t.Errorf("the work paused for %v in an idle store", paused)
		}
		if load.Activity++; work() == 0 {
			t.Error("the work did not pause after a request")
		}
	})
}

func TestPacingNeedsClientsAndSlack(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		load := Load{Activity: 1, MaxDepth: 4}
		s := NewScheduler(2, func() Load { return load })
		if !s.Pacing() {
			t.Error("no pacing after a request")
		}
		if time.Sleep(grantInterval); s.Pacing() {
			t.Error("pacing in an idle store")
		}
		if load.Activity, load.Depth = 2, 4; s.Pacing() {
			t.Error("pacing although level 0 is full")
		}
	})
}

func TestPacersTakeTurns(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		var requests atomic.Uint64
		s := NewScheduler(2, func() Load { return Load{Activity: requests.Add(1), MaxDepth: 4} })
		var slices atomic.Int64
		var pacers sync.WaitGroup
		end := time.Now().Add(time.Second)
		for range 3 {
			pacers.Go(func() {
				for pace := s.NewPacer(); time.Now().Before(end); pace() {
					time.Sleep(timeslice.Short)
					slices.Add(1)
				}
			})
		}
		pacers.Wait()
		if work := time.Duration(slices.Load()) * timeslice.Short; work.Round(10*time.Millisecond) != 200*time.Millisecond {
			t.Errorf("three pacers worked for %v in a second, want 200 ms together", work)
		}
	})
}
