package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/idle"
	"github.com/cairndb/cairn/engine/keys"
)

// reclaimer removes the sub-keys of dead ids and the keys of flushed databases.
type reclaimer struct {
	s         *Store
	reclaimed atomic.Uint64 // number of dead ids removed
	allocated atomic.Uint64 // number of ids that commits have allocated
	working   atomic.Bool   // set during a batch
	flushing  atomic.Bool   // set while reclaimDBs runs
	deferring atomic.Bool   // the current backlog has deferred compactions
	stall     writeStall    // see catchUp
	ranges    atomic.Int64  // range deletions since the last flush that it has requested
	freed     chan struct{} // signaled when a slot leaves busy
	// allocatedBefore is allocated at the first range deletion since the last flush.
	allocatedBefore atomic.Uint64

	// Only run uses these.
	backoff  reclaimBackoff
	caughtUp int64 // allocated minus reclaimed, when there last was no backlog
	behind   bool  // the last batch has left a backlog

	// mu guards the lists of slots that may have dead ids.
	mu        sync.Mutex
	queued    [keys.Slots]bool
	queue     []uint16
	busy      []uint16 // see commitWhenFree
	postponed []uint16 // until the backoff ends
}

func (r *reclaimer) add(slot uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.queued[slot] {
		r.queued[slot] = true
		r.queue = append(r.queue, slot)
	}
}

func (r *reclaimer) has(slot uint16) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.queued[slot]
}

// take dequeues up to n slots that are not busy.
func (r *reclaimer) take(n int) (slots []uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for left := len(r.queue); left > 0 && len(slots) < n; left-- {
		slot := r.queue[0]
		if r.queue = r.queue[1:]; slices.Contains(r.busy, slot) {
			r.queue = append(r.queue, slot)
		} else {
			slots, r.queued[slot] = append(slots, slot), false
		}
	}
	return slots
}

// len returns the number of queued slots, which is at least 1 during a batch.
func (r *reclaimer) len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.working.Load() || len(r.busy) > 0 {
		return max(len(r.queue), 1)
	}
	return len(r.queue)
}

// backlog returns the number of slots that this store has yet to reclaim. It is 0 on a follower,
// which applies its primary's deletions and keeps the queue only for a promotion.
func (r *reclaimer) backlog() int {
	if r.s.Following() {
		return 0
	}
	return r.len()
}

const (
	reclaimPoll = 100 * time.Millisecond
	// maxReclaimDebt is how many more ids clients may allocate than a busy reclaimer removes.
	maxReclaimDebt = 1024
	// reclaimTurn is how long dead ids may keep flushed databases and retries waiting.
	reclaimTurn = 2 * time.Second
)

// run reclaims until the store closes.
func (r *reclaimer) run() {
	s := r.s
	t := s.NewTxn()
	r.freed = make(chan struct{}, 1)
	r.findGarbage()
	p := s.idle.Poller(reclaimPoll)
	for dirty := true; p.Wait(dirty && !r.flushing.Load() || r.len() > 0, idle.MaxSleep); {
		r.backoff.end(r, time.Now())
		r.catchUp(func() bool { return r.step(t) })
		if _, dirty = s.dbs.Load().AnyDirty(); dirty && r.mayReclaim() && !r.flushing.Swap(true) {
			s.workers.Go(r.reclaimDBs)
		}
	}
}

// step runs a batch, and reports whether a backlog remains. A contended slot counts as one, but a
// slot that a slow command holds does not: stalling writes would not free it.
func (r *reclaimer) step(t *Txn) (more bool) {
	wasBusy := r.busySlots() > 0
	if r.len() > 0 && r.reclaimIDs(t) {
		return true
	}
	if r.busySlots() == 0 {
		return wasBusy
	}
	return r.awaitBusySlot(reclaimPoll)
}

// catchUp runs batches until one reports that no backlog remains. Meanwhile, it stalls writes if
// they create ids faster than it removes them, so that constant live data takes bounded space.
// Deleting any amount of data stalls nothing.
func (r *reclaimer) catchUp(batch func() bool) {
	defer r.stall.set(false)
	stored := func() int64 { return int64(r.allocated.Load() - r.reclaimed.Load()) }
	if !r.behind {
		r.caughtUp = stored()
	}
	for start := time.Now(); r.mayReclaim() && time.Since(start) < reclaimTurn; {
		r.stall.set(stored()-r.caughtUp > maxReclaimDebt)
		if r.behind = batch(); !r.behind {
			if r.deferring.Swap(false) { // the next poll may find a backlog again
				r.s.db.DeferCompactions(reclaimPoll * 3 / 2)
			}
			return
		}
	}
}

// postpone skips slots until the backoff ends.
func (r *reclaimer) postpone(err error, slots ...uint16) {
	r.mu.Lock()
	r.postponed = sortSlots(append(r.postponed, slots...))
	r.mu.Unlock()
	r.s.o.Logger.Warn("store: failed to reclaim deleted values; retrying", "slot", slots[0], "err", err)
}

// reclaimDBs removes the keys of all flushed databases. It waits for locks, so it has its own
// goroutine. After a failure, it delays the next run by errorBackoff.
func (r *reclaimer) reclaimDBs() {
	defer r.flushing.Store(false)
	t, failed := r.s.NewTxn(), false
	for db, flushed := range r.s.dbs.Load().Dirty {
		if !flushed || !r.mayReclaim() {
			continue
		}
		if err := r.reclaimDB(t, uint8(db)); err != nil {
			failed = true
			r.s.o.Logger.Warn("store: failed to remove a flushed database; retrying", "db", db, "err", err)
		}
	}
	if failed {
		select {
		case <-time.After(errorBackoff):
		case <-r.s.stop:
		}
	}
}

// reclaimBackoff makes the reclaimer skip failed work for errorBackoff.
type reclaimBackoff struct{ until time.Time }

// end requeues the skipped work once the backoff has elapsed.
func (b *reclaimBackoff) end(r *reclaimer, now time.Time) {
	if now.Before(b.until) {
		return
	}
	r.mu.Lock()
	slots := r.postponed
	r.postponed = nil
	r.mu.Unlock()
	for _, slot := range slots {
		r.add(slot)
	}
	b.until = now.Add(errorBackoff)
}

func (r *reclaimer) mayReclaim() bool {
	ok, err := r.s.TryAdmitDelete()
	return ok && err == nil && !r.s.stopping()
}

// findGarbage queues the slots in which an earlier run left dead ids.
func (r *reclaimer) findGarbage() {
	it, err := r.s.db.NewIter(&pebble.IterOptions{UpperBound: keys.AppendSlot(nil, keys.Slots)})
	if err != nil {
		return
	}
	defer it.Close()
	for slot := range uint16(keys.Slots) {
		if r.s.slots[slot].nextIDAtOpen == 1 {
			continue // no id was ever allocated
		}
		if r.s.stopping() {
			return
		}
		// Without bounds, each seek would cross all the deleted slots that follow.
		it.SetBounds(keys.AppendKind(nil, slot, keys.KindGarbage), keys.AppendKindEnd(nil, slot, keys.KindGarbage))
		if it.First() {
			r.add(slot)
		}
	}
}
