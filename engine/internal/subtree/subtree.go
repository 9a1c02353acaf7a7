// Package subtree holds the sub-keys of large values, and the expiry indexes, in memory.
//
// Sub-keys (the elements of a collection, the chunks of a string) are written to the log and to
// in-memory trees, which the drainer later writes to Pebble. Repeated writes of a sub-key cost
// Pebble one write, and a sub-key that is created and deleted between two drains costs none. Each
// layer shadows those below it:
//
//	live                        written since the last drain started
//	tombstones, deleted         deleted since the last drain started
//	oldLive                     being drained
//	oldTombstones, oldDeleted   being drained
//	Pebble
//
// Most collections are small enough to be resident: live then holds all sub-keys, whether or not
// they were read, and reads never touch Pebble or its tombstones. A collection is resident from its
// creation, or once iterating over it in Pebble has cost as much as loading it, and remains so
// until it is evicted. Readers of a resident collection do not need its deletions, so these are
// only appended to a list for the drainer (deleted), which saves a second tree search.
//
// Each entry of a live tree is marked with the drain round in which it was written, and with
// whether that write created it. An entry that is created and deleted in the current round needs no
// tombstone.
//
// Modifying the trees requires the slot's write lock, the publish lock and the trees' own mutex,
// which the drainer also takes. A reader that holds the slot's lock may therefore keep using the
// layers that it has obtained. Edit, CommitPrefetcher and their callees may share the publish lock
// with commits to other slots. Everything else that needs it holds it exclusively.
//
// Set holds the trees of all ids, Iter merges the layers (iter.go), and Drain encodes them for
// Pebble (drain.go). Package recordcache assigns the rounds and lists the modified trees.
package subtree

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/keys"
)

// Set holds the trees of all ids.
type Set struct {
	shards    [treeShards]treeShard
	limit     int64
	iterCosts iterCosts

	// The publish lock guards these fields, except that bytes may be read without it.
	bytes atomic.Int64
	lru   treeLRU
	addMu sync.Mutex // orders additions to lru under the shared publish lock
	// indexed records, for each slot whose expiry index has no trees, whether Pebble may have index
	// entries.
	indexed [keys.Slots]bool
	// indexes holds the trees of the expiry indexes, which every write of an expiring key looks up.
	indexes [keys.Slots]atomic.Pointer[Trees]
}

// treeShard holds the trees of a subset of the slots.
type treeShard struct {
	mu  sync.RWMutex
	ids map[ValueID]*Trees
}

const (
	treeShards = 64

	// idTreesBytes is the approximate size of an empty Trees.
	idTreesBytes = 320
)

// SetLimit sets the memory budget in bytes. The trees exceed it while they wait for the drainer.
// The publish lock must be held.
func (t *Set) SetLimit(bytes int64) { t.limit = bytes }

// Limit returns the memory budget in bytes.
func (t *Set) Limit() int64 { return t.limit }

// Bytes returns the memory used by all trees.
func (t *Set) Bytes() int64 { return t.bytes.Load() }

// OverBudget reports whether the trees use more memory than their budget.
func (t *Set) OverBudget() bool { return t.bytes.Load() > t.limit }

// Len returns the number of ids that have trees. The publish lock must be held.
func (t *Set) Len() int { return t.lru.n }

// Has reports whether an id has trees.
func (t *Set) Has(v ValueID) bool { return t.of(v) != nil }

// MarkIndexed records that Pebble may have entries of a slot's expiry index, so that new trees of
// the index are not resident.
func (t *Set) MarkIndexed(slot uint16) { t.indexed[slot] = true }

func (t *Set) shard(slot uint16) *treeShard { return &t.shards[slot%treeShards] }

// of returns the trees of an id, or nil if it has none.
func (t *Set) of(v ValueID) *Trees {
	if v.isExpiryIndex() {
		return t.indexes[v.Slot].Load()
	}
	sh := t.shard(v.Slot)
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	return sh.ids[v]
}

// live returns the tree that receives an id's writes, or nil. The publish lock must be held.
func (t *Set) live(v ValueID) *btree.Tree {
	if x := t.of(v); x != nil {
		return x.live
	}
	return nil
}

// Layers returns the in-memory layers of an id. The slot's lock must be held.
func (t *Set) Layers(v ValueID) Layers {
	x := t.of(v)
	if x == nil {
		return Layers{}
	}
	if !x.used.Load() {
		x.used.Store(true)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.Layers
}

// Peek looks up a sub-key. It does not require the slot's lock.
func (t *Set) Peek(a *arena.Arena, v ValueID, sub []byte) (value []byte, known bool) {
	x := t.of(v)
	if x == nil {
		return nil, false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if value, known = x.Get(btree.Hint{}, sub); value != nil {
		value = a.Copy(value)
	}
	return value, known
}

// Resident reports whether all sub-keys of an id are in memory.
func (t *Set) Resident(v ValueID) bool {
	x := t.of(v)
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.Layers.resident
}

// Keys returns the stored keys of an id's in-memory sub-keys, stopping once there are more than
// limit. The slot's lock must be held.
func (t *Set) Keys(v ValueID, limit int) (dst [][]byte) {
	l := t.Layers(v)
	for _, tree := range [...]*btree.Tree{l.live, l.oldLive} {
		c := tree.Cursor()
		for ok := c.First(); ok && len(dst) <= limit; ok = c.Next() {
			dst = append(dst, keys.AppendSub(nil, v.Slot, v.ID, c.Key()))
		}
	}
	return dst
}

// Sample calls fn with the stored keys of up to n of an id's most recently written sub-keys, in
// order from the sub-key from. It reports whether the id is resident, and needs no slot lock.
func (t *Set) Sample(v ValueID, from []byte, n int, fn func(key []byte)) (resident bool) {
	x := t.of(v)
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	var key []byte
	c := x.live.Cursor()
	for ok := c.SeekGE(from); ok && n > 0; n, ok = n-1, c.Next() {
		key = x.AppendKey(key[:0], c.Key())
		fn(key)
	}
	return x.Layers.resident
}

// Edit locks the trees of an id for writing, until EndEdit. It creates them if necessary. isNew
// specifies that the id has no sub-keys yet; it is ignored for an expiry index. The slot's write
// lock and the publish lock must be held.
func (t *Set) Edit(v ValueID, isNew bool) *Trees {
	x := t.of(v)
	if x == nil {
		if v.isExpiryIndex() {
			isNew = !t.indexed[v.Slot]
		}
		x = t.add(v, isNew)
	}
	x.mu.Lock()
	return x
}

// EndEdit accounts for the memory of edited trees, and unlocks them.
func (t *Set) EndEdit(x *Trees) {
	if grown := x.resize(); grown != 0 {
		t.bytes.Add(grown)
	}
	x.mu.Unlock()
}

// add creates the trees of an id. The publish lock must be held.
func (t *Set) add(v ValueID, resident bool) *Trees {
	x := &Trees{ValueID: v, resident: resident, live: &btree.Tree{}, copied: !resident, bytes: idTreesBytes}
	x.used.Store(true)
	t.addMu.Lock()
	t.lru.add(x)
	t.addMu.Unlock()
	t.bytes.Add(x.bytes)
	if v.isExpiryIndex() {
		t.indexes[v.Slot].Store(x)
		return x
	}
	sh := t.shard(v.Slot)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.ids == nil {
		sh.ids = map[ValueID]*Trees{}
	}
	sh.ids[v] = x
	return x
}

// drop removes the trees of an id, whose contents must be saved or obsolete. The publish lock must
// be held.
func (t *Set) drop(x *Trees) {
	t.lru.remove(x)
	t.bytes.Add(-x.bytes)
	if x.isExpiryIndex() {
		t.indexed[x.Slot] = !x.dropped && (!x.Layers.resident || x.live.Len() > 0)
		t.indexes[x.Slot].Store(nil)
		return
	}
	sh := t.shard(x.Slot)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	delete(sh.ids, x.ValueID)
}

// Clear removes all trees, even if they are unsaved, because the store is empty. The publish lock
// must be held.
func (t *Set) Clear() {
	t.dropWhere(func(uint16) bool { return true })
	clear(t.indexed[:])
}

// DropSlots is like Clear, for some slots in ascending order.
func (t *Set) DropSlots(slots []uint16) {
	for _, slot := range slots {
		t.indexed[slot] = false
	}
	t.dropWhere(func(slot uint16) bool {
		_, found := slices.BinarySearch(slots, slot)
		return found
	})
}

// dropWhere removes the trees of the slots that shouldDrop selects, even if they are unsaved.
// The publish lock must be held.
func (t *Set) dropWhere(shouldDrop func(slot uint16) bool) {
	for x := t.lru.front; x != nil; {
		next := x.next
		if shouldDrop(x.Slot) {
			x.dropped = true
			t.drop(x)
		}
		x = next
	}
}

// Trim examines up to n ids, and evicts clean ones until the trees are within their budget. Ids
// that were accessed since the last pass get a second chance. clean reports whether all writes to
// the trees are in Pebble. The publish lock must be held.
func (t *Set) Trim(n int, clean func(*Trees) bool) {
	for ; n > 0 && t.lru.n > 0 && t.OverBudget(); n-- {
		x := t.lru.back
		if x.used.Swap(false) || !clean(x) {
			t.lru.remove(x)
			t.lru.add(x)
			continue
		}
		t.drop(x)
	}
}

// treeLRU lists the trees, with the next eviction candidate at the back. Guarded by the publish
// lock.
type treeLRU struct {
	front, back *Trees
	n           int
}

// add inserts x at the front.
func (o *treeLRU) add(x *Trees) {
	x.prev, x.next = nil, o.front
	if o.front == nil {
		o.back = x
	} else {
		o.front.prev = x
	}
	o.front = x
	o.n++
}

func (o *treeLRU) remove(x *Trees) {
	if x.prev == nil {
		o.front = x.next
	} else {
		x.prev.next = x.next
	}
	if x.next == nil {
		o.back = x.prev
	} else {
		x.next.prev = x.prev
	}
	x.prev, x.next = nil, nil
	o.n--
}

// Freeze returns a snapshot of an id's in-memory layers that later writes do not affect, and
// switches w over to it. The slot's lock must be held.
func (t *Set) Freeze(v ValueID, w *Iter) Layers {
	x := t.of(v)
	if x == nil {
		return Layers{}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	l := x.Layers
	for _, tree := range [...]**btree.Tree{&l.live, &l.tombstones} { // the other trees are immutable
		if *tree == nil {
			continue
		}
		clone := (*tree).Clone()
		for i := range w.sources[:w.n] {
			if s := &w.sources[i]; s.isTree {
				s.tree.Retarget(*tree, clone)
			}
		}
		*tree = clone
	}
	return l
}
