package recordcache

import (
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
)

// treeShare limits the trees to 1/treeShare of the cache's size.
const treeShare = 2

// Trees returns the sub-key trees, which share the cache's memory and its drain rounds. Write to
// them only through a Writer.
func (c *Cache) Trees() *subtree.Set { return &c.trees }

// updateQuota divides the memory that the trees and ordered indexes do not use among the record
// cache's shards. The publish lock must be held.
func (c *Cache) updateQuota() {
	const minShare = 4 // the shards always get at least 1/minShare of the limit
	limit := c.Limit()
	c.quota.Store(max(limit-c.trees.Bytes()-c.orderBytes(), limit/minShare) / int64(len(c.shards)))
}

// YieldToTrees evicts records from the shards if the trees have grown large. A shard otherwise
// shrinks to its quota only when records are added to it, and writes to collections add none.
func (c *Cache) YieldToTrees() {
	const slack = 8
	large := c.trees.Bytes() > c.Limit()/slack
	for i := 0; large && i < len(c.shards); i++ {
		sh := &c.shards[i]
		sh.mu.Lock()
		over := sh.bytes > c.quota.Load()+c.quota.Load()/slack
		sh.mu.Unlock()
		if over {
			sh.shrink()
		}
	}
}

// TrimTrees evicts trees until they are within their budget, if possible. It releases the publish
// lock between steps.
func (c *Cache) TrimTrees() {
	const step = 1024
	for left, started := 0, false; left > 0 || !started; left -= step {
		c.publishMu.Lock()
		if !started {
			left, started = 2*c.trees.Len(), true
		}
		c.trees.Trim(min(step, left), c.clean)
		if !c.trees.OverBudget() {
			left = 0
		}
		c.updateQuota()
		c.publishMu.Unlock()
	}
}

// clean reports whether an id's trees have no unsaved writes. The publish lock must be held.
func (c *Cache) clean(x *subtree.Trees) bool {
	return x.LastRound() <= c.slots[x.Slot].savedUpTo.Load()
}

// residentExcess returns the number of bytes by which the slots' dirty resident ids alone exceed
// the trees' budget. An id that is written continuously is never clean when TrimTrees runs, so only
// takeSubs can evict it. The publish lock must be held.
func (c *Cache) residentExcess(slots []uint16) int64 {
	excess := -c.trees.Limit()
	for _, slot := range slots {
		for _, x := range c.slots[slot].subs {
			excess += x.ResidentBytes()
		}
	}
	return excess
}

// takeSubs passes a slot's unsaved sub-keys to the drainer, and returns the remainder of
// residentExcess. The publish lock must be held.
func (c *Cache) takeSubs(sr *slotRecords, excess int64) int64 {
	sr.subs, sr.subsTaken = sr.subsTaken[:0], sr.subs
	sr.subSize, sr.subTakenSize = 0, sr.subSize
	for _, x := range sr.subsTaken {
		excess = c.trees.Take(x, sr.savedUpTo.Load(), sr.round, excess)
	}
	return excess
}

// subsSaved records that the taken sub-keys are in Pebble. The publish lock must be held.
func (c *Cache) subsSaved(sr *slotRecords) {
	for _, x := range sr.subsTaken {
		c.trees.Saved(x, c.clean(x))
	}
	clear(sr.subsTaken)
	sr.subsTaken = sr.subsTaken[:0]
	if cap(sr.subsTaken) > maxRetainedListCap {
		sr.subsTaken = nil
	}
}

// unsavedSubs returns the unsaved writes to a slot's sub-keys, in key order. The slot's lock must
// be held.
func (c *Cache) unsavedSubs(a *arena.Arena, slot uint16) (ops []writeset.Op) {
	sr := c.lockSlot(slot)
	ids, savedUpTo := slices.Concat(sr.subsTaken, sr.subs), sr.savedUpTo.Load()
	c.unlockSlot(sr)
	slices.SortFunc(ids, func(a, b *subtree.Trees) int { return cmp.Compare(a.ID, b.ID) })
	for _, x := range slices.Compact(ids) {
		ops = x.AppendUnsaved(ops, a, savedUpTo)
	}
	return ops
}

// NoteGaps records the gaps that an iteration has found. The slot's lock must have been held since
// the iteration started. It takes the publish lock.
func (c *Cache) NoteGaps(it *subtree.Iter) {
	c.publishMu.Lock()
	defer c.publishMu.Unlock()
	c.trees.AddGaps(it, c.clean)
}

// MakeResident installs a tree with all sub-keys of an id. The slot's lock must be held. It takes
// the publish lock.
func (c *Cache) MakeResident(v subtree.ValueID, tree *btree.Tree) {
	c.publishMu.Lock()
	c.trees.MakeResident(v, tree)
	c.publishMu.Unlock()
	c.TrimTrees() // the next drain may be far off
}
