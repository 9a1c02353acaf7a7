package server

import (
	"slices"
	"time"
)

// A request that waits for one slot holds no other, so a slow command delays only the requests that
// need its own slots. However, several slots may never be free at the same time. Once a request has
// seen each of them free, it therefore takes them in order, and keeps them while it waits.

const (
	// briefPass is the duration of a pass over a request's slots during which a slow command is
	// unlikely to have taken one that was free. A longer pass is repeated, up to maxPasses in all.
	briefPass = 20 * time.Millisecond
	maxPasses = 4
)

// lockAll takes the locks that n needs; see lock.
func (x *executor) lockAll(n *footprint) bool {
	if n.world {
		return x.waitFor(worldLock, x.txn.LockWorld)
	}
	if len(x.rerunSlots) > 0 {
		return x.lock(slices.Concat(x.rerunSlots, n.slots), n.write)
	}
	return x.lock(n.slots, n.write)
}

// lock locks the slots. It returns false if it would have to wait, and the executor is non-blocking
// or its job must be parked (see lockQueues).
func (x *executor) lock(slots []uint16, write bool) bool {
	if x.turn.starting && x.blocking && !x.takeTurn(slots, write) {
		return false
	}
	if x.tryLock(slots, write) {
		return true
	}
	x.txn.EndCommand()
	return x.blocking && x.waitForSlots(slots, write)
}

func (x *executor) tryLock(slots []uint16, write bool) bool {
	for _, slot := range slots {
		if !x.txn.TryLock(slot, write) {
			return false
		}
	}
	return true
}

// takeTurn precedes the first lock of a worker's job. A job that was parked takes the lock that it
// was parked for, which a script may not have declared. Any other job yields to starving ones.
func (x *executor) takeTurn(slots []uint16, write bool) bool {
	x.turn.starting = false
	x.leaveStallQueue()
	if q := x.turn.ticket; q != nil {
		if q.id < worldLock {
			return x.waitForSlot(uint16(q.id), write)
		}
		if q.id == worldLock {
			return x.waitFor(q.id, x.txn.LockWorld)
		}
		return x.waitFor(q.id, func() { x.txn.Lock(slices.Clone(slots), write) })
	}
	slot, found := x.pool.locks.starving(slots)
	return !found || x.waitForSlot(slot, write)
}

func (x *executor) waitForSlots(slots []uint16, write bool) bool {
	for range maxPasses {
		start := time.Now()
		for _, slot := range slots {
			if !x.txn.TryLock(slot, write) && !x.waitForSlot(slot, write) {
				return false
			}
		}
		if x.tryLock(slots, write) {
			return true
		}
		if time.Since(start) < briefPass {
			break
		}
	}
	return x.waitFor(orderedLocks, func() { x.txn.Lock(slots, write) })
}

func (x *executor) waitForSlot(slot uint16, write bool) bool {
	return x.waitFor(lockID(slot), func() { x.txn.Lock([]uint16{slot}, write) })
}

// admitWrite is like writableNow, but a blocking executor waits for the end of a write stall unless
// its job must be parked.
func (x *executor) admitWrite(adds bool) (ok bool, err error) {
	if ok, err = x.writableNow(adds); ok || err != nil || !x.blocking {
		x.leaveStallQueue()
		return ok, err
	}
	id, admit := stalledDeletes, x.store.AdmitDelete
	if adds {
		id, admit = stalledWrites, x.store.AdmitWrite
	}
	ok = x.waitFor(id, func() { err = admit(x.node.Context()) })
	return ok, err
}

// leaveStallQueue passes on the ticket of a job that was parked during a write stall.
func (x *executor) leaveStallQueue() {
	if q := x.turn.ticket; q != nil && q.id >= stalledWrites {
		x.pool.locks.leave(&x.turn)
		x.turn.parkedAt = time.Time{} // it has not queued for any lock yet
	}
}

// waitFor releases all locks, and calls acquire while another worker runs in the place of this one.
// It returns false instead if the job must be parked.
func (x *executor) waitFor(id lockID, acquire func()) bool {
	x.commitGroup()
	if x.pool == nil {
		acquire()
		return true
	}
	if !x.pool.locks.enter(&x.turn, id) {
		return false
	}
	x.setWaiting(true)
	acquire()
	x.setWaiting(false)
	x.pool.locks.leave(&x.turn)
	return true
}
