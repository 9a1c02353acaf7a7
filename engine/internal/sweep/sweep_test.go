package sweep

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/compaction"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/tools/bubble"
)

func TestDeadIDsWaitForPebble(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s := New(nil, Options{})
		for id := range uint64(maxDeadRanges + 1) {
			s.AddDeadID(7, id)
		}
		if _, ok := s.deadRanges.take(); ok || s.PendingIDs() != maxDeadRanges {
			t.Errorf("a new range is due (%v), or the list is not bounded (%d)", ok, s.PendingIDs())
		}
		time.Sleep(deadAfter)
		if v, ok := s.deadRanges.take(); !ok || v != (deadID{7, 0}) {
			t.Errorf("got %v, %v; want the oldest range", v, ok)
		}
	})
}

func TestShrinkMustBeLargeAndSettled(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	s := New(nil, Options{SettleTime: 5 * time.Second, LowSpace: func() bool { return false }})
	var w shrinkSweep
	var now time.Time
	for _, c := range []struct {
		name       string
		after      time.Duration
		size, peak uint64
		due        bool
	}{
		{"growth", time.Minute, 100 * mib, 100 * mib, false},
		{"a small drop", time.Minute, 98 * mib, 100 * mib, false},
		{"a small drop that has settled", time.Minute, 98 * mib, 98 * mib, false},
		{"a large drop", time.Minute, 50 * mib, 98 * mib, false},
		{"a drop that continues", time.Minute, 40 * mib, 50 * mib, false},
		{"a short pause", time.Second, 40 * mib, 40 * mib, false},
		{"a large drop that has settled", time.Minute, 40 * mib, 40 * mib, true},
	} {
		now = now.Add(c.after)
		if got := w.due(s, c.size, c.peak, now); got != c.due {
			t.Errorf("%s: due = %v", c.name, got)
		}
	}
}

// TestRequestSuspendsPacing checks that a sweep that has to wait does not wait for paced
// compactions.
func TestRequestSuspendsPacing(t *testing.T) {
	t.Parallel()
	db, err := lsm.Open(lsm.Options{
		MemTableBytes: 256 << 10, MemTables: 4, L0Sublevels: 8, Compactions: 1, Compression: "none", SeparateBytes: 64,
		FS:      vfs.NewMem(),
		Dir:     "store",
		Logger:  slog.New(slog.DiscardHandler),
		Failure: storeerr.NewFailure(func(error) {}),
		Load:    func() compaction.Load { return compaction.Load{MaxDepth: 4} },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if db.CompactionLoad().Reclaiming {
		t.Error("pacing is suspended without a request")
	}
	if New(db, Options{Busy: func() bool { return true }}).request() {
		t.Error("a sweep was allowed although the store is busy")
	}
	if !db.CompactionLoad().Reclaiming {
		t.Error("pacing is not suspended")
	}
	s := New(db, Options{Busy: func() bool { return false }})
	if db.DeferCompactions(time.Hour); s.request() {
		t.Error("a sweep has started while compactions are deferred")
	}
}

func TestPauseAfterPoll(t *testing.T) {
	t.Parallel()
	const took = 3 * pollInterval
	for _, c := range []struct {
		swept, active bool
		want          time.Duration
	}{{false, false, pollInterval}, {false, true, 2 * took}, {true, true, 2 * took}, {true, false, minPause}} {
		if got := pauseAfter(took, c.swept, c.active); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
