package engine

import (
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/keys"
)

// Locks are acquired in this order:
//
//	world    (shared by transactions that lock slots; exclusive for store-wide transactions)
//	slots, in ascending order
//	format.mu
//	observers.gate (shared by commits; exclusive for Observe)
//	closeMu  (shared by reads that hold no slot lock; exclusive for Close)
//	drainer.mu, then drainer.batch (FLUSHALL also takes the latter)
//	publish lock (shared by ordinary commits and by scans; otherwise exclusive)
//	commit mutex, then commitQueue.mu (under which events are delivered)
//	the record cache's lists of a slot, then its list of ordered indexes, then an ordered index
//	the trees of an id (package subtree)
//	leaf locks: reclaimer.mu, writeStall.mu, and the mutexes of the counters, of the sweeper, and of
//	the shards of the record cache and of the trees
//
// TryLock never blocks, so it may be called in any order. No lock is held while waiting for a write
// stall (Store.AdmitWrite precedes locking; parts.go is the exception) or for a sync (WaitStable
// follows the commit).

// slotState is a slot's lock and the metadata that it guards.
type slotState struct {
	mu sync.RWMutex
	// offset is the log offset that a reader of the slot depends on.
	offset Offset
	// nextID is the next id to allocate for a large value.
	nextID uint64

	// nextIDAtOpen is the value of nextID when the store was opened.
	nextIDAtOpen uint64
	// importing is set while the slot is being imported.
	importing *slotImport
	// wholeValues counts the callers of LogWholeValues.
	wholeValues atomic.Int32
	// rangeDeleted is set if the record cache may have copies of deleted sub-keys; see
	// DeleteSubRange.
	rangeDeleted bool
}

type lockMode uint8

const (
	unlocked lockMode = iota
	readLocked
	writeLocked
)

// txnLocks tracks the locks that a transaction holds.
type txnLocks struct {
	world  bool // the world lock is held exclusively
	shared bool // the world lock is held shared
	mode   [keys.Slots]lockMode
	reads  []uint16
	writes []uint16
}

// TryLock tries to lock a slot without blocking, and reports whether the transaction now holds the
// lock in at least the requested mode. Write locks are held until Commit or Discard, and read locks
// until EndCommand.
func (t *Txn) TryLock(slot uint16, write bool) bool {
	l := &t.locks
	if l.world {
		return true
	}
	if !l.shared {
		if !t.s.world.TryRLock() {
			return false
		}
		l.shared = true
	}
	st := &t.s.slots[slot]
	switch {
	case l.mode[slot] == writeLocked:
	case l.mode[slot] == readLocked && !write:
	case write:
		t.unlockRead(slot)
		if !st.mu.TryLock() {
			return false
		}
		l.mode[slot] = writeLocked
		l.writes = append(l.writes, slot)
	default:
		if !st.mu.TryRLock() {
			return false
		}
		l.mode[slot] = readLocked
		l.reads = append(l.reads, slot)
	}
	t.dependOn(max(st.offset, t.s.worldOffset))
	return true
}

// unlockRead releases a read lock that is about to be upgraded. Nothing has been read under it,
// because a command takes all of its locks first.
func (t *Txn) unlockRead(slot uint16) {
	l := &t.locks
	if l.mode[slot] != readLocked {
		return
	}
	l.mode[slot] = unlocked
	t.s.slots[slot].mu.RUnlock()
	l.reads = slices.DeleteFunc(l.reads, func(s uint16) bool { return s == slot })
	t.memo.ok = false
}

// sortSlots sorts and deduplicates slots in place.
func sortSlots(slots []uint16) []uint16 {
	const few = 32 // below this, comparisons cost less than a pass over a bitmap
	if len(slots) < few {
		slices.Sort(slots)
		return slices.Compact(slots)
	}
	var set [keys.Slots / 64]uint64
	for _, slot := range slots {
		set[slot/64] |= 1 << (slot % 64)
	}
	slots = slots[:0]
	for i := range set {
		for word := set[i]; word != 0; word &= word - 1 {
			slots = append(slots, uint16(64*i+bits.TrailingZeros64(word)))
		}
	}
	return slots
}

// lockAhead is how many slots in advance Lock prefetches.
const lockAhead = 8

// Lock locks the slots in ascending order, blocking as needed. The transaction must hold no locks.
// slots is sorted and deduplicated in place.
func (t *Txn) Lock(slots []uint16, write bool) {
	slots = sortSlots(slots)
	l := &t.locks
	t.s.world.RLock()
	l.shared = true
	t.dependOn(t.s.worldOffset)
	for i, slot := range slots {
		if i+lockAhead < len(slots) {
			btree.Prefetch(&t.s.slots[slots[i+lockAhead]], 1)
		}
		st := &t.s.slots[slot]
		if write {
			st.mu.Lock()
			l.mode[slot] = writeLocked
			l.writes = append(l.writes, slot)
		} else {
			st.mu.RLock()
			l.mode[slot] = readLocked
			l.reads = append(l.reads, slot)
		}
		t.dependOn(st.offset)
	}
}

// LockWorld takes the store-wide lock, which locks every slot. The transaction must hold no locks.
func (t *Txn) LockWorld() {
	t.s.world.Lock()
	t.locks.world = true
	t.dependOn(t.s.log.End())
}

// HasWorld reports whether the transaction holds the lock taken by LockWorld.
func (t *Txn) HasWorld() bool { return t.locks.world }

// EndCommand releases the read locks. Call it after each command.
func (t *Txn) EndCommand() {
	t.s.admission.requests.Record()
	t.now = 0
	t.accessed = t.accessed[:0]
	if t.latestOK && !t.mayWrite(t.latest.Slot) {
		t.invalidateLayers()
	}
	if len(t.locks.reads) > 0 {
		t.releaseReads()
	}
}

func (t *Txn) releaseReads() {
	l := &t.locks
	for _, slot := range l.reads {
		l.mode[slot] = unlocked
		t.s.slots[slot].mu.RUnlock()
	}
	l.reads = l.reads[:0]
	t.memo.ok = false
}

// releaseLocks releases all locks.
func (t *Txn) releaseLocks() {
	l := &t.locks
	if len(l.reads) > 0 {
		t.releaseReads()
	}
	for _, slot := range l.writes {
		l.mode[slot] = unlocked
		t.s.slots[slot].mu.Unlock()
	}
	l.writes = l.writes[:0]
	if l.shared {
		l.shared = false
		t.s.world.RUnlock()
	}
	if l.world {
		l.world = false
		t.s.world.Unlock()
	}
	t.memo.ok = false
}

func (t *Txn) mayWrite(slot uint16) bool {
	return t.locks.mode[slot] == writeLocked || t.locks.world
}

// holdsSlots reports whether the transaction has locked any slot.
func (t *Txn) holdsSlots() bool { return t.locks.world || len(t.locks.reads)+len(t.locks.writes) > 0 }

// Locked reports whether the transaction holds the slot's lock, in any mode.
func (t *Txn) Locked(slot uint16) bool { return t.locks.mode[slot] != unlocked || t.locks.world }

// Writable reports whether the transaction may write to the slot. If so, a read command may store
// data that it has computed.
func (t *Txn) Writable(slot uint16) bool { return t.writeError(slot) == nil }

// writeError returns an error if the transaction may not write to the slot.
func (t *Txn) writeError(slot uint16) error {
	switch {
	case !t.mayWrite(slot):
		return errNotLocked
	case t.Interrupted():
		return errInterrupted
	case t.s.slots[slot].importing != nil:
		return fmt.Errorf("%w: %d", ErrImporting, slot)
	case t.s.counters.LostLocked(slot) && !t.set.Flushed():
		return errLost(slot)
	}
	return nil
}

func (t *Txn) dependOn(off Offset) { t.barrier = max(t.barrier, off) }

// Barrier returns the highest log offset on which the slots read or written since the last
// ResetBarrier depend. It covers reads immediately, and writes after Commit.
func (t *Txn) Barrier() Offset { return t.barrier }

// ResetBarrier resets Barrier to zero.
func (t *Txn) ResetBarrier() { t.barrier = 0 }
