// Package recordcache is the write-back cache in front of Pebble.
//
// It holds recently read meta records and all unsaved ones, indexed by stored key. The log makes
// writes durable, and the drainer later writes them to Pebble in large sorted batches (drain.go),
// so repeated writes of a record reach Pebble only once.
//
// A record is filled or modified under its slot's lock, so the cache is never stale. Writes also
// hold the store's commit mutex, which guards the lists of unsaved records. The methods that need
// that mutex state whether the caller holds it or they take it.
//
// Records are stored in pointer-free pages, which the garbage collector need not scan. evict.go
// implements eviction. Unsaved records are never evicted: admission control keeps their share
// small, and the cache exceeds its limit if necessary. Slots with high key churn get an ordered
// index for scans (order.go).
//
// The sub-key trees (package subtree) share the cache's memory and its drain rounds (trees.go). The
// cache also holds clean copies of recently read sub-keys of large collections (subkeys.go).
package recordcache

import (
	"encoding/binary"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
)

// Cache holds a store's recently read and unsaved records, and its sub-key trees.
type Cache struct {
	shards  [shardCount]shard
	slots   [keys.Slots]slotRecords
	dirty   []uint16      // slots with unsaved writes in the current round
	hot     []uint16      // dirty slots with enough unsaved writes to slow down a scan
	unsaved atomic.Int64  // see UnsavedBytes
	saves   atomic.Uint64 // see SaveCount
	// dropped is set before any slot gets a floor. Until then, lookups avoid the CPU cache miss of
	// reading the slot's floor.
	dropped  atomic.Bool
	size     int64
	limit    atomic.Int64 // size, less the part that is lent
	quota    atomic.Int64 // per shard; the trees also count against limit
	trees    subtree.Set
	commitMu *sync.Mutex
	ordered  []uint16 // slots with an orderedIndex, newest last; guarded by the commit mutex
}

// slotRecords tracks the unsaved records of a slot. Writes are grouped into rounds: a drain closes
// the current round and takes the writes up to it.
type slotRecords struct {
	round     uint32        // current round; guarded by the commit mutex
	savedUpTo atomic.Uint32 // writes of this and earlier rounds are in Pebble
	// Entries from rounds before floor are stale, because the slot has been dropped since. floor
	// never exceeds savedUpTo.
	floor         atomic.Uint32
	countersDirty bool     // the counters have changed; the commit mutex guards this and the following
	countersTaken bool     // the counters are part of the running drain
	hot           bool     // listed in hot
	next          []uint64 // hashes of the keys written in the current round
	taken         []uint64 // hashes of the keys in the running drain
	size          int64    // size of the writes in next
	takenSize     int64    // size of the writes in taken
	// The equivalent for sub-keys: the trees of the modified ids, and the size of the writes.
	subs, subsTaken       []*subtree.Trees
	subSize, subTakenSize int64
	// See order.go. Both are guarded by the commit mutex.
	order       *orderedIndex // nil until scans have wasted enough steps to justify it
	wastedSteps int           // steps wasted by scans since the ordered index was last filled
	// population holds two counts: the slot's cached records that exist (low 32 bits), and those
	// ever evicted (high 32 bits). If two reads return the same value, no record was added or
	// removed in between. It changes under a shard's mutex.
	population atomic.Uint64
}

// evictedOne is added to a slot's population when a record is evicted. It increments the high half
// and decrements the low half.
const evictedOne = 1<<32 - 1

// HasUnsaved reports whether a slot has records or sub-keys that are not in Pebble. The commit
// mutex must be held.
func (c *Cache) HasUnsaved(slot uint16) bool {
	sr := &c.slots[slot]
	return len(sr.next) > 0 || len(sr.taken) > 0 || len(sr.subs) > 0 || len(sr.subsTaken) > 0
}

const (
	shardCount = 64
	// MinBytes is the smallest size of a cache, in bytes. It gives each shard a few pages.
	MinBytes      = 1 << 20
	minRecordPage = 4 << 10
	maxRecordPage = 64 << 10
	// hotSlotRecords limits the number of a slot's unsaved records that a scan has to sort, and
	// hotSlotBytes the bytes that it has to copy.
	hotSlotRecords = 16 << 10
	hotSlotBytes   = 8 << 20
	// maxRetainedListCap is the maximum capacity that a slot's lists of unsaved writes retain after
	// a drain.
	maxRetainedListCap = 4096
)

// shard is the part of the cache for the keys whose hashes share their top bits.
type shard struct {
	mu sync.Mutex
	// index is an open-addressing hash table. Each cell is tag(32) location(32), or 0 if it is
	// free.
	index   []uint64
	used    int
	pages   []page   // indexed by page number; 0 means no page
	free    []uint32 // unused page numbers
	queues  [pageQueues]pageQueue
	ghosts  []uint16 // tags of the records that were recently evicted from probation
	bytes   int64    // size of the pages and the index
	quota   *atomic.Int64
	page    int // page size in bytes
	slots   *[keys.Slots]slotRecords
	dropped *atomic.Bool

	hits, misses uint64
}

type page struct {
	buf  []byte
	used int
}

// New returns a cache of limit bytes, or MinBytes if that is more. commitMu is the mutex that
// orders the store's commits.
func New(limit int64, commitMu *sync.Mutex) *Cache {
	c := &Cache{size: max(limit, MinBytes), commitMu: commitMu}
	c.setLimit(c.size)
	for i := range c.shards {
		sh := &c.shards[i]
		sh.slots, sh.dropped, sh.quota = &c.slots, &c.dropped, &c.quota
		sh.page = min(maxRecordPage, max(minRecordPage, 1<<bits.Len(uint(c.quota.Load()/8-1))))
		sh.clear()
	}
	for i := range c.slots {
		c.slots[i].round = 1
	}
	return c
}

// Limit returns the cache's current size in bytes.
func (c *Cache) Limit() int64 { return c.limit.Load() }

func (c *Cache) setLimit(limit int64) {
	c.limit.Store(limit)
	c.trees.SetLimit(limit / treeShare)
	c.updateQuota()
}

// Lend makes the cache smaller than its original size by up to bytes, and returns by how much. It
// takes the commit mutex.
func (c *Cache) Lend(bytes int64) int64 {
	limit := max(c.size-bytes, MinBytes)
	c.commitMu.Lock()
	c.setLimit(limit)
	c.commitMu.Unlock()
	c.TrimTrees()
	for i := range c.shards {
		c.shards[i].shrink()
	}
	return c.size - limit
}

// UnsavedBytes returns the total size of the records and sub-keys that are not in Pebble.
func (c *Cache) UnsavedBytes() int64 { return c.unsaved.Load() }

// SaveCount returns a number that grows whenever records become clean. A Pebble iterator that was
// opened at a lower count may miss records that the cache has evicted since.
func (c *Cache) SaveCount() uint64 { return c.saves.Load() }

// SavedRound returns the last round of a slot whose writes are all in Pebble. SaveCount is
// incremented before the saved round advances, so a reader without locks cannot pair a new round
// with an outdated iterator.
func (c *Cache) SavedRound(slot uint16) uint32 { return c.slots[slot].savedUpTo.Load() }

func (c *Cache) shard(hash uint64) *shard { return &c.shards[hash>>58] }

// Get returns the cached record, which is nil if the key is known to be absent. ok is false on a
// miss.
func (c *Cache) Get(a *arena.Arena, hash uint64, key []byte) (rec []byte, ok bool) {
	sh := c.shard(hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	pos, e := sh.find(hash, key)
	if e == nil || sh.stale(e) {
		sh.misses++
		return nil, false
	}
	sh.hits++
	if !sh.justFilled(pos) {
		e.markUsed()
	}
	if v := e.value(); v != nil {
		return a.Copy(v), true
	}
	return nil, true
}

// Has reports whether Get would find the key. It does not count as a use.
func (c *Cache) Has(hash uint64, key []byte) bool {
	sh := c.shard(hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	_, e := sh.find(hash, key)
	return e != nil && !sh.stale(e)
}

// Fill caches a record read from Pebble, or its absence if rec is nil. The slot's lock must be
// held.
func (c *Cache) Fill(hash uint64, key, rec []byte) { c.FillIf(hash, key, rec, nil) }

// FillIf is like Fill, for a record that was read without the slot's lock. *saved is the value that
// SavedRound returned at the cache miss. If the key has been written since, either the write is
// still in the cache, or it was saved and then evicted, or its slot was dropped. The last two cases
// change SavedRound, so FillIf detects all three and then caches nothing.
func (c *Cache) FillIf(hash uint64, key, rec []byte, saved *uint32) {
	sh := c.shard(hash)
	if size := entrySize(len(key), len(rec)); size > sh.page/2 || size > MaxSubEntry && keys.Kind(key[2]) == keys.KindSub {
		return
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	round := sh.slots[binary.BigEndian.Uint16(key)].savedUpTo.Load()
	if _, e := sh.find(hash, key); (e == nil || sh.stale(e)) && (saved == nil || *saved == round) {
		sh.insert(hash, key, rec, round, sh.admit(hash))
	}
}

// count updates the population after a write. The arguments specify whether the record existed
// before the write and whether it exists now.
func (sr *slotRecords) count(was, is bool) {
	switch {
	case is && !was:
		sr.population.Add(1)
	case was && !is:
		sr.population.Add(^uint64(0))
	}
}

// clearPopulation records that the cache no longer holds any record of the slot.
func (sr *slotRecords) clearPopulation() {
	sr.population.Store((sr.population.Load()>>32 + 1) << 32)
}

// hasAllRecords reports whether all n records of a slot are cached, and returns the slot's
// population. The slot's lock must be held.
func (c *Cache) hasAllRecords(slot uint16, n int64) (population uint64, all bool) {
	population = c.slots[slot].population.Load()
	return population, int64(uint32(population)) == n
}

// Absent reports whether a record is certain not to exist: the cache holds all n records of the
// slot, and this is not one of them. A false result is inconclusive. The slot's lock must be held.
func (c *Cache) Absent(slot uint16, n int64, hash uint64, key []byte) bool {
	population, all := c.hasAllRecords(slot, n)
	return all && !c.Has(hash, key) && c.slots[slot].population.Load() == population
}

// Put writes a record, or deletes it if rec is nil. The slot's write lock and the commit mutex must
// be held.
func (c *Cache) Put(slot uint16, hash uint64, key, rec []byte) {
	sr := &c.slots[slot]
	size := int64(entrySize(len(key), len(rec)))
	sh := c.shard(hash)
	sh.mu.Lock()
	pos, e := sh.find(hash, key)
	listed := e != nil && e.round() == sr.round
	if e != nil && reusable(e, int(size)) && !sh.justFilled(pos) {
		size = int64(e.size()) // the whole entry is pinned until the record is saved
		sr.count(e.present() && !sh.stale(e), rec != nil)
		e.setValue(rec)
		e.setRound(sr.round)
		e.markUsed()
	} else {
		if listed { // its old size is already counted
			sr.size += size - int64(e.size())
			c.unsaved.Add(size - int64(e.size()))
		}
		queue := writtenQueue
		if e != nil && e.wasUsed() {
			queue = mainQueue
		}
		sh.insert(hash, key, rec, sr.round, queue)
	}
	sh.mu.Unlock()
	if sr.order != nil {
		c.notePut(slot, key, rec)
	}
	if listed {
		return
	}
	c.markDirty(slot, sr)
	sr.next = append(sr.next, hash)
	sr.size += size
	c.unsaved.Add(size)
	if !sr.hot && (len(sr.next) >= hotSlotRecords || sr.size >= hotSlotBytes) {
		sr.hot = true
		c.hot = append(c.hot, slot)
	}
}

// reusable reports whether an entry of the given size should overwrite e. A much smaller one, such
// as a deletion, would keep e's memory from being evicted.
func reusable(e entry, size int) bool {
	const small = 256
	return size <= e.size() && e.size() <= max(2*size, small)
}

// CountersChanged marks the slot's counters as unsaved. The commit mutex must be held.
func (c *Cache) CountersChanged(slot uint16) {
	sr := &c.slots[slot]
	c.markDirty(slot, sr)
	sr.countersDirty = true
}

// NoteBypassed records that records of a slot were written directly to Pebble, where open iterators
// may not see them. The commit mutex must be held.
func (c *Cache) NoteBypassed(slot uint16) {
	c.dropOrderedIndexes(slot)
	c.saves.Add(1)
}

// markDirty adds a slot to the dirty list, if it had no unsaved writes.
func (c *Cache) markDirty(slot uint16, sr *slotRecords) {
	if len(sr.next) == 0 && !sr.countersDirty && len(sr.subs) == 0 {
		c.dirty = append(c.dirty, slot)
	}
}

// Reset discards all records, including unsaved ones, for FLUSHALL. The world lock and the commit
// mutex must be held, and no drain batch may be in progress.
func (c *Cache) Reset() {
	c.saves.Add(1) // see SavedRound
	for i := range c.shards {
		sh := &c.shards[i]
		sh.mu.Lock()
		sh.clear()
		sh.mu.Unlock()
	}
	c.dirty, c.hot, c.ordered = c.dirty[:0], c.hot[:0], c.ordered[:0]
	for i := range c.slots {
		sr := &c.slots[i]
		sr.clearPopulation()
		sr.next, sr.taken, sr.size, sr.takenSize, sr.hot = sr.next[:0], sr.taken[:0], 0, 0, false
		sr.order = nil
		sr.subs, sr.subsTaken, sr.subSize, sr.subTakenSize = nil, nil, 0, 0
		sr.savedUpTo.Store(sr.round)
		sr.round++
		// The counters must still be written, so that ids are not reused.
		if sr.countersDirty, sr.countersTaken = sr.countersDirty || sr.countersTaken, false; sr.countersDirty {
			c.dirty = append(c.dirty, uint16(i))
		}
	}
	c.trees.Clear()
	c.updateQuota()
	c.unsaved.Store(0)
	c.saves.Add(1)
}

// ResetSlots discards all records of the slots, including unsaved records and counter changes. The
// slots' write locks and the commit mutex must be held, and no drain batch may be in progress.
func (c *Cache) ResetSlots(slots []uint16) {
	// Lock all shards, so that no concurrent eviction changes the population of these slots.
	for i := range c.shards {
		c.shards[i].mu.Lock()
		defer c.shards[i].mu.Unlock()
	}
	c.dropped.Store(true)
	c.saves.Add(1) // see SavedRound
	for _, slot := range slots {
		sr := &c.slots[slot]
		sr.clearPopulation()
		c.unsaved.Add(-sr.size - sr.takenSize - sr.subSize - sr.subTakenSize)
		sr.next, sr.taken, sr.size, sr.takenSize = nil, nil, 0, 0
		sr.subs, sr.subsTaken, sr.subSize, sr.subTakenSize = nil, nil, 0, 0
		sr.countersDirty, sr.countersTaken, sr.hot = false, false, false

		sr.savedUpTo.Store(sr.round + 1)
		sr.floor.Store(sr.round + 1)
		sr.round += 2
	}
	c.dirty = without(c.dirty, slots)
	c.hot = without(c.hot, slots)
	c.dropOrderedIndexes(slots...)
	c.trees.DropSlots(slots)
	c.saves.Add(1)
}

// Stats describes the records of a cache, without the trees.
type Stats struct {
	Records, bytes int64
	Hits, Misses   uint64
}

// Stats returns the statistics summed over all shards.
func (c *Cache) Stats() (st Stats) {
	for i := range c.shards {
		sh := &c.shards[i]
		sh.mu.Lock()
		st.Records += int64(sh.used)
		st.bytes += sh.bytes
		st.Hits += sh.hits
		st.Misses += sh.misses
		sh.mu.Unlock()
	}
	return st
}
