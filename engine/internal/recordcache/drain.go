package recordcache

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// without removes the elements of slots, which must be sorted, from list.
func without(list, slots []uint16) []uint16 {
	return slices.DeleteFunc(list, func(slot uint16) bool {
		_, found := slices.BinarySearch(slots, slot)
		return found
	})
}

// take starts a new round for the slots, and passes their unsaved writes to the drainer. The commit
// mutex must be held.
func (c *Cache) take(slots []uint16) {
	excess := c.residentExcess(slots)
	for _, slot := range slots {
		sr := &c.slots[slot]
		sr.next, sr.taken = sr.taken[:0], sr.next
		sr.size, sr.takenSize = 0, sr.size
		excess = c.takeSubs(sr, excess)
		sr.countersDirty, sr.countersTaken, sr.hot = false, sr.countersDirty, false
		sr.round++
	}
}

// TakeAll starts a new round for all dirty slots, passes their unsaved writes to the drainer, and
// returns the slots in ascending order. The commit mutex must be held.
func (c *Cache) TakeAll() []uint16 {
	slots := slices.Clone(c.dirty)
	slices.Sort(slots)
	c.dirty, c.hot = c.dirty[:0], c.hot[:0]
	c.take(slots)
	return slots
}

// HasHot reports whether any slot has more unsaved records than a scan should have to sort. The
// commit mutex must be held.
func (c *Cache) HasHot() bool { return len(c.hot) > 0 }

// MarkHotAbove returns the size of a slot's unsaved writes, and lists the slot for TakeHot if it
// exceeds limit. It takes the commit mutex.
func (c *Cache) MarkHotAbove(slot uint16, limit int64) (unsaved int64) {
	c.commitMu.Lock()
	defer c.commitMu.Unlock()
	sr := &c.slots[slot]
	unsaved = sr.size + sr.takenSize + sr.subSize + sr.subTakenSize
	if unsaved > limit && !sr.hot && (len(sr.next) > 0 || len(sr.subs) > 0) {
		sr.hot = true
		c.hot = append(c.hot, slot)
	}
	return unsaved
}

// TakeHot is like TakeAll, for the slots that HasHot refers to.
func (c *Cache) TakeHot() []uint16 {
	slots := slices.Clone(c.hot)
	slices.Sort(slots)
	c.TakeSome(slots)
	return slots
}

// TakeSome is like TakeAll, for the given slots, which must be sorted.
func (c *Cache) TakeSome(slots []uint16) {
	c.hot = without(c.hot, slots)
	c.dirty = without(c.dirty, slots)
	c.take(slots)
}

// AppendTaken appends the records taken from a slot to dst, in key order. Like TakenTrees and
// CountersTaken, it may be called only by the drainer, between taking the slot and Saved.
func (c *Cache) AppendTaken(dst []writeset.Op, a *arena.Arena, slot uint16) []writeset.Op {
	return c.unsavedOps(dst, a, slot, c.slots[slot].taken)
}

// TakenTrees returns the trees taken from a slot.
func (c *Cache) TakenTrees(slot uint16) []*subtree.Trees { return c.slots[slot].subsTaken }

// CountersTaken reports whether the slot's counters had changed when it was taken.
func (c *Cache) CountersTaken(slot uint16) bool { return c.slots[slot].countersTaken }

// CountersUnsaved reports whether a slot's counters in Pebble may be out of date. It takes the
// commit mutex.
func (c *Cache) CountersUnsaved(slot uint16) bool {
	c.commitMu.Lock()
	defer c.commitMu.Unlock()
	return c.slots[slot].countersDirty || c.slots[slot].countersTaken
}

// Saved marks the writes taken from the slots as clean, once they are in Pebble. The commit mutex
// must be held.
func (c *Cache) Saved(slots []uint16) {
	c.saves.Add(1)
	for _, slot := range slots {
		sr := &c.slots[slot]
		sr.savedUpTo.Store(sr.round - 1)
		c.unsaved.Add(-sr.takenSize - sr.subTakenSize)
		sr.takenSize, sr.subTakenSize = 0, 0
		c.subsSaved(sr)
		if cap(sr.taken) > maxRetainedListCap {
			sr.taken = nil
		}
		sr.taken = sr.taken[:0]
	}
}

// unsavedOps appends a slot's unsaved records with these hashes to dst, as ops in key order.
func (c *Cache) unsavedOps(dst []writeset.Op, a *arena.Arena, slot uint16, hashes []uint64) []writeset.Op {
	from := len(dst)
	for some := range slices.Chunk(hashes, btree.MaxLocated) {
		c.Prefetch(some)
		for _, hash := range some {
			sh := c.shard(hash)
			sh.mu.Lock()
			dst = sh.appendUnsaved(dst, a, slot, hash)
			sh.mu.Unlock()
		}
	}
	added := dst[from:]
	slices.SortFunc(added, func(a, b writeset.Op) int { return bytes.Compare(a.Key, b.Key) })
	added = slices.CompactFunc(added, func(a, b writeset.Op) bool { return bytes.Equal(a.Key, b.Key) })
	return dst[:from+len(added)]
}

// unsavedRecords returns a slot's unsaved records in key order, reusing buf. It also returns the
// record cache's save count: an iterator opened at a lower count may be missing other records.
func (c *Cache) unsavedRecords(buf []writeset.Op, a *arena.Arena, slot uint16) (ops []writeset.Op, saves uint64) {
	c.commitMu.Lock()
	sr := &c.slots[slot]
	hashes := slices.Concat(sr.taken, sr.next)
	c.commitMu.Unlock()
	ops = c.unsavedOps(slices.Grow(buf[:0], len(hashes)), a, slot, hashes)
	return ops, c.saves.Load()
}

// UnsavedWrites returns all unsaved writes of a slot in key order. The slot's lock must be held.
func (c *Cache) UnsavedWrites(a *arena.Arena, slot uint16) (writes []*writeset.Op) {
	ops, _ := c.unsavedRecords(nil, a, slot)
	subs := c.unsavedSubs(a, slot)
	records := slices.IndexFunc(subs, func(o writeset.Op) bool { return o.IsPoint(keys.KindSub) })
	if records < 0 {
		records = len(subs)
	}
	// Keys sort in the order 'e', 'm', 's'.
	for _, part := range [...][]writeset.Op{subs[:records], ops, subs[records:]} {
		for i := range part {
			writes = append(writes, &part[i])
		}
	}
	return writes
}
