// Package recordcache is the write-back cache in front of Pebble.
//
// It holds recently read meta records and all unsaved ones, indexed by stored key. The log makes
// writes durable, and the drainer later writes them to Pebble in large sorted batches (drain.go),
// so repeated writes of a record reach Pebble only once.
//
// A record is filled or modified under its slot's lock, so the cache is never stale. The store's
// publish lock guards the lists of unsaved records. Commits (writer.go) and scans share it, and
// lock the lists of their own slots. Unless a method states otherwise, holding or taking the
// publish lock means doing so exclusively.
//
// Records are stored in pointer-free pages, which the garbage collector need not scan. evict.go
// implements eviction. Unsaved records are never evicted: admission control keeps their share
// small, and the cache exceeds its limit if necessary. Slots with high key churn get an ordered
// index for scans (order.go).
//
// The sub-key trees (package subtree) share the cache's memory and its drain rounds (trees.go). The
// cache also holds clean copies of recently read sub-keys of large collections.
package recordcache

import (
	"encoding/binary"
	"math/bits"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
)

// Cache holds a store's recently read and unsaved records, and its sub-key trees.
type Cache struct {
	slots      [keys.Slots]slotRecords // first, so that they are aligned to cache lines
	shards     []shard
	shardShift uint
	// dropped is set before any slot gets a floor. Until then, lookups avoid the CPU cache miss of
	// reading the slot's floor.
	dropped   atomic.Bool
	size      int64
	limit     atomic.Int64 // size, less the part that is lent
	quota     atomic.Int64 // per shard; the trees also count against limit
	trees     subtree.Set
	publishMu *sync.RWMutex
	anyHot    atomic.Bool   // see HasHot
	saves     atomic.Uint64 // see SaveCount

	orderedMu sync.Mutex // guards ordered and changes of slotRecords.order
	ordered   []uint16   // slots with an orderedIndex, newest last

	unsaved atomic.Int64 // see UnsavedBytes
}

// slotRecords tracks the unsaved records of a slot. Writes are grouped into rounds: a drain closes
// the current round and takes the writes up to it. The first cache line has what Put needs.
type slotRecords struct {
	// mu guards the fields that are not atomic, while the publish lock is shared.
	mu        sync.Mutex
	round     uint32        // current round
	savedUpTo atomic.Uint32 // writes of this and earlier rounds are in Pebble
	// population holds two counts: the slot's cached records that exist (low 32 bits), and those
	// ever evicted (high 32 bits). If two reads return the same value, no record was added or
	// removed in between. It changes under a shard's mutex.
	population atomic.Uint64
	order      atomic.Pointer[orderedIndex] // nil until scans have wasted enough steps to justify it
	next       []uint64                     // hashes of the keys written in the current round
	size       int64                        // size of the writes in next

	// Entries from rounds before floor are stale, because the slot has been dropped since. floor
	// never exceeds savedUpTo.
	floor         atomic.Uint32
	countersDirty bool // the counters have changed
	countersTaken bool // the counters are part of the running drain
	hot           bool // it has enough unsaved writes to slow down a scan
	// The equivalent for sub-keys: the trees of the modified ids, and the size of the writes.
	subSize, subTakenSize int64
	subs, subsTaken       []*subtree.Trees
	taken                 []uint64 // hashes of the keys in the running drain
	takenSize             int64    // size of the writes in taken
	wastedSteps           int      // steps wasted by scans since the ordered index was last filled
	_                     [16]byte // fills the cache line
}

// lockSlot locks the lists of a slot, without blocking commits to other slots.
func (c *Cache) lockSlot(slot uint16) *slotRecords {
	c.publishMu.RLock()
	sr := &c.slots[slot]
	sr.mu.Lock()
	return sr
}

func (c *Cache) unlockSlot(sr *slotRecords) {
	sr.mu.Unlock()
	c.publishMu.RUnlock()
}

// evictedOne is added to a slot's population when a record is evicted. It increments the high half
// and decrements the low half.
const evictedOne = 1<<32 - 1

// HasUnsaved reports whether a slot has records or sub-keys that are not in Pebble. The publish
// lock must be held.
func (c *Cache) HasUnsaved(slot uint16) bool {
	sr := &c.slots[slot]
	return len(sr.next) > 0 || len(sr.taken) > 0 || len(sr.subs) > 0 || len(sr.subsTaken) > 0
}

const (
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
	// The fields in the first cache line rarely change, so all cores can keep a copy of it.
	// index is an open-addressing hash table. Each cell is tag(32) location(32), or 0 if it is
	// free.
	index   []uint64
	pages   []page // indexed by page number; 0 means no page
	dropped *atomic.Bool
	view    atomic.Pointer[shardView]

	mu           sync.Mutex
	hits, misses uint64
	used         int
	queues       [pageQueues]pageQueue
	free         []uint32 // unused page numbers
	ghosts       []uint16 // tags of the records that were recently evicted from probation
	bytes        int64    // size of the pages and the index
	quota        *atomic.Int64
	page         int // page size in bytes
	slots        *[keys.Slots]slotRecords
	_            [24]byte // fills the cache line
}

type page struct {
	buf  []byte
	used int
}

// New returns a cache of limit bytes, or MinBytes if that is more. publishMu is the store's
// publish lock.
func New(limit int64, publishMu *sync.RWMutex) *Cache {
	c := &Cache{size: max(limit, MinBytes), publishMu: publishMu}
	n := shardBits(c.size, runtime.GOMAXPROCS(0))
	c.shards, c.shardShift = make([]shard, 1<<n), uint(64-n)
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

// shardBits returns the base-2 logarithm of the number of shards. There are enough that cores
// rarely collide, that growing an index is brief, and that page numbers cannot overflow.
func shardBits(size int64, cores int) int {
	const minShards, perCore, minShardBytes, maxShardBytes = 64, 16, 8 << 20, 256 << 20
	n := max(minShards, min(int64(perCore*cores), size/minShardBytes), size/maxShardBytes)
	return bits.Len64(uint64(n - 1))
}

// Limit returns the cache's current size in bytes.
func (c *Cache) Limit() int64 { return c.limit.Load() }

func (c *Cache) setLimit(limit int64) {
	c.limit.Store(limit)
	c.trees.SetLimit(limit / treeShare)
	c.updateQuota()
}

// Lend makes the cache smaller than its original size by up to bytes, and returns by how much. It
// takes the publish lock.
func (c *Cache) Lend(bytes int64) int64 {
	limit := max(c.size-bytes, MinBytes)
	c.publishMu.Lock()
	c.setLimit(limit)
	c.publishMu.Unlock()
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

func (c *Cache) shard(hash uint64) *shard { return &c.shards[hash>>(c.shardShift&63)] }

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

// NoteBypassed records that records of a slot were written directly to Pebble, where open iterators
// may not see them. The publish lock must be held.
func (c *Cache) NoteBypassed(slot uint16) {
	c.dropOrderedIndexes(slot)
	c.saves.Add(1)
}

// Reset discards all records, including unsaved ones, for FLUSHALL. The world lock and the publish
// lock must be held, and no drain batch may be in progress.
func (c *Cache) Reset() {
	c.saves.Add(1) // see SavedRound
	for i := range c.shards {
		sh := &c.shards[i]
		sh.mu.Lock()
		sh.clear()
		sh.mu.Unlock()
	}
	for i := range c.slots {
		sr := &c.slots[i]
		sr.clearPopulation()
		sr.next, sr.taken, sr.size, sr.takenSize, sr.hot = sr.next[:0], sr.taken[:0], 0, 0, false
		sr.subs, sr.subsTaken, sr.subSize, sr.subTakenSize = nil, nil, 0, 0
		sr.savedUpTo.Store(sr.round)
		sr.round++
		// The counters must still be written, so that ids are not reused.
		sr.countersDirty, sr.countersTaken = sr.countersDirty || sr.countersTaken, false
	}
	c.dropAllOrderedIndexes()
	c.trees.Clear()
	c.updateQuota()
	c.unsaved.Store(0)
	c.saves.Add(1)
}

// ResetSlots discards all records of the slots, including unsaved records and counter changes. The
// slots' write locks and the publish lock must be held, and no drain batch may be in progress.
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
