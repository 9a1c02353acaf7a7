package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/compaction"
	"github.com/cairndb/cairn/engine/internal/diskspace"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// ErrDiskFull is the cause of an ErrReadOnly if free disk space is below the reserve.
var ErrDiskFull = errors.New("engine: the disk is full or nearly full")

// admission decides whether a write may start. It is consulted before any lock is taken. Its
// background worker measures the load that the decision is based on.
type admission struct {
	s       *Store
	stalled writeStall // blocks writes at the limit of unsaved records, unflushed log, memtables or L0
	// pressure is active when memtables or L0 reach half of their limit. It delays slot imports, so
	// that the remaining capacity is left to clients.
	pressure writeStall
	// lagging is set while pressure is active, unsaved data has reached three quarters of the level
	// at which writes stall, or the log that has not been drained has reached 1.5 times
	// Options.replayLimit. Background work then yields less often.
	lagging atomic.Bool
	space   diskspace.Monitor
	// stuck is the error that keeps level 0 too full for a stall to end, or nil.
	stuck atomic.Pointer[error]

	// flushed is an offset up to which the log is known to be in Pebble's files.
	flushed  atomic.Uint64
	flushing atomic.Bool // set while flushForReplay has a flush running

	stalls    atomic.Uint64
	stallTime atomic.Int64 // total duration of finished stalls, in nanoseconds

	requests compaction.Activity
	load     atomic.Pointer[compaction.Load] // as of the last poll, without Activity
	growth   rateMeter                       // growth rate of the log
}

// writeStall blocks writers while it is active. Unlike a cluster gate (cluster/gate), it has no
// timeout and never asks the client to retry: it tracks measured load rather than a pending
// decision, and writes wait until that load falls.
type writeStall struct {
	active atomic.Bool
	mu     sync.Mutex
	ended  chan struct{} // created when the stall starts, closed when it ends
}

const (
	stallPoll = 100 * time.Millisecond
	spacePoll = time.Second
	// stallEndLoad is the share of the limit below which a stall ends. The margin avoids flapping.
	stallEndLoad = 0.8
	// maxImportDelay limits how long an imported batch yields to clients, so that imports progress
	// even if the store is always under pressure.
	maxImportDelay = time.Second
)

// AdmitWrite waits until the store is not stalled or ctx is done. It returns an error wrapping
// ErrReadOnly if writes are rejected. Call it before taking any lock.
func (s *Store) AdmitWrite(ctx context.Context) error {
	if s.following.Load() {
		return ErrReplica
	}
	for _, stall := range [...]*writeStall{&s.limiter.stall, &s.reclaimer.stall} {
		if err := s.awaitStall(ctx, stall); err != nil {
			return err
		}
	}
	return s.admission.wait(ctx, func() (bool, error) {
		if s.following.Load() { // the stall may outlast a failover
			return false, ErrReplica
		}
		return s.admission.tryWrite()
	})
}

// awaitStall waits until a stall that spares deletions has ended, or writes are rejected.
func (s *Store) awaitStall(ctx context.Context, stall *writeStall) error {
	for stall.active.Load() {
		if _, err := s.TryAdmitWrite(); err != nil {
			return err
		}
		select {
		case <-stall.wait():
			return nil
		case <-time.After(stallPoll):
		case <-ctx.Done():
			return ctx.Err()
		case <-s.stop:
			return ErrClosed
		}
	}
	return nil
}

// wait calls try until it admits or rejects the write, or ctx is done.
func (a *admission) wait(ctx context.Context, try func() (ok bool, err error)) error {
	for {
		ok, err := try()
		if ok || err != nil {
			return err
		}
		select {
		case <-a.stalled.wait():
		// Poll, because a stall never ends if the disk is full or the store has failed.
		case <-time.After(stallPoll):
		case <-ctx.Done():
			return ctx.Err()
		case <-a.s.stop:
			return ErrClosed
		}
	}
}

// TryAdmitWrite is the non-blocking form of AdmitWrite. ok is false if AdmitWrite would block.
func (s *Store) TryAdmitWrite() (ok bool, err error) {
	if s.following.Load() {
		return false, ErrReplica
	}
	ok, err = s.admission.tryWrite()
	return ok && !s.limiter.stall.active.Load() && !s.reclaimer.stall.active.Load(), err
}

func (a *admission) tryWrite() (ok bool, err error) { return a.try(!a.space.Low()) }

// try implements TryAdmitWrite. hasSpace specifies whether the disk has space for the write.
func (a *admission) try(hasSpace bool) (ok bool, err error) {
	s := a.s
	if err := s.writable(); err != nil {
		return false, err
	}
	if !hasSpace || s.db.FS().Full() {
		return false, fmt.Errorf("%w: %w", ErrReadOnly, a.diskFullError())
	}
	if err := s.log.Err(); err != nil {
		return false, fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	if !a.stalled.active.Load() {
		return true, nil
	}
	if err := s.db.FS().Unwritable(); err != nil { // the stall may never end
		return false, fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	if err := a.stuck.Load(); err != nil {
		return false, fmt.Errorf("%w: %w", ErrReadOnly, *err)
	}
	return false, nil
}

func (a *admission) diskFullError() error {
	if !a.space.Low() {
		return fmt.Errorf("%w: a write failed although %d MiB are available; check inodes and quotas", ErrDiskFull, a.space.Available()>>20)
	}
	return fmt.Errorf("%w: %d MiB available, %d MiB are kept in reserve (free-space-reserve)",
		ErrDiskFull, a.space.Available()>>20, a.space.Reserve()>>20)
}

// AdmitDelete is like AdmitWrite, for a write that frees space. Such a write is admitted even while
// the disk is nearly full.
func (s *Store) AdmitDelete(ctx context.Context) error {
	return s.admission.wait(ctx, s.TryAdmitDelete)
}

// TryAdmitDelete is the non-blocking form of AdmitDelete. ok is false if AdmitDelete would block.
func (s *Store) TryAdmitDelete() (ok bool, err error) {
	if s.following.Load() {
		return false, ErrReplica
	}
	return s.admission.tryDelete()
}

// tryDelete is like TryAdmitDelete, but also admits on a replica, because the primary's commits may
// free space.
func (a *admission) tryDelete() (ok bool, err error) {
	return a.try(!a.space.Low() || a.space.CanDelete())
}

// waitForImport is AdmitWrite for imports.
func (a *admission) waitForImport(ctx context.Context) error {
	if p := &a.pressure; p.active.Load() {
		timer := time.NewTimer(maxImportDelay)
		defer timer.Stop()
		select {
		case <-p.wait():
		case <-timer.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-a.s.stop:
			return ErrClosed
		}
	}
	return a.s.AdmitWrite(ctx)
}

// wait returns a channel that is closed once the stall is not active.
func (v *writeStall) wait() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.active.Load() {
		done := make(chan struct{})
		close(done)
		return done
	}
	return v.ended
}

// set starts or ends the stall.
func (v *writeStall) set(active bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if active == v.active.Load() {
		return
	}
	v.active.Store(active)
	if active {
		v.ended = make(chan struct{})
	} else {
		close(v.ended)
	}
}

// run monitors memtables, L0 and free disk space. Pebble reports its own write stalls only once
// they start, which is too late: writers would block while holding their locks.
func (a *admission) run() {
	defer a.stalled.set(false)
	var stalledAt, spaceAt time.Time
	var flusher lowSpaceFlusher
	p := a.s.idle.Poller(stallPoll)
	p.Early = a.s.drainer.relieved
	for busy, is := true, false; p.Wait(busy, spacePoll); {
		now := time.Now()
		if busy || p.Changed || a.stalled.active.Load() {
			was := is
			is, busy = a.pollStall()
			if is {
				a.relieveStall()
			}
			a.s.records.YieldToTrees()
			if is && !was {
				stalledAt = now
				a.stalls.Add(1)
			}
			if was && !is {
				a.stallTime.Add(int64(now.Sub(stalledAt)))
			}
		}
		if now.Sub(spaceAt) >= spacePoll-stallPoll/2 {
			spaceAt = now
			if a.pollSpace(); a.space.Low() {
				a.flushForSpace(&flusher, now)
			}
			a.s.limiter.poll()
			wake.Notify(a.s.dropper.wake)
		}
		if errors.Is(a.s.log.Err(), wal.ErrStalled) {
			_ = a.s.log.Recover()
			busy = true
		}
	}
}

// stallIfFull starts a stall immediately if unsaved records have almost filled the record cache,
// or the unflushed log has reached its limit. Waiting for the next poll would be too late, because
// large writes can add several times the cache's size in one poll interval.
func (a *admission) stallIfFull() {
	if r := a.s.records; (r.UnsavedBytes() >= r.Limit()/6*5 || a.replayLoad() >= 1) && !a.stalled.active.Load() {
		a.stalled.set(true)
	}
}

// replayBytes returns the amount of log that recovery would replay after a crash.
func (a *admission) replayBytes() uint64 {
	flushed := a.flushed.Load() // read first, so that it cannot exceed the end
	return a.s.log.End() - flushed
}

// replayLoad returns replayBytes as a share of its limit.
func (a *admission) replayLoad() float64 {
	return float64(a.replayBytes()) / float64(a.s.o.maxReplay())
}

// noteFlushed advances flushed.
func (a *admission) noteFlushed(off Offset) {
	off = min(off, a.s.log.End())
	for was := a.flushed.Load(); was < off && !a.flushed.CompareAndSwap(was, off); {
		was = a.flushed.Load()
	}
}

// relieveStall starts the work that ends a stall. Commits normally do that, but a stall can also
// begin without one, for example when the record cache shrinks.
func (a *admission) relieveStall() {
	if d := &a.s.drainer; d.due() {
		wake.Notify(d.wake)
	}
	if a.replayLoad() >= stallEndLoad {
		a.flushForReplay()
	}
}

// flushForReplay ends a stall that the unflushed log has caused. A drain is not enough, because the
// records that recovery has replayed count as drained.
func (a *admission) flushForReplay() {
	if !a.flushing.CompareAndSwap(false, true) {
		return
	}
	a.s.workers.Go(func() {
		defer a.flushing.Store(false)
		// After a failure, try reports the cause to the writers, and the next poll retries.
		if end := a.s.published.Load(); a.s.Flush(context.Background()) == nil {
			a.noteFlushed(end)
		}
	})
}

// pollStall updates the write stalls. busy reports that their state may change even without further
// commits.
func (a *admission) pollStall() (stalled, busy bool) {
	s := a.s
	m := s.db.Metrics()
	a.updateCompactionLoad(m)
	s.db.FlattenIfNeeded(m)
	levelZero := float64(m.Levels[0].Sublevels) / float64(s.o.L0Sublevels)
	// Measure memtables by size, not by count. Pebble starts with small memtables and queues them
	// until a flush is worthwhile, so a long queue can be normal.
	load := max(levelZero, float64(m.MemTable.Size)/float64(s.o.MemTables)/float64(s.o.MemTableBytes))
	a.pressure.set(load >= 0.5)
	// Imports create no unsaved records, so unsaved records do not count as pressure.
	load = max(load, float64(s.records.UnsavedBytes())/float64(s.records.Limit()*2/3), a.replayLoad())
	replayTooLong := s.log.End()-s.drainer.drained.Load() >= s.o.replayLimit()*3/2
	a.lagging.Store(a.pressure.active.Load() || load >= 0.75 || replayTooLong)
	if err := s.db.CompactionError(m); err != nil && levelZero >= stallEndLoad {
		a.stuck.Store(&err)
	} else {
		a.stuck.Store(nil)
	}
	stalled = load >= 1 || a.stalled.active.Load() && load >= stallEndLoad
	a.stalled.set(stalled)
	return stalled, stalled || a.pressure.active.Load() || m.Flush.NumInProgress > 0 || m.Compact.NumInProgress > 0
}

// updateCompactionLoad records the load that determines the pace of compactions. Compactions are
// not paced in a store that fits in the record cache, because they finish quickly there, except
// for those of a purge.
func (a *admission) updateCompactionLoad(m *pebble.Metrics) {
	s := a.s
	load := compaction.Load{
		Debt:  m.Compact.EstimatedDebt,
		Depth: int(m.Levels[0].Sublevels),
		// Each drain adds one sublevel, so the growth of L0 is estimated from that of the log. The
		// estimate is too high if keys are written repeatedly, and too low if there are explicit
		// flushes. In the latter case L0 gets deeper, which raises the pace.
		Growth:     a.growth.update(time.Now(), s.log.End()) / float64(min(s.drainer.threshold(), int64(s.o.replayLimit()))),
		Flushing:   m.Flush.NumInProgress > 0,
		Reclaiming: s.db.RewritesOverdue(m),
	}
	if s.ExceedsCache() || s.purger.running.Load() > 0 {
		load.MaxDepth = s.o.L0Sublevels / 2
	}
	a.load.Store(&load)
}

// compactionLoad implements lsm.Options.Load.
func (a *admission) compactionLoad() (load compaction.Load) {
	if last := a.load.Load(); last != nil {
		load = *last
	}
	load.Activity = a.s.published.Load() + a.requests.Count()
	return load
}

// rateMeter measures how fast a counter has grown in about the last second.
type rateMeter struct {
	at    time.Time
	count uint64
	rate  float64
}

// update returns the growth per second.
func (r *rateMeter) update(now time.Time, count uint64) float64 {
	if elapsed := now.Sub(r.at).Seconds(); !r.at.IsZero() && elapsed > 0 && count >= r.count {
		r.rate += (float64(count-r.count)/elapsed - r.rate) * min(elapsed, 1)
	}
	r.at, r.count = now, count
	return r.rate
}

// pollSpace measures the free disk space.
func (a *admission) pollSpace() { a.space.Poll(a.s.db.FS().ClearFull) }

// Deleted data frees disk space only after its tombstones are flushed and compacted with it.
// Normally that can wait until enough writes accumulate. When the disk is nearly full, writes are
// rejected and nothing accumulates, so deletes are flushed promptly.

// minFlushInterval is the minimum time between two such flushes. Large values are reclaimed in
// between, and the next flush persists those deletions.
const minFlushInterval = 3 * time.Second

// lowSpaceFlusher is the monitor's state for these flushes.
type lowSpaceFlusher struct {
	flushed atomic.Uint64 // end of the log at the last flush
	at      time.Time
	busy    atomic.Bool
}

// flushForSpace starts a flush if anything was written since the last one.
func (a *admission) flushForSpace(m *lowSpaceFlusher, now time.Time) {
	s := a.s
	end := s.published.Load()
	if end == m.flushed.Load() || now.Sub(m.at) < minFlushInterval || s.db.FS().Full() || !m.busy.CompareAndSwap(false, true) {
		return
	}
	m.at = now
	s.workers.Go(func() {
		defer m.busy.Store(false)
		if err := s.Flush(context.Background()); err == nil {
			m.flushed.Store(end)
		} else if !s.stopping() {
			s.o.Logger.Warn("store: failed to flush deletes to free disk space", "err", err)
		}
	})
}
