package recordcache

import (
	"bytes"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// For collections that are too large to be resident (see package subtree), the record cache holds
// copies of recently read sub-keys. These copies are always clean, and are excluded from all
// per-slot accounting. Copies under dead ids or in deleted ranges may remain until they are
// evicted: the former are never read, and for the latter see engine.Txn.DeleteSubRange.

// MaxSubEntry limits the size of a cached sub-key, so that the chunks of long strings do not evict
// everything else.
const MaxSubEntry = 4 << 10

// invalidateSub removes the cached copy of a sub-key that is being written or deleted. The new
// state is in the trees, and later in Pebble. The slot's write lock must be held.
func (c *Cache) invalidateSub(hash uint64, key []byte) {
	sh := c.shard(hash)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if pos, e := sh.find(hash, key); e != nil {
		e.setValLen(entryDead)
		sh.forget(pos)
	}
}

// Writer applies the writes of a commit. It is fastest if the writes to each id are consecutive.
// The slots' write locks must be held until End. Writers of different slots may run concurrently.
type Writer struct {
	c       *Cache
	locked  []uint16
	x       *subtree.Trees // the trees being edited, or nil
	unsaved int64          // increase in unsaved bytes
}

// NewWriter returns a Writer for which the publish lock is held exclusively.
func (c *Cache) NewWriter() Writer { return Writer{c: c} }

// NewSharedWriter returns a Writer for a caller that shares the publish lock. It locks the lists of
// all slots at once, so that a scan that finds one of the keys also finds those in later slots.
func (c *Cache) NewSharedWriter(slots []uint16) Writer {
	for _, slot := range slots {
		c.slots[slot].mu.Lock()
	}
	return Writer{c: c, locked: slots}
}

// Put writes a record, or deletes it if rec is nil.
func (w *Writer) Put(slot uint16, hash uint64, key, rec []byte) {
	c := w.c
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
			w.unsaved += size - int64(e.size())
		}
		queue := writtenQueue
		if e != nil && e.wasUsed() {
			queue = mainQueue
		}
		sh.insert(hash, key, rec, sr.round, queue)
	}
	sh.mu.Unlock()
	if o := sr.order.Load(); o != nil {
		c.notePut(o, slot, key, rec)
	}
	if listed {
		return
	}
	sr.next = append(sr.next, hash)
	sr.size += size
	w.unsaved += size
	if (len(sr.next) >= hotSlotRecords || sr.size >= hotSlotBytes) && !sr.hot {
		sr.hot = true
		c.anyHot.Store(true)
	}
}

// reusable reports whether an entry of the given size should overwrite e. A much smaller one, such
// as a deletion, would keep e's memory from being evicted.
func reusable(e entry, size int) bool {
	const small = 256
	return size <= e.size() && e.size() <= max(2*size, small)
}

// CountersChanged marks the slot's counters as unsaved.
func (w *Writer) CountersChanged(slot uint16) { w.c.slots[slot].countersDirty = true }

// switchTo locks the trees of an id and makes them the target of writes.
func (w *Writer) switchTo(v subtree.ValueID, isNew bool) *subtree.Trees {
	if w.x == nil || w.x.ValueID != v {
		w.endEdit()
		w.x = w.c.trees.Edit(v, isNew)
	}
	return w.x
}

// note lists the current trees for the drainer, and adds size to the unsaved bytes.
func (w *Writer) note(size int64) {
	sr := &w.c.slots[w.x.Slot]
	if first, overhead := w.x.Touch(sr.round); first {
		size += overhead
		sr.subs = append(sr.subs, w.x)
	}
	sr.subSize += size
	w.unsaved += size
}

// Write sets or deletes a sub-key. key is the full stored key, and at is an optional position hint.
// isNew specifies that this commit has allocated the id, which therefore has no other sub-keys.
func (w *Writer) Write(v subtree.ValueID, isNew bool, at btree.Hint, key, value []byte, set bool) {
	sub := key[v.PrefixLen():]
	x := w.switchTo(v, isNew)
	round := w.c.slots[v.Slot].round
	if set {
		w.note(x.Put(at, sub, value, round))
	} else {
		w.note(x.Remove(at, sub, round))
	}
	if x.MayBeCopied() {
		w.c.invalidateSub(writeset.Hash(key), key)
	}
}

// Join adds a tree of sub-keys that did not exist before, and takes it over. See Write for isNew.
func (w *Writer) Join(v subtree.ValueID, isNew bool, tree *btree.Tree) {
	w.note(w.switchTo(v, isNew).Join(tree, w.c.slots[v.Slot].round))
}

// Bypass records that sub-keys of an id were written directly to Pebble.
func (w *Writer) Bypass(v subtree.ValueID) {
	if w.c.trees.Has(v) {
		w.switchTo(v, false).Bypass()
	}
}

// DeleteRange applies a range deletion of stored keys, if it covers sub-keys of an id. It reports
// whether it covers all of them.
func (w *Writer) DeleteRange(lower, upper []byte) (v subtree.ValueID, all bool) {
	p, ok := keys.Parse(lower)
	if !ok || p.Kind != keys.KindSub {
		return v, false
	}
	to := upper[min(subtree.SubPrefixLen, len(upper)):]
	if !bytes.HasPrefix(upper, lower[:subtree.SubPrefixLen]) {
		to = nil
	}
	v, all = subtree.ValueID{Slot: p.Slot, ID: p.ID}, len(p.Sub) == 0 && to == nil
	switch round := w.c.slots[p.Slot].round; {
	case !w.c.trees.Has(v):
	case all:
		w.note(w.switchTo(v, false).RemoveAll(round))
	default:
		w.note(w.switchTo(v, false).RemoveRange(p.Sub, to, round))
	}
	return v, all
}

func (w *Writer) endEdit() {
	if w.x != nil {
		w.c.trees.EndEdit(w.x)
		w.x = nil
	}
}

// End finishes the writes. The Writer must not be used afterwards.
func (w *Writer) End() {
	w.endEdit()
	w.c.unsaved.Add(w.unsaved)
	for _, slot := range w.locked {
		w.c.slots[slot].mu.Unlock()
	}
}
