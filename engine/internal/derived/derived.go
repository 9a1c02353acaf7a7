// Package derived caches the in-memory structures that package types builds for large collections.
//
// They are computed from stored data only, so they can be evicted at any time. The engine
// invalidates them when they might be stale: when a transaction that changed them is rolled back,
// or when log records arrive from another node. A value is read under its slot's lock and modified
// under the write lock.
package derived

import (
	"container/list"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/keys"
)

// Cache is an LRU cache of values by id. It is safe for concurrent use. The zero value has a limit
// of 0, and so retains nothing.
type Cache struct {
	mu    sync.Mutex
	byID  map[derivedID]*list.Element
	order list.List                // of *derivedValue, most recently used first
	count [keys.Slots]atomic.Int32 // so that invalidating a slot without entries is cheap
	bytes int64
	limit int64
}

type derivedID struct {
	slot uint16
	id   uint64
}

type derivedValue struct {
	derivedID
	value any
	bytes int64
}

// SetLimit sets the cache's size in bytes. It must be called before the cache is used.
func (d *Cache) SetLimit(bytes int64) { d.limit = bytes }

// Get returns the value of an id, or nil if there is none.
func (d *Cache) Get(slot uint16, id uint64) any {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.byID[derivedID{slot, id}]
	if e == nil {
		return nil
	}
	d.order.MoveToFront(e)
	return e.Value.(*derivedValue).value
}

// Set caches a value that occupies the given number of bytes, and evicts values, possibly that one,
// until the cache is within its limit.
func (d *Cache) Set(slot uint16, id uint64, value any, bytes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := derivedID{slot, id}
	d.remove(d.byID[at])
	if d.byID == nil {
		d.byID = map[derivedID]*list.Element{}
	}
	d.byID[at] = d.order.PushFront(&derivedValue{at, value, int64(bytes)})
	d.count[slot].Add(1)
	for d.bytes += int64(bytes); d.bytes > d.limit; {
		d.remove(d.order.Back())
	}
}

func (d *Cache) remove(e *list.Element) {
	if e == nil {
		return
	}
	v := d.order.Remove(e).(*derivedValue)
	delete(d.byID, v.derivedID)
	d.count[v.slot].Add(-1)
	d.bytes -= v.bytes
}

// Has reports whether a slot has entries.
func (d *Cache) Has(slot uint16) bool { return d.count[slot].Load() > 0 }

// Drop invalidates all entries of a slot.
func (d *Cache) Drop(slot uint16) {
	if d.Has(slot) {
		d.dropWhere(func(v *derivedValue) bool { return v.slot == slot })
	}
}

// Clear invalidates all entries.
func (d *Cache) Clear() { d.dropWhere(func(*derivedValue) bool { return true }) }

func (d *Cache) dropWhere(shouldDrop func(*derivedValue) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for e := d.order.Front(); e != nil; {
		next := e.Next()
		if shouldDrop(e.Value.(*derivedValue)) {
			d.remove(e)
		}
		e = next
	}
}
