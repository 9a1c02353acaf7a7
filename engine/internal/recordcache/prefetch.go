package recordcache

import (
	"unsafe"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
)

// PrefetchTrees loads the trees of those records that have any into the CPU cache. It takes at most
// btree.MaxLocated hashes.
func (c *Cache) PrefetchTrees(hashes []uint64) {
	var ids [btree.MaxLocated]subtree.ValueID
	n := 0
	for _, hash := range hashes {
		if v, ok := c.idOf(hash); ok {
			ids[n] = v
			n++
		}
	}
	c.trees.Prefetch(ids[:n])
}

// PrefetchSlot loads into the CPU cache the state of a slot that a write updates.
func (c *Cache) PrefetchSlot(slot uint16) { btree.Prefetch(&c.slots[slot], 2) }

// shardView holds the arrays of a shard for Prefetch, which takes no lock.
type shardView struct {
	index []uint64
	pages []page
}

// updateView must be called after the index or the list of pages is reallocated.
func (sh *shard) updateView() { sh.view.Store(&shardView{sh.index, sh.pages[:cap(sh.pages)]}) }

// Prefetch loads the records with these hashes into the CPU cache. It loads first the index cells
// and then the entries, so that the cache misses of each step overlap.
func (c *Cache) Prefetch(hashes []uint64) {
	for _, hash := range hashes {
		index := c.shard(hash).view.Load().index
		btree.Prefetch(&index[int(uint32(hash))&(len(index)-1)], 1)
	}
	for _, hash := range hashes {
		c.shard(hash).view.Load().prefetchEntry(uint32(hash))
	}
}

// prefetchEntry races with writers, because a lock would move a cache line between cores for every
// key. It uses what it reads only to compute an address that is never dereferenced.
//
//go:norace
func (v *shardView) prefetchEntry(tag uint32) {
	const maxProbes, lines = 8, 3
	for i := range maxProbes {
		cell := v.index[(int(tag)+i)&(len(v.index)-1)]
		if cell == 0 {
			return
		}
		if n := int(uint32(cell) >> offsetBits); uint32(cell>>32) == tag && n < len(v.pages) {
			page := uintptr(unsafe.Pointer(unsafe.SliceData(v.pages[n].buf)))
			btree.PrefetchAddress(page+uintptr(offsetOf(uint32(cell))), lines)
			return
		}
	}
}

// findByTag returns the first entry whose tag matches the hash, without reading the entry.
func (sh *shard) findByTag(hash uint64) entry {
	mask, tag := len(sh.index)-1, uint32(hash)
	pos := int(tag) & mask
	for v := sh.index[pos]; v != 0; v = sh.index[pos] {
		if uint32(v>>32) == tag {
			return sh.at(uint32(v))
		}
		pos = (pos + 1) & mask
	}
	return nil
}

// idOf returns the id in the record that most likely has this hash. ok is false if there is none.
func (c *Cache) idOf(hash uint64) (v subtree.ValueID, ok bool) {
	sh := c.shard(hash)
	if !sh.mu.TryLock() {
		return v, false
	}
	defer sh.mu.Unlock()
	e := sh.findByTag(hash)
	if e == nil || !e.present() || e.kind() != keys.KindMeta {
		return v, false
	}
	var h keys.Header
	if _, err := h.Decode(e.value()); err != nil {
		return v, false
	}
	return subtree.ValueID{Slot: e.slot(), ID: h.ID}, h.ID != 0
}
