package engine

import (
	"context"
	"errors"
	"time"
)

// What is deleted leaves the disk with the compactions that bring its tombstones down to it. Pebble
// runs these when a level is too large, which a store that is written to no more, or little, does
// not become. So the sweeper looks at what the tombstones of each table cover, as Pebble estimates
// it, and compacts tables where that is much, while nothing else is being compacted.
//
// A step compacts the one key with which a table begins: the table joins the next level, what of it
// begins there the one after, and so on. That reads and writes a table and what overlaps it in each
// level, however large the store is; the rest of the table is looked at again where it lies then.

const (
	sweepPoll = time.Second
	// sweepLeast is what a step must give back, sweepStart what all of them must together, and
	// sweepShare that as a share of the store.
	sweepLeast = 1 << 20
	sweepStart = 8 << 20
	sweepShare = 32
	// sweepPrice is how many bytes may be compacted for one that is given back.
	sweepPrice = 8
	// sweepGreed multiplies sweepShare and sweepPrice while the disk has little room.
	sweepGreed = 16
	// sweepRest is how long to rest after a step, as a multiple of its time.
	sweepRest = 2
	// flushAfter is when memtables are flushed although they are small, for the tombstones in them.
	flushAfter = 10 * time.Second
)

// runSweeper gives the room of what was deleted back to the disk.
func (s *Store) runSweeper() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-s.stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	var flush reclaimFlush
	var dead deadSweep
	shrink := newShrinkSweep(s)
	var looked uint64 // reshaped at the last look
	clean := false    // which found nothing to do
	for pause := sweepPoll; ; {
		select {
		case <-s.stop:
			return
		case now := <-time.After(pause):
			flush.look(s, now)
		}
		start := time.Now()
		err := errors.Join(shrink.step(ctx, s), dead.step(ctx, s))
		if reshaped := s.reshaped.Load(); err == nil && (!clean || reshaped != looked) {
			looked = reshaped
			clean, err = s.sweep(ctx)
		}
		if err != nil && !s.stopping() {
			s.o.Logger.Warn("store: failed to reclaim the disk space of deleted data; retrying", "err", err)
			pause = troublePause
			continue
		}
		pause = max(sweepPoll, sweepRest*time.Since(start))
	}
}

// reclaimFlush has memtables flushed some time after ids were reclaimed: Pebble does so for deleted
// ranges only.
type reclaimFlush struct {
	seen, flushed uint64 // ids reclaimed
	changed       time.Time
}

func (f *reclaimFlush) look(s *Store, now time.Time) {
	switch n := s.reclaimed.Load(); {
	case n != f.seen:
		f.seen, f.changed = n, now
	case n != f.flushed && now.Sub(f.changed) >= flushAfter:
		f.flushed = n
		if _, err := s.db.AsyncFlush(); err != nil {
			s.o.Logger.Warn("store: flushing", "err", err)
		}
	}
}

// sweep compacts the table whose tombstones cover most, if it is worth that, and nothing else is
// going on. Clean: there is nothing to do before a flush or a compaction ends.
func (s *Store) sweep(ctx context.Context) (clean bool, err error) {
	if !s.maySweep() {
		return false, nil
	}
	start, known := s.sweepable()
	if start == nil {
		return known, nil
	}
	return false, s.compactTableAt(ctx, start)
}

// compactTableAt compacts the tables that contain a key, and no others, level by level.
func (s *Store) compactTableAt(ctx context.Context, key []byte) error {
	return storeErrorOrNil(s.db.Compact(ctx, key, append(key[:len(key):len(key)], 0), false))
}

// maySweep reports whether the store has time and room for a compaction that it need not do.
func (s *Store) maySweep() bool {
	return !s.admission.pressed.closed.Load() && !s.fs.full.Load() && s.failed() == nil &&
		s.metrics().Compact.NumInProgress == 0
}

// worthSweeping returns what all steps together must give back in a store of so many bytes.
func (s *Store) worthSweeping(total uint64) uint64 {
	if s.admission.lowSpace.Load() {
		total /= sweepGreed
	}
	return max(sweepStart, total/sweepShare)
}

// sweepable returns the first key of the table to compact, nil for none. Known: Pebble has the
// estimates of all tables, which it makes some time after a flush.
func (s *Store) sweepable() (first []byte, known bool) {
	known = true
	price := uint64(sweepPrice)
	if s.admission.lowSpace.Load() {
		price *= sweepGreed
	}
	v := s.db.DebugCurrentVersion()
	var total, all, most uint64
	for level := range v.Levels {
		for f := range v.Levels[level].All() {
			total += f.Size + f.EstimatedReferenceSize()
			if level == len(v.Levels)-1 { // tombstones there go by themselves
				continue
			}
			if !f.StatsValid() {
				known = false
				continue
			}
			covered := f.Stats.PointDeletionsBytesEstimate + f.Stats.RangeDeletionsBytesEstimate
			if covered == 0 {
				continue
			}
			// The estimate is about tables; what they refer to in files of values goes with them.
			below, with := uint64(1), uint64(1)
			for l := level + 1; l < len(v.Levels); l++ {
				for g := range v.Overlaps(l, f.UserKeyBounds()).All() {
					below += g.Size
					with += g.Size + g.EstimatedReferenceSize()
				}
			}
			// An estimate stays when what it was about has gone.
			gain := uint64(float64(min(covered, below)) * float64(with) / float64(below))
			all += gain
			if gain >= max(sweepLeast, most+1) && (f.Size+below)/price <= gain {
				first, most = f.Smallest().UserKey, gain
			}
		}
	}
	if all < s.worthSweeping(total) {
		return nil, known
	}
	return first, known
}
