package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// fieldKeys counts the keys that have a field or member with an expiry time. The stored counters
// have no such number, so it exists in memory only. The store's own commits adjust it exactly. A
// slot whose contents come from elsewhere (recovery, a primary's log, a slot migration) is marked
// stale, and a background worker recounts it from the slot's expiry index.
type fieldKeys struct {
	s        *Store
	wake     chan struct{}
	counting atomic.Int32 // 1 + the slot that is being recounted, or 0
	stale    [keys.Slots]atomic.Bool

	mu    sync.Mutex
	slots map[uint16]map[uint8]int64 // by slot and physical database
	dbs   [dbtable.MaxPhysical]int64
}

const (
	// recountBatch is how many index entries are read under one acquisition of the slot's lock.
	recountBatch = 1024
	// After recountBurst of work the worker takes at most 1/recountShare of a core.
	recountBurst = time.Second
	recountShare = 50
	// recountDelay lets a stream of replicated changes to one slot share a recount.
	recountDelay = 50 * time.Millisecond
)

// KeysWithExpiringFields returns the number of keys in a physical database that have a field or
// member with an expiry time, including the transaction's own writes. After a restart, on a replica
// and after a slot migration the number lags until the affected slots have been recounted.
func (t *Txn) KeysWithExpiringFields(db uint8) (n int64) {
	if f := &t.s.fieldKeys; !t.set.Flushed() {
		f.mu.Lock()
		n = f.dbs[db]
		f.mu.Unlock()
	}
	for i := range t.touched.Slots() {
		for _, d := range t.touched.Slots()[i].Deltas {
			if d.DB == db {
				n += int64(d.FieldKeys)
			}
		}
	}
	return max(n, 0)
}

func (f *fieldKeys) add(slot uint16, db uint8, n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.slots[slot] == nil {
		f.slots[slot] = map[uint8]int64{}
	}
	f.slots[slot][db] += n
	f.dbs[db] += n
}

// set replaces the counts of a slot; nil clears them. The caller holds the slot's lock.
func (f *fieldKeys) set(slot uint16, counts map[uint8]int64) {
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

// forget clears a slot whose keys have all been removed.
func (f *fieldKeys) forget(slot uint16) {
	f.set(slot, nil)
	f.disturb(slot)
}

func (f *fieldKeys) forgetAll() {
	f.mu.Lock()
	clear(f.slots)
	f.dbs = [dbtable.MaxPhysical]int64{}
	f.mu.Unlock()
	if n := f.counting.Load(); n != 0 {
		f.markStale(uint16(n - 1))
	}
}

func (f *fieldKeys) markStale(slot uint16) {
	if f.stale[slot].Swap(true) {
		return
	}
	wake.Notify(f.wake)
}

// disturb has a slot recounted again if its index changes between two batches of a recount. The
// caller holds the slot's write lock.
func (f *fieldKeys) disturb(slot uint16) {
	if f.counting.Load() == int32(slot)+1 {
		f.markStale(slot)
	}
}

// run recounts stale slots. It has no timer, so an idle store pays nothing.
func (f *fieldKeys) run() {
	s := f.s
	t, p := s.NewTxn(), s.idle.Poller(0)
	t.background = true
	var debt time.Duration // idle time owed for the work done so far
	for last := time.Now(); ; {
		select {
		case <-f.wake:
		case <-s.stop:
			return
		}
		pause := recountDelay
		for slot := range uint16(keys.Slots) {
			if !f.stale[slot].Load() {
				continue
			}
			if pause > 0 && !p.Sleep(pause, nil) || s.stopping() {
				return
			}
			start := time.Now()
			f.recount(t, slot)
			debt = max(debt-start.Sub(last), 0) + time.Since(start)*(recountShare-1)
			last = time.Now()
			pause = debt - recountBurst*recountShare
		}
	}
}

// recount counts the entries for fields in a slot's expiry index. If the index cannot be read, the
// slot keeps its old count; the expirer reports the error.
func (f *fieldKeys) recount(t *Txn, slot uint16) {
	f.counting.Store(int32(slot) + 1)
	defer f.counting.Store(0)
	f.stale[slot].Store(false)
	counts := map[uint8]int64{}
	for from := keys.AppendKind(nil, slot, keys.KindExpiry); from != nil && !f.s.stopping(); {
		t.Lock([]uint16{slot}, false)
		if f.s.slots[slot].importing != nil { // it is marked stale again when the import ends
			t.Discard()
			return
		}
		var err error
		if from, err = countFieldEntries(t, slot, from, counts); err == nil && from == nil {
			f.set(slot, counts)
		}
		t.Discard()
		if err != nil {
			return
		}
	}
}

// countFieldEntries adds one batch of index entries to counts. It returns the key at which the next
// batch starts, or nil at the end of the index.
func countFieldEntries(t *Txn, slot uint16, from []byte, counts map[uint8]int64) (next []byte, err error) {
	var w expiryIter
	if err := w.open(t, slot, from); err != nil {
		return nil, err
	}
	for n, ok := 0, w.First(); ok; n, ok = n+1, w.Next() {
		p, valid := w.entry()
		if n == recountBatch {
			next = slices.Clone(w.key)
			break
		}
		if valid && p.Expiry == keys.ExpireField {
			counts[p.DB]++
		}
	}
	return next, w.close()
}
