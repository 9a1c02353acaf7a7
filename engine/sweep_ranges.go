package engine

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Pebble estimates what a table's tombstones cover in the levels below it, and so knows nothing of
// a large collection that is deleted while it lies in level 0 itself. Its room would come back only
// when further writes fill that level. So the sweeper asks what is left of each dead id's range. A
// step compacts one range, with the tables that overlap it.
//
// The ranges are listed in memory only. After a restart, sweep_shrink.go finds their space.

const (
	// deadAfter leaves Pebble the time to flush a tombstone, and to drop whole tables at no cost.
	deadAfter = flushAfter + 2*sweepPoll
	// deadMost bounds the lists of dead ranges. Those beyond it wait for further writes.
	deadMost = 4096
	// deadShare: a range is forgotten unless so many of its size are worth a sweep.
	deadShare = 64
)

// deadRanges are the ranges of ids whose sub-keys were all deleted, the oldest first.
type deadRanges struct {
	mu   sync.Mutex
	list []deadRange
}

type deadRange struct {
	valueID
	at time.Time
}

func (d *deadRanges) add(v valueID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.list) < deadMost {
		d.list = append(d.list, deadRange{v, time.Now()})
	}
}

// take removes the oldest range from the list if deadAfter has passed since its deletion.
func (d *deadRanges) take() (v valueID, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.list) == 0 || time.Since(d.list[0].at) < deadAfter {
		return v, false
	}
	v, d.list = d.list[0].valueID, d.list[1:]
	return v, true
}

// deadSweep is what the sweeper knows of dead ranges.
type deadSweep struct {
	left []valueID // ranges that took room at the last look
	due  bool      // a range is new, or together they were worth a sweep
}

// step compacts the largest dead range if all of them together take a good part of the store.
func (d *deadSweep) step(ctx context.Context, s *Store) error {
	for len(d.left) < deadMost {
		v, ok := s.deadRanges.take()
		if !ok {
			break
		}
		d.left, d.due = append(d.left, v), true
	}
	if !d.due {
		return nil
	}
	worth := s.worthSweeping(diskUsage(s.metrics()))
	largest, all, err := d.measure(s, worth/deadShare)
	if err != nil {
		return err
	}
	if d.due = all >= worth; !d.due || !s.maySweep() {
		return nil
	}
	lower, upper := SubRange{}.bounds(largest)
	if err := s.db.Compact(ctx, lower, upper, false); err != nil {
		return storeError(err)
	}
	d.left = slices.DeleteFunc(d.left, func(v valueID) bool { return v == largest })
	return nil
}

// measure forgets the ranges that take less than least, and returns the largest of the others and
// what they all take.
func (d *deadSweep) measure(s *Store, least uint64) (largest valueID, all uint64, err error) {
	most := uint64(0)
	d.left = slices.DeleteFunc(d.left, func(v valueID) bool {
		size, failed := s.db.EstimateDiskUsage(SubRange{}.bounds(v))
		switch {
		case failed != nil:
			err = storeError(failed)
		case size < least:
			return true
		case size > most:
			largest, most = v, size
		}
		all += size
		return false
	})
	return largest, all, err
}
