package log

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
)

// Sync makes everything appended before the call durable.
func (l *Log) Sync() error {
	if l.o.ReadOnly {
		return nil
	}
	err := l.sync()
	l.waiters.notify(l.wakeNotifier)
	return err
}

func (l *Log) sync() error {
	target := l.end.Load()
	if _, err := l.Flush(); err != nil {
		return err
	}
	return l.syncTo(target)
}

// maxInlineSync is the maximum duration of the last sync for which FlushStable syncs inline.
const maxInlineSync = 2 * time.Millisecond

// FlushStable is like Flush, but under Always it also syncs on the calling goroutine if the last
// sync was fast, because a handoff to another goroutine and back would take as long as the sync
// itself. On a slow disk, the sync is triggered by OnStable or WaitStable instead.
func (l *Log) FlushStable() (stable uint64, err error) {
	if l.Policy() != Always || l.lastSync.Load() > int64(maxInlineSync) {
		return l.Flush()
	}
	err = l.Sync()
	return l.Stable(), err
}

// syncTo syncs all written data, unless another sync has covered target by the time it acquires
// syncMu.
func (l *Log) syncTo(target uint64) error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	written, unsealed, shut := l.written.Load(), l.unsealed(), l.filesClosed
	l.mu.Unlock()
	switch err := l.Err(); {
	case errors.Is(err, ErrFailed):
		return err
	case l.synced.Load() >= target && (shut || len(unsealed) == 1):
		return nil
	case shut:
		return ErrClosed
	}
	start := time.Now()
	l.syncStart.Store(&start)
	err := l.syncSegments(unsealed)
	took := time.Since(start)
	if err == nil {
		l.recordNewestSegment(unsealed, written)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return l.fail(err)
	}
	l.synced.Store(written)
	l.syncStart.Store(nil)
	l.counters.Syncs++
	l.counters.SyncTime += took
	l.counters.LastSync = took
	l.lastSync.Store(int64(took))
	l.counters.MaxSync = max(l.counters.MaxSync, took)
	for i, s := range unsealed {
		if i < len(unsealed)-1 {
			err = errors.Join(err, l.closeSealed(s, unsealed[i+1].start))
		}
	}
	return err
}

// recordNewestSegment records in the state file a segment that has been synced for the first time.
// The loss of the segment would otherwise be undetectable, so this must happen before any of its
// records counts as synced. The caller holds syncMu.
func (l *Log) recordNewestSegment(segs []*segment, synced uint64) {
	l.mu.Lock()
	for _, s := range segs {
		s.nameSynced = true
	}
	l.mu.Unlock()
	if l.savedNewest == segs[len(segs)-1].start {
		return
	}
	if err := l.saveState(synced); err != nil {
		l.warnUnsaved(err)
	}
}

// unsealed returns the active segment, preceded by the previous one if that is not fully synced.
// The caller holds mu.
func (l *Log) unsealed() []*segment {
	i := len(l.segs) - 1
	for i > 0 && !l.segs[i-1].sealed {
		i--
	}
	return append([]*segment(nil), l.segs[i:]...)
}

// syncSegments syncs directory entries before data, so that every record that counts as synced can
// be found after a crash.
func (l *Log) syncSegments(segs []*segment) error {
	for _, s := range segs {
		if !s.nameSynced { // changes only under syncMu
			if err := fsutil.SyncDir(l.fs, l.dir); err != nil {
				return err
			}
			break
		}
	}
	for _, s := range segs {
		if err := s.file.SyncData(); err != nil {
			return err
		}
	}
	return nil
}

// fail stops the log permanently. The caller holds mu.
func (l *Log) fail(err error) error {
	err = fmt.Errorf("%w: %w", ErrFailed, err)
	l.writeErr.Store(&writeError{err: err})
	l.o.Logger.Error("log sync failed; rejecting all further writes", "dir", l.dir, "err", err)
	l.cond.Broadcast()
	wake.Notify(l.wakeNotifier)
	return err
}

// Stable returns the offset up to which the sync policy is satisfied: the synced offset under
// Always, and the written offset otherwise. It can move backwards after a switch to Always, or
// during a slow sync under EverySec.
func (l *Log) Stable() uint64 {
	if p := l.Policy(); p == Always || p == EverySec && l.syncIsSlow() {
		return l.synced.Load()
	}
	return l.written.Load()
}

// syncIsSlow reports whether the current sync has been running for longer than SyncInterval.
// Everything written since the previous sync started is at risk, so no more writes are acknowledged
// until it finishes. Otherwise more than one second of writes could be lost.
func (l *Log) syncIsSlow() bool {
	start := l.syncStart.Load()
	return start != nil && time.Since(*start) > l.o.SyncInterval
}

// OnStable calls fn once, on one of the log's goroutines: with nil when Stable reaches off, or with
// an error if the log fails permanently or is closed first. fn must not block.
func (l *Log) OnStable(off uint64, fn func(error)) { l.OnStableFor(off, 0, fn) }

// OnStableFor is like OnStable, on behalf of clients that may write again once fn has been called.
// For the server.
func (l *Log) OnStableFor(off uint64, clients int, fn func(error)) {
	if !l.waiters.add(waiter{off, clients, fn}) {
		go fn(ErrClosed)
		return
	}
	if l.Stable() >= off || l.Err() != nil {
		wake.Notify(l.wakeNotifier)
	} else if l.Policy() == Always {
		wake.Notify(l.wakeSyncer)
	} else if l.written.Load() >= off {
		l.delayed.Add(1)
	}
}

// WaitStable flushes if necessary, and blocks until Stable reaches off.
func (l *Log) WaitStable(ctx context.Context, off uint64) error {
	if l.Stable() >= off {
		return nil
	}
	if stable, err := l.Flush(); err != nil || stable >= off {
		return err
	}
	done := make(chan error, 1)
	l.OnStableFor(off, 1, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runSyncer syncs periodically (EverySec), when there are waiters (Always), and when a segment is
// complete. It also retries failed operations periodically.
func (l *Log) runSyncer() {
	tick := time.NewTicker(l.o.SyncInterval)
	defer tick.Stop()
	var progress syncProgress
	var group gathering
	for ticks := 0; ; {
		ticked := false
		select {
		case <-l.quit:
			return
		case <-tick.C:
			ticked = true
		case <-l.wakeSyncer:
		}
		if ticked {
			l.recordSynced(&progress)
			l.retry()
		}
		if l.syncNeeded(ticked) {
			l.gather(&group)
			// Errors are recorded in Err, and the notifier reports them to the waiters.
			if err := l.sync(); err == nil {
				l.expect(&group)
				l.callWaiters()
			}
		}
		if ticked {
			l.checkSegments(ticks)
			ticks++
		}
	}
}

// foreignStateTicks is how many SyncIntervals may pass before a busy replica records its synced
// offset.
const foreignStateTicks = 10

// syncProgress is the syncer's memory of earlier ticks.
type syncProgress struct {
	synced uint64 // at the last tick
	behind int    // the number of consecutive ticks at which the state file was behind
}

// recordSynced marks the state file as outdated if no record will show the synced offset, because
// the log is idle or its records are another node's. Open would otherwise take corruption of those
// records for a torn tail, however old they are.
func (l *Log) recordSynced(p *syncProgress) {
	synced := l.synced.Load()
	idle := synced == p.synced
	if p.synced = synced; synced <= l.savedSynced.Load() {
		p.behind = 0
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.behind++; idle || l.foreign && p.behind >= foreignStateTicks {
		l.stateDirty, p.behind = true, 0
	}
}

// retry retries failed operations unless the failure is permanent. Err reports repeated failures.
func (l *Log) retry() {
	if l.Err() != nil {
		_ = l.Recover()
	}
	_ = l.saveStateIfDirty()
}

func (l *Log) syncNeeded(ticked bool) bool {
	synced := l.synced.Load()
	switch behind := synced < l.end.Load(); l.Policy() {
	case Always:
		if behind && (ticked || l.waiters.anyAfter(synced)) {
			return true
		}
	case EverySec:
		if behind && ticked {
			return true
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.segs) > 1 && !l.segs[len(l.segs)-2].sealed
}

// runPreallocator preallocates segments.
func (l *Log) runPreallocator() {
	for {
		select {
		case <-l.quit:
			return
		case <-l.wakePreallocator:
		}
		if !errors.Is(l.Err(), ErrFailed) {
			l.prepareNext()
		}
	}
}

// runNotifier runs callbacks.
func (l *Log) runNotifier() {
	reported := false
	for {
		select {
		case <-l.quit:
			return
		case <-l.wakeNotifier:
		}
		l.callWaiters()
		if err := l.Err(); errors.Is(err, ErrFailed) && !reported && l.o.OnFailure != nil {
			reported = true
			l.o.OnFailure(err)
		}
	}
}

// callWaiters calls the waiters whose offset has been reached and, if the log has failed
// permanently, all others.
func (l *Log) callWaiters() {
	err := l.Err()
	if !errors.Is(err, ErrFailed) {
		err = nil
	}
	l.waiters.call(l.Stable(), err)
	l.followers.call(l.Written(), err)
}

// waiters is a set of callbacks that each wait for an offset.
type waiters struct {
	count atomic.Int64 // len(list), read without mu

	mu     sync.Mutex
	list   []waiter
	closed bool
}

type waiter struct {
	off     uint64
	clients int // see OnStableFor
	fn      func(error)
}

// add registers a callback. It returns false if w is closed.
func (w *waiters) add(it waiter) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return false
	}
	w.list = append(w.list, it)
	w.count.Store(int64(len(w.list)))
	return true
}

// notify signals ch if there are waiters.
func (w *waiters) notify(ch chan struct{}) {
	if w.count.Load() > 0 {
		wake.Notify(ch)
	}
}

func (w *waiters) anyAfter(off uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.list {
		if w.list[i].off > off {
			return true
		}
	}
	return false
}

// call calls the waiters for offsets up to stable with nil. If err is not nil, it calls the
// remaining waiters with err.
func (w *waiters) call(stable uint64, err error) {
	if w.count.Load() == 0 {
		return
	}
	w.mu.Lock()
	var due []waiter
	kept := w.list[:0]
	for _, it := range w.list {
		if it.off <= stable || err != nil {
			due = append(due, it)
		} else {
			kept = append(kept, it)
		}
	}
	clear(w.list[len(kept):])
	w.list = kept
	w.count.Store(int64(len(kept)))
	w.mu.Unlock()
	for _, it := range due {
		if it.off <= stable {
			it.fn(nil)
		} else {
			it.fn(err)
		}
	}
}

// close calls all remaining waiters and rejects new ones.
func (w *waiters) close(stable uint64) {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.call(stable, ErrClosed)
}
