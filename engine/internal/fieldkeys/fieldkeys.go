// Package fieldkeys counts the keys that have a field or member with an expiry time.
//
// The stored counters have no such number, so it exists in memory only. The store's own commits
// adjust it exactly. A slot whose contents come from elsewhere (recovery, a primary's log, a slot
// migration) is marked stale, and a background worker recounts it from the slot's expiry index.
package fieldkeys

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// Counter holds the counts. It is safe for concurrent use.
type Counter struct {
	wake     chan struct{}
	counting atomic.Int32 // 1 + the slot that is being recounted, or 0
	stale    [keys.Slots]atomic.Bool

	mu    sync.Mutex
	slots map[uint16]map[uint8]int64 // by slot and physical database
	dbs   [dbtable.MaxPhysical]int64
}

const (
	// After recountBurst of work the worker takes at most 1/recountShare of a core.
	recountBurst = time.Second
	recountShare = 50
	// recountDelay lets a stream of replicated changes to one slot share a recount.
	recountDelay = 50 * time.Millisecond
)

// Init prepares f.
func (f *Counter) Init() { f.wake, f.slots = make(chan struct{}, 1), map[uint16]map[uint8]int64{} }

// Count returns the number of keys in a physical database.
func (f *Counter) Count(db uint8) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dbs[db]
}

// Add applies a commit's change to a slot and a physical database.
func (f *Counter) Add(slot uint16, db uint8, n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.slots[slot] == nil {
		f.slots[slot] = map[uint8]int64{}
	}
	f.slots[slot][db] += n
	f.dbs[db] += n
}

// Set replaces the counts of a slot; nil clears them. The caller holds the slot's lock.
func (f *Counter) Set(slot uint16, counts map[uint8]int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for db, n := range f.slots[slot] {
		f.dbs[db] -= n
	}
	delete(f.slots, slot)
	for db, n := range counts {
		f.dbs[db] += n
		f.slots[slot] = counts
	}
}

// Forget clears a slot whose keys have all been removed.
func (f *Counter) Forget(slot uint16) {
	f.Set(slot, nil)
	f.NoteChange(slot)
}

// ForgetAll clears all slots.
func (f *Counter) ForgetAll() {
	f.mu.Lock()
	clear(f.slots)
	f.dbs = [dbtable.MaxPhysical]int64{}
	f.mu.Unlock()
	if n := f.counting.Load(); n != 0 {
		f.MarkStale(uint16(n - 1))
	}
}

// MarkStale schedules a recount of a slot.
func (f *Counter) MarkStale(slot uint16) {
	if f.stale[slot].Swap(true) {
		return
	}
	wake.Notify(f.wake)
}

// NoteChange reports a change to a slot's expiry index. If the slot is being recounted, it is
// marked stale again, because the change falls between two batches of the recount. The caller holds
// the slot's write lock.
func (f *Counter) NoteChange(slot uint16) {
	if f.counting.Load() == int32(slot)+1 {
		f.MarkStale(slot)
	}
}

// Run recounts stale slots. It has no timer, so it uses no CPU in an idle store. recount must pass
// the counts of a slot to Set, unless it cannot determine them. Run returns when stop is closed.
func (f *Counter) Run(stop <-chan struct{}, recount func(slot uint16)) {
	var debt time.Duration // idle time owed for the work done so far
	for last := time.Now(); ; {
		select {
		case <-f.wake:
		case <-stop:
			return
		}
		pause := recountDelay
		for slot := range uint16(keys.Slots) {
			if !f.stale[slot].Load() {
				continue
			}
			if !sleep(pause, stop) {
				return
			}
			start := time.Now()
			f.counting.Store(int32(slot) + 1)
			f.stale[slot].Store(false)
			recount(slot)
			f.counting.Store(0)
			debt = max(debt-start.Sub(last), 0) + time.Since(start)*(recountShare-1)
			last = time.Now()
			pause = debt - recountBurst*recountShare
		}
	}
}

// sleep waits for d, if it is positive, and reports whether stop has not been closed.
func sleep(d time.Duration, stop <-chan struct{}) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-stop:
		}
	}
	select {
	case <-stop:
		return false
	default:
		return true
	}
}
