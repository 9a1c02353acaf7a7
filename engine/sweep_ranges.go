package engine

import (
	"context"
	"sync"
	"time"
)

// Pebble estimates what a table's tombstones cover in the levels below it, and so knows nothing of
// a large collection that is deleted while it lies in level 0 itself. Its room would come back only
// when further writes fill that level. So the sweeper asks what is left of each dead id's range.

const (
	// deadAfter leaves Pebble the time to flush a tombstone, and to drop whole tables for nothing.
	deadAfter = flushAfter + 2*sweepPoll
	// deadMost bounds the list of dead ranges. Those beyond it wait for further writes.
	deadMost = 4096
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
func (d *deadRanges) take() (r deadRange, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.list) == 0 || time.Since(d.list[0].at) < deadAfter {
		return r, false
	}
	r, d.list = d.list[0], d.list[1:]
	return r, true
}

// sweepDead compacts the dead ranges that still take a good part of the store.
func (s *Store) sweepDead(ctx context.Context) error {
	for r, ok := s.deadRanges.take(); ok; r, ok = s.deadRanges.take() {
		lower, upper := SubRange{}.bounds(r.valueID)
		left, err := s.db.EstimateDiskUsage(lower, upper)
		if err == nil && left >= sweepStart && left >= s.metrics().DiskSpaceUsage()/sweepShare && s.maySweep() {
			err = s.db.Compact(ctx, lower, upper, false)
		}
		if err != nil {
			return storeError(err)
		}
	}
	return nil
}
