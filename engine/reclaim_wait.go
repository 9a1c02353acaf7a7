package engine

import (
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// The reclaimer must queue for a busy slot's lock, or a slot that is never idle would keep its dead
// ids indefinitely. A separate goroutine does so, because a slow command must not keep the other
// slots from being reclaimed.

const (
	// maxBusySlots limits those goroutines.
	maxBusySlots = 64
	// briefLockWait is how long the reclaimer waits for one before it continues with other slots.
	briefLockWait = 10 * time.Millisecond
)

// commitWhenFree moves the ids of a slot from the batch to a goroutine that waits for its lock. The
// caller must hold no locks.
func (b *reclaimBatch) commitWhenFree(slot uint16) {
	own := &reclaimBatch{reclaimer: b.reclaimer, published: b.published, saved: b.saved}
	b.ids = slices.DeleteFunc(b.ids, func(d deadID) bool {
		if d.Slot == slot {
			own.ids = append(own.ids, d)
		}
		return d.Slot == slot
	})
	for b.busySlots() >= maxBusySlots {
		b.awaitBusySlot(reclaimPoll)
	}
	b.mu.Lock()
	b.busy = append(b.busy, slot)
	b.mu.Unlock()
	b.s.workers.Go(func() {
		t := own.s.NewTxn()
		t.Lock([]uint16{slot}, true)
		if err := own.commitFree(t); err != nil {
			own.postpone(err, slot)
		} else if len(own.ids) > 0 {
			own.add(slot)
		}
		own.mu.Lock()
		own.busy = slices.DeleteFunc(own.busy, func(s uint16) bool { return s == slot })
		own.mu.Unlock()
		wake.Notify(own.freed)
	})
	b.awaitBusySlot(briefLockWait)
}

func (r *reclaimer) busySlots() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.busy)
}

// awaitBusySlot reports whether a goroutine of commitWhenFree finishes within timeout.
func (r *reclaimer) awaitBusySlot(timeout time.Duration) bool {
	r.stall.set(false) // a slow command must not delay the writes to other slots
	select {
	case <-r.freed:
		return true
	case <-time.After(timeout):
		return false
	}
}

// awaitRunningCommands waits for the current holders of each slot's lock in turn. LockWorld would
// block all slots while it waits for a slow command.
func (r *reclaimer) awaitRunningCommands() {
	for i := range r.s.slots {
		mu := &r.s.slots[i].mu
		mu.Lock()
		mu.Unlock() //nolint:staticcheck // only the wait is needed
	}
}
