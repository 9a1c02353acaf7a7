package sweep

import (
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/lsm"
)

// A value that is overwritten leaves no tombstone, so Pebble has no estimate for it. If the new
// values are small, they fill no level either, and the old ones stay in the levels below, such as
// the last level of a store that was built offline. The sweeper therefore expects the disk usage to
// shrink in proportion to the logical size. If the disk usage is still much higher than expected
// once the other checks have nothing to do, it moves the tables of the upper levels down, one in
// each step.

// overwriteSweep tracks how much disk space a drop of the logical size has yet to free.
type overwriteSweep struct {
	size               uint64 // the logical size
	peakSize, peakDisk uint64 // the largest logical size and disk usage since the last sweep
	// before is 0 unless a sweep is in progress. The sweep ends when all data older than this
	// sequence number is in the last level.
	before pebble.SeqNum
	// idle is the last state in which there was nothing to do. An idle store must not poll Pebble.
	idle overwriteState
}

type overwriteState struct {
	changes, size uint64 // lsm.Stats.Changes, and the logical size
	valid         bool
}

// observe records the logical size, and its peak since the last call.
func (w *overwriteSweep) observe(size, peak uint64) {
	w.size, w.peakSize = size, max(w.peakSize, peak, size)
}

// excess records the disk usage, and returns the part that the logical size does not explain.
func (w *overwriteSweep) excess(disk uint64) uint64 {
	w.peakDisk = max(w.peakDisk, disk)
	if w.size == w.peakSize {
		return 0
	}
	expected := uint64(float64(w.peakDisk) * float64(w.size) / float64(w.peakSize))
	return disk - min(disk, expected)
}

// step compacts one table, if a sweep is in progress or worthwhile. settled is the time of the last
// significant drop of the logical size.
func (w *overwriteSweep) step(ctx context.Context, s *Sweeper, settled time.Time) error {
	state := overwriteState{s.db.Stats().Changes, w.size, true}
	if state == w.idle {
		return nil
	}
	m := s.db.Metrics()
	disk := lsm.DiskUsage(m)
	excess := w.excess(disk)
	worthwhile := excess >= s.worthSweeping(disk)
	if w.before == 0 {
		// At worst, a sweep rewrites every table. Values in blob files are not copied.
		if !worthwhile || uint64(m.Total().TablesSize)/maxSweepCost > excess {
			w.idle = state
			return nil
		}
		if time.Since(settled) < s.o.SettleTime || s.o.Reclaiming() || !s.request() {
			return nil
		}
		if err := s.o.Flush(ctx); err != nil {
			return err
		}
		w.before = s.newestSeqNum() + 1
	}
	first := s.upperTableBefore(w.before)
	if first == nil || !worthwhile {
		*w = overwriteSweep{size: w.size, peakSize: w.size}
		return nil
	}
	if !s.request() {
		return nil
	}
	return s.compactTableAt(ctx, first)
}

// newestSeqNum returns the highest sequence number in any table.
func (s *Sweeper) newestSeqNum() (newest pebble.SeqNum) {
	v := s.db.DebugCurrentVersion()
	for level := range v.Levels {
		for f := range v.Levels[level].All() {
			newest = max(newest, f.LargestSeqNum)
		}
	}
	return newest
}

// upperTableBefore returns the first key of the highest table above the last level that has data
// older than a sequence number, or nil.
func (s *Sweeper) upperTableBefore(before pebble.SeqNum) []byte {
	v := s.db.DebugCurrentVersion()
	for level := range len(v.Levels) - 1 {
		for f := range v.Levels[level].All() {
			if f.SmallestSeqNum < before {
				return f.Smallest().UserKey
			}
		}
	}
	return nil
}
