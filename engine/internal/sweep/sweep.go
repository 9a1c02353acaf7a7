// Package sweep frees the disk space of deleted data.
//
// Deleted data frees disk space only when compactions push its tombstones down to it. Pebble
// compacts when a level is too large, which does not happen in a store with few or no writes. The
// sweeper therefore checks Pebble's estimate of the bytes that each table's tombstones cover, and
// compacts the tables for which that is large, while no other compaction is running.
//
// A step compacts only the first key of a table. That merges the table into the next level, the
// resulting table with that key into the level below, and so on. A step thus reads and writes one
// table and its overlap per level, regardless of the store's size. The rest of the table is
// reconsidered in its new level.
//
// Three further checks cover the cases that Pebble's estimates miss: deleted collections that are
// still in level 0 (ranges.go), a store whose data has shrunk (shrink.go), and large values that
// small ones have replaced (overwritten.go). A store with a size limit also has a Bound (bound.go).
package sweep

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/internal/idle"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
)

const (
	pollInterval = time.Second
	// minSweepGain is the minimum number of bytes that a step must free.
	minSweepGain = 1 << 20
	// MinTotalGain is the minimum number of bytes that all steps together must free. They must also
	// free 1/sweepShare of the store.
	MinTotalGain = 8 << 20
	sweepShare   = 32
	// maxSweepCost is the maximum number of bytes compacted per byte freed.
	maxSweepCost = 8
	// lowSpaceFactor multiplies sweepShare and maxSweepCost while disk space is low.
	lowSpaceFactor = 16
	// minPause is the shortest pause after a step, in which Pebble computes the new estimates.
	minPause = 10 * time.Millisecond
	// sweepIdleFactor is the pause after a step that has competed with requests, as a multiple of
	// the step's duration.
	sweepIdleFactor = 2
	// flushAfter is the delay after which even small memtables are flushed, to persist their
	// tombstones.
	flushAfter = 10 * time.Second
	// errorBackoff is the pause after a failed step.
	errorBackoff = time.Minute
	// tablesPerPoll limits the average work of searches that find nothing to sweep. A store with
	// more tables skips polls.
	tablesPerPoll = 2048
)

// Options connect a Sweeper to the store. The functions are called from the goroutine of Run.
type Options struct {
	// Logger receives messages for the operator.
	Logger *slog.Logger
	// SettleTime is how long the data must have stopped shrinking before level 0 is compacted.
	SettleTime time.Duration
	// Flush writes all committed data to tables.
	Flush func(context.Context) error
	// Sizes returns the logical size of the data, and its peak since the previous call.
	Sizes func() (current, peak uint64)
	// Reclaimed returns the number of dead ids whose sub-keys have been deleted.
	Reclaimed func() uint64
	// Reclaiming reports whether the sub-keys of further dead ids await deletion.
	Reclaiming func() bool
	// LowSpace reports whether the disk is nearly full, which makes smaller gains worthwhile.
	LowSpace func() bool
	// Busy reports whether the store has no capacity for additional compactions.
	Busy func() bool
}

// Sweeper compacts the parts of a store that hold much deleted data.
type Sweeper struct {
	db         *lsm.DB
	o          Options
	deadRanges deadRanges
	// skipPolls is the number of polls until the next search of the tables. Only Run uses it.
	skipPolls int
	// steps counts the tables that sweep has compacted. Only Run uses it.
	steps int
}

// New returns a Sweeper that does nothing until Run is called.
func New(db *lsm.DB, o Options) *Sweeper { return &Sweeper{db: db, o: o} }

// Run sweeps until stop is closed.
func (s *Sweeper) Run(stop <-chan struct{}) {
	ctx, cancel := idle.ContextUntil(stop)
	defer cancel()
	var flush reclaimFlush
	var dead deadSweep
	shrink := newShrinkSweep(s)
	overwritten := overwriteSweep{peakSize: shrink.peak}
	var lastChanges uint64 // lsm.Stats.Changes at the last check
	clean := false         // the last check found nothing to do
	for pause := pollInterval; ; {
		select {
		case <-stop:
			return
		case now := <-time.After(pause):
			flush.poll(s, now)
		}
		load := s.db.CompactionLoad()
		if load.Paused { // a sweep is likely to be due as soon as a deferral ends
			pause = pollInterval / 20
			continue
		}
		start, steps := time.Now(), s.steps
		s.db.SuspendPacing(false)
		size, peak := s.o.Sizes()
		overwritten.observe(size, peak)
		err := errors.Join(shrink.step(ctx, s, size, peak), dead.step(ctx, s))
		if s.skipPolls > 0 && !s.o.LowSpace() {
			s.skipPolls--
		} else if changes := s.db.Stats().Changes; err == nil && (!clean || changes != lastChanges) {
			lastChanges = changes
			clean, err = s.sweep(ctx)
		}
		if err == nil && clean {
			err = overwritten.step(ctx, s, shrink.settled)
		}
		select {
		case <-stop: // the error is probably caused by the shutdown
			return
		default:
		}
		if err != nil {
			s.o.Logger.Warn("store: failed to reclaim the disk space of deleted data; retrying", "err", err)
			pause = errorBackoff
			continue
		}
		pause = pauseAfter(time.Since(start), s.steps != steps, s.db.CompactionLoad().Activity != load.Activity)
	}
}

// pauseAfter returns the pause after a poll. If the poll has swept a table, more are likely to be
// due. active reports whether the store has served requests meanwhile.
func pauseAfter(took time.Duration, swept, active bool) time.Duration {
	switch {
	case active:
		return max(pollInterval, sweepIdleFactor*took)
	case swept:
		return minPause
	}
	return pollInterval
}

// reclaimFlush flushes the memtables some time after ids were reclaimed. Pebble does that itself
// only for range deletions.
type reclaimFlush struct {
	seen, flushed uint64 // ids reclaimed
	changed       time.Time
}

func (f *reclaimFlush) poll(s *Sweeper, now time.Time) {
	switch n := s.o.Reclaimed(); {
	case n != f.seen:
		f.seen, f.changed = n, now
	case n != f.flushed && now.Sub(f.changed) >= flushAfter:
		f.flushed = n
		if _, err := s.db.AsyncFlush(); err != nil {
			s.o.Logger.Warn("store: failed to flush memtables", "err", err)
		}
	}
}

// sweep compacts the table whose tombstones cover the most data, if that is worthwhile and no other
// compaction is running. clean reports that there is nothing to do until a flush or compaction
// ends.
func (s *Sweeper) sweep(ctx context.Context) (clean bool, err error) {
	start, known := s.sweepable()
	if start == nil {
		s.skipPolls = s.tableCount() / tablesPerPoll
		return known, nil
	}
	if !s.request() {
		return false, nil
	}
	s.steps++
	return false, s.compactTableAt(ctx, start)
}

func (s *Sweeper) tableCount() (n int) {
	v := s.db.DebugCurrentVersion()
	for level := range v.Levels {
		n += v.Levels[level].Len()
	}
	return n
}

// compactTableAt compacts the tables that contain a key, and no others, level by level.
func (s *Sweeper) compactTableAt(ctx context.Context, key []byte) error {
	return storeerr.Wrap(s.db.Compact(ctx, key, append(slices.Clip(key), 0), false))
}

// request reports whether the store has the capacity and disk space for a sweep that is due. It
// suspends the pacing of compactions until the sweeper's next check, because the sweep waits until
// no compaction is running, which may never happen while they are paced.
func (s *Sweeper) request() bool {
	s.db.SuspendPacing(true)
	return !s.o.Busy() && !s.db.FS().Full() && !s.db.CompactionLoad().Paused &&
		s.db.Metrics().Compact.NumInProgress == 0
}

// worthSweeping returns the minimum number of bytes that all steps together must free in a store of
// the given size.
func (s *Sweeper) worthSweeping(total uint64) uint64 {
	if s.o.LowSpace() {
		total /= lowSpaceFactor
	}
	return max(MinTotalGain, total/sweepShare)
}

// sweepable returns the first key of the table to compact, or nil. known reports whether Pebble has
// estimates for all tables; it computes them some time after a flush.
func (s *Sweeper) sweepable() (first []byte, known bool) {
	known = true
	maxCost := uint64(maxSweepCost)
	if s.o.LowSpace() {
		maxCost *= lowSpaceFactor
	}
	v := s.db.DebugCurrentVersion()
	var total, all, bestGain uint64
	for level := range v.Levels {
		total += v.Levels[level].AggregateSize()
		if level == len(v.Levels)-1 { // Pebble elides tombstones in the last level itself
			break
		}
		for f := range v.Levels[level].All() {
			if !f.StatsValid() {
				known = false
				continue
			}
			covered := f.Stats.PointDeletionsBytesEstimate + f.Stats.RangeDeletionsBytesEstimate
			if covered == 0 {
				continue
			}
			// The estimate covers only sstables. Scale it to include the blob values that they
			// refer to.
			below, with := uint64(1), uint64(1)
			for l := level + 1; l < len(v.Levels); l++ {
				for g := range v.Overlaps(l, f.UserKeyBounds()).All() {
					below += g.Size
					with += g.Size + g.EstimatedReferenceSize()
				}
			}
			// Cap the estimate, because it is not updated when the covered data is removed.
			gain := uint64(float64(min(covered, below)) * float64(with) / float64(below))
			all += gain
			if gain >= max(minSweepGain, bestGain+1) && (f.Size+below)/maxCost <= gain {
				first, bestGain = f.Smallest().UserKey, gain
			}
		}
	}
	if all < s.worthSweeping(total) {
		return nil, known
	}
	return first, known
}
