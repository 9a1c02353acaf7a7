package recordcache

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// TakeSome starts a new round for the slots, and passes their unsaved writes to the drainer. The
// publish lock must be held.
func (c *Cache) TakeSome(slots []uint16) {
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

// TakeAll is TakeSome for all dirty slots, which it returns in ascending order.
func (c *Cache) TakeAll() []uint16 {
	return c.takeWhere(func(sr *slotRecords) bool { return len(sr.next) > 0 || len(sr.subs) > 0 || sr.countersDirty })
}

// TakeHot is like TakeAll, for the slots that HasHot refers to.
func (c *Cache) TakeHot() []uint16 {
	if !c.HasHot() {
		return nil
	}
	return c.takeWhere(func(sr *slotRecords) bool { return sr.hot })
}

// takeWhere takes the selected slots, which must include the hot ones. Visiting all slots once per
// drain is cheaper than a list that concurrent commits append to.
func (c *Cache) takeWhere(selected func(*slotRecords) bool) (slots []uint16) {
	for slot := range uint16(keys.Slots) {
		if selected(&c.slots[slot]) {
			slots = append(slots, slot)
		}
	}
	c.anyHot.Store(false)
	c.TakeSome(slots)
	return slots
}

// HasHot reports whether a slot may have more unsaved records than a scan should have to sort.
func (c *Cache) HasHot() bool { return c.anyHot.Load() }

// MarkHotAbove returns the size of a slot's unsaved writes, and marks the slot for TakeHot if it
// exceeds limit. It shares the publish lock.
func (c *Cache) MarkHotAbove(slot uint16, limit int64) (unsaved int64) {
	sr := c.lockSlot(slot)
	defer c.unlockSlot(sr)
	unsaved = sr.size + sr.takenSize + sr.subSize + sr.subTakenSize
	if unsaved > limit && (len(sr.next) > 0 || len(sr.subs) > 0) {
		sr.hot = true
		c.anyHot.Store(true)
	}
	return unsaved
}

// AppendTaken appends the records taken from a slot to dst, in key order. Like the next three
// methods, it may be called only by the drainer, between taking the slot and Saved.
func (c *Cache) AppendTaken(dst []writeset.Op, a *arena.Arena, slot uint16) []writeset.Op {
	return c.unsavedOps(dst, a, slot, c.slots[slot].taken)
}

// TakenBytes returns the approximate size of the writes taken from a slot.
func (c *Cache) TakenBytes(slot uint16) int64 {
	return c.slots[slot].takenSize + c.slots[slot].subTakenSize
}

// TakenTrees returns the trees taken from a slot.
func (c *Cache) TakenTrees(slot uint16) []*subtree.Trees { return c.slots[slot].subsTaken }

// CountersTaken reports whether the slot's counters had changed when it was taken.
func (c *Cache) CountersTaken(slot uint16) bool { return c.slots[slot].countersTaken }

// CountersUnsaved reports whether a slot's counters in Pebble may be out of date. It shares the
// publish lock.
func (c *Cache) CountersUnsaved(slot uint16) bool {
	sr := c.lockSlot(slot)
	defer c.unlockSlot(sr)
	return sr.countersDirty || sr.countersTaken
}

// Saved marks the writes taken from the slots as clean, once they are in Pebble. The publish lock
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
	if collided := sortRecords(added); collided {
		slices.SortFunc(added, func(a, b writeset.Op) int { return bytes.Compare(a.Key, b.Key) })
		added = slices.CompactFunc(added, func(a, b writeset.Op) bool { return bytes.Equal(a.Key, b.Key) })
	}
	return dst[:from+len(added)]
}

// sortRecords sorts a slot's records by the hash in their keys, and reports whether two have the
// same. It sorts integers and then moves each op once, because ops are large.
func sortRecords(ops []writeset.Op) (collided bool) {
	const hashAt, typical = 3, 256
	if len(ops) < 2 {
		return false
	}
	order := make([]uint64, 0, typical) // hash(32) index(32)
	for i := range ops {
		order = append(order, uint64(binary.BigEndian.Uint32(ops[i].Key[hashAt:]))<<32|uint64(i))
	}
	slices.Sort(order)
	for i := range order[1:] {
		collided = collided || order[i]>>32 == order[i+1]>>32
	}
	for start := range uint32(len(order)) {
		if uint32(order[start]) == start {
			continue
		}
		first, to := ops[start], start
		for from := uint32(order[to]); from != start; to, from = from, uint32(order[from]) {
			ops[to], order[to] = ops[from], uint64(to)
		}
		ops[to], order[to] = first, uint64(to)
	}
	return collided
}

// unsavedRecords returns a slot's unsaved records in key order, reusing buf. It also returns the
// record cache's save count: an iterator opened at a lower count may be missing other records.
func (c *Cache) unsavedRecords(buf []writeset.Op, a *arena.Arena, slot uint16) (ops []writeset.Op, saves uint64) {
	sr := c.lockSlot(slot)
	hashes := slices.Concat(sr.taken, sr.next)
	c.unlockSlot(sr)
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
