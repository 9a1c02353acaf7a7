package recordcache

import (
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

// Prefetch loads the records with these hashes into the CPU cache. It works in two steps, so that
// the cache misses of each overlap.
func (c *Cache) Prefetch(hashes []uint64) {
	for _, hash := range hashes {
		c.prefetchIndex(hash)
	}
	for _, hash := range hashes {
		c.prefetchEntry(hash)
	}
}

// prefetchIndex is the first step: it prefetches the index cell.
func (c *Cache) prefetchIndex(hash uint64) {
	sh := c.shard(hash)
	if !sh.mu.TryLock() {
		return
	}
	btree.Prefetch(&sh.index[int(uint32(hash))&(len(sh.index)-1)], 1)
	sh.mu.Unlock()
}

// prefetchEntry is the second step: it prefetches the entry that the index cell points to.
func (c *Cache) prefetchEntry(hash uint64) {
	sh := c.shard(hash)
	if !sh.mu.TryLock() {
		return
	}
	if e := sh.findByTag(hash); e != nil {
		btree.Prefetch(&e[0], 1)
	}
	sh.mu.Unlock()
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
