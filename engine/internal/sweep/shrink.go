package sweep

import (
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/lsm"
)

// The sweeper relies on Pebble's estimates, which cover neither tombstones that are still in memory
// nor data in level 0. After FLUSHALL, a slot migration or many deletes, that disk space would
// return only when further writes fill the memtables and level 0. So the sweeper also watches the
// logical size of the data. When that has dropped substantially and settled, it flushes and
// compacts level 0; the estimates take over from there. A queue in a steady state never triggers
// it.

// shrinkSweep tracks the logical size of the store between two polls of the sweeper.
type shrinkSweep struct {
	peak       uint64    // the largest size since the last compaction
	recentPeak uint64    // the largest size since the last significant drop
	settled    time.Time // when that drop was seen
}

// newShrinkSweep starts from the size on disk, so that data that shrank before a restart is still
// detected.
func newShrinkSweep(s *Sweeper) shrinkSweep {
	return shrinkSweep{peak: lsm.DiskUsage(s.db.Metrics()) / 2, settled: time.Now()}
}

// due records the logical size and its peak since the last poll, and reports whether a compaction
// is due.
func (w *shrinkSweep) due(s *Sweeper, size, peak uint64, now time.Time) bool {
	w.peak, w.recentPeak = max(w.peak, peak), max(w.recentPeak, peak)
	if w.recentPeak-size >= minSweepGain {
		w.recentPeak, w.settled = size, now
	}
	return w.peak-size >= s.worthSweeping(w.peak) && now.Sub(w.settled) >= s.o.SettleTime
}

func (w *shrinkSweep) step(ctx context.Context, s *Sweeper, size, peak uint64) error {
	if !w.due(s, size, peak, time.Now()) || s.o.Reclaiming() || !s.request() {
		return nil
	}
	if err := s.o.Flush(ctx); err != nil {
		return err
	}
	done, err := s.compactLevelZero(ctx)
	if done {
		w.peak = size
	}
	return err
}

// compactLevelZero moves the tables that are now in level 0 down, if they are a substantial part of
// the store. It reports false if the store became too busy to finish.
func (s *Sweeper) compactLevelZero(ctx context.Context) (done bool, err error) {
	var size uint64
	var newest pebble.SeqNum
	for f := range s.db.DebugCurrentVersion().Levels[0].All() {
		size += f.Size + f.EstimatedReferenceSize()
		newest = max(newest, f.LargestSeqNum)
	}
	if size < s.worthSweeping(lsm.DiskUsage(s.db.Metrics())) {
		return true, nil
	}
	for {
		var first []byte
		for f := range s.db.DebugCurrentVersion().Levels[0].All() {
			if f.LargestSeqNum <= newest { // later flushes must not keep the loop running
				first = f.Smallest().UserKey
				break
			}
		}
		if first == nil {
			return true, nil
		}
		if !s.request() {
			return false, nil
		}
		if err := s.compactTableAt(ctx, first); err != nil {
			return false, err
		}
	}
}
