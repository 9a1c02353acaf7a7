package recordcache

import (
	"bytes"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// The record cache is indexed by hash, but a scan needs records in key order. By default a scan
// sorts the slot's unsaved records and merges them with Pebble. Its cost then grows with the number
// of unsaved records, and with the tombstones that remain in Pebble until a compaction.
//
// Once scans of a slot have wasted enough steps, the slot gets an orderedIndex: a tree
// of all writes, including deletions, that were unsaved at the time or have been made since. If
// scans continue to waste steps, a prefix of the tree is made complete, by adding the existing keys
// from Pebble and removing the deletions. Within that prefix a scan needs neither the cache nor
// Pebble, and its cost is proportional to its result.
//
//	stored keys   a  b̶  c̶  d̶  e  f  g̶  h       (struck out: deleted)
//	order         a  e │ f  g̶                  complete up to f; h is only in Pebble
//
// Invariant: every entry in the tree is current. A key after the complete prefix that is not in the
// tree has not been written since the tree was created, so Pebble has its current state. Entries
// remain after they are drained, and an ordered index that grows too large is discarded entirely.

const (
	// minOrderSteps is the number of steps that scans must waste before a slot gets an ordered
	// index.
	minOrderSteps = 1024
	// orderGain is the number of records that may be read to complete an ordered index, per wasted
	// step.
	orderGain = 8
	// maxOrderFill limits the records that one scan reads on behalf of later scans.
	maxOrderFill = 16 << 10
	// orderedSlots limits the number of slots with an ordered index.
	orderedSlots = 64
	// maxUnreadWrites is the number of writes without a read after which an ordered index is
	// discarded.
	maxUnreadWrites = 1 << 20
	// orderShare limits all ordered indexes to 1/orderShare of the record cache's size.
	orderShare = 8
	// minOrderBytes is the minimum budget for ordered indexes, for small record caches.
	minOrderBytes = 4 << 20
	// orderStep is the number of records added to an ordered index at a time, which blocks the
	// slot's writers.
	orderStep = 256
)

// Marks of the entries in an ordered index.
const (
	markLive = iota
	markDeleted
)

// orderedIndex is an index of a slot's records in key order.
type orderedIndex struct {
	mu           sync.Mutex // guards all fields; ordered after Cache.orderedMu
	records      btree.Tree
	to           []byte // the ordered index is complete up to this key (exclusive)
	ready        bool   // the initially unsaved records have been added
	filling      bool   // a scan is adding older records
	unreadWrites int
}

func (o *orderedIndex) complete(key []byte) bool { return bytes.Compare(key, o.to) < 0 }

// put records a write, or a deletion if rec is nil.
func (o *orderedIndex) put(key, rec []byte) {
	switch {
	case rec != nil:
		o.records.Put(key, rec, markLive, markLive)
	case o.complete(key):
		o.records.Delete(key)
	default:
		o.records.Put(key, nil, markDeleted, markDeleted)
	}
}

// add inserts older records, skipping keys that have been written since.
func (o *orderedIndex) add(records []writeset.Op) {
	for i := range records {
		if _, _, found := o.records.Get(records[i].Key); !found {
			o.put(records[i].Key, records[i].Val)
		}
	}
}

// read returns up to n entries, starting at from. v.all is set if the ordered index is complete in
// that range.
func (o *orderedIndex) read(a *arena.Arena, slot uint16, from []byte, n int) (v View, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.ready {
		return v, false
	}
	o.unreadWrites = 0
	v.Complete = o.complete(from)
	c := o.records.Cursor()
	for more := c.SeekGE(from); more && (!v.Complete || o.complete(c.Key())); more = c.Next() {
		if n--; n < 0 {
			v.End = bytes.Clone(c.Key())
			return v, true
		}
		e := writeset.Op{Kind: writeset.OpDelete, Slot: slot, Meta: true, Key: a.Copy(c.Key())}
		if c.Mark() == markLive {
			e.Kind, e.Val = writeset.OpSet, a.Copy(c.Value())
		}
		v.Ops = append(v.Ops, e)
	}
	if v.Complete && !bytes.Equal(o.to, metaEnd(slot)) {
		v.End = bytes.Clone(o.to)
	}
	return v, true
}

func metaEnd(slot uint16) []byte { return keys.AppendKindEnd(nil, slot, keys.KindMeta) }

// extend marks the ordered index as complete up to a key. All existing keys before it must be in
// the tree.
func (o *orderedIndex) extend(to []byte) {
	var toDelete [][]byte
	c := o.records.Cursor()
	for ok := c.SeekGE(o.to); ok && bytes.Compare(c.Key(), to) < 0; ok = c.Next() {
		if c.Mark() == markDeleted {
			toDelete = append(toDelete, bytes.Clone(c.Key()))
		}
	}
	for _, key := range toDelete {
		o.records.Delete(key)
	}
	o.to = to
}

func (o *orderedIndex) bytes() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.records.Bytes()
}

// orderBudget returns the memory budget for all ordered indexes, in bytes.
func (c *Cache) orderBudget() int64 { return max(minOrderBytes, c.Limit()/orderShare) }

// orderBytes returns the memory used by all ordered indexes.
func (c *Cache) orderBytes() (size int64) {
	c.orderedMu.Lock()
	defer c.orderedMu.Unlock()
	for _, slot := range c.ordered {
		size += c.slots[slot].order.Load().bytes()
	}
	return size
}

// acquireOrderedIndex returns the slot's ordered index, or nil if it has none. Without an ordered
// index, the slot's unsaved records count as wasted steps. fill is the number of records that the
// caller may read to fill the ordered index, in proportion to the wasted steps, or 0. If the
// ordered index is new, hashes lists the unsaved records.
func (c *Cache) acquireOrderedIndex(slot uint16) (o *orderedIndex, hashes []uint64, fill int) {
	sr := c.lockSlot(slot)
	defer c.unlockSlot(sr)
	threshold, unsaved := minOrderSteps, len(sr.taken)+len(sr.next)
	if o = sr.order.Load(); o == nil {
		sr.wastedSteps += unsaved
		threshold += unsaved
	}
	if sr.wastedSteps < threshold {
		return o, nil, 0
	}
	if o == nil {
		o, hashes = &orderedIndex{to: keys.AppendKind(nil, slot, keys.KindMeta)}, slices.Concat(sr.taken, sr.next)
		c.orderedMu.Lock()
		sr.order.Store(o)
		c.ordered = append(c.ordered, slot)
		c.orderedMu.Unlock()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.filling {
		return o, nil, 0
	}
	o.filling = true
	fill = min(orderGain*sr.wastedSteps, maxOrderFill)
	sr.wastedSteps -= fill / orderGain
	return o, hashes, fill
}

// fillOrderedIndex adds the unsaved records to a new ordered index, and extends the complete prefix
// by up to limit steps. It ignores errors, because the scan will encounter them again.
func (c *Cache) fillOrderedIndex(db *pebble.DB, o *orderedIndex, slot uint16, hashes []uint64, limit int) {
	var a arena.Arena
	for step := range slices.Chunk(c.unsavedOps(nil, &a, slot, hashes), orderStep) {
		o.mu.Lock()
		o.add(step)
		o.mu.Unlock()
	}
	o.mu.Lock()
	o.ready = true
	o.mu.Unlock()
	_ = c.completeOrderedIndex(db, o, slot, limit)
	o.mu.Lock()
	o.filling = false
	o.mu.Unlock()
	c.trimOrderedIndexes()
}

// completeOrderedIndex extends the complete prefix with records from Pebble, until it has made
// limit steps or the ordered index uses half of the budget.
func (c *Cache) completeOrderedIndex(db *pebble.DB, o *orderedIndex, slot uint16, limit int) (err error) {
	end := metaEnd(slot)
	if bytes.Equal(o.to, end) || o.bytes() >= c.orderBudget()/2 {
		return nil
	}
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: o.to, UpperBound: end})
	if err != nil {
		return storeerr.Wrap(err)
	}
	m := writeset.MergedIter{Store: it}
	defer func() {
		if closeErr := m.Close(); err == nil {
			err = closeErr
		}
	}()
	var a arena.Arena
	var step []writeset.Op
	for ok := m.Seek(o.to); ; {
		a.Reset()
		if step, ok, err = m.Read(step[:0], &a, ok, orderStep); err != nil {
			return err
		}
		to := end
		if ok {
			to = bytes.Clone(m.Key())
		} else if err := it.Error(); err != nil {
			return storeerr.Wrap(err)
		}
		o.mu.Lock()
		o.add(step)
		o.extend(to)
		size := o.records.Bytes()
		o.mu.Unlock()
		if !ok || lsm.Steps(it) > limit || size >= c.orderBudget()/2 {
			return nil
		}
	}
}

// trimOrderedIndexes discards ordered indexes, oldest first, until the rest are within the limits.
func (c *Cache) trimOrderedIndexes() {
	c.orderedMu.Lock()
	defer c.orderedMu.Unlock()
	size := int64(0)
	for i := len(c.ordered) - 1; i >= 0; i-- {
		size += c.slots[c.ordered[i]].order.Load().bytes()
		if size > c.orderBudget() || len(c.ordered)-i > orderedSlots {
			for _, slot := range c.ordered[:i+1] {
				c.slots[slot].order.Store(nil)
			}
			c.ordered = slices.Delete(c.ordered, 0, i+1)
			return
		}
	}
}

// dropOrderedIndexes discards the ordered indexes of slots whose records change without passing
// through the cache.
func (c *Cache) dropOrderedIndexes(slots ...uint16) {
	c.orderedMu.Lock()
	defer c.orderedMu.Unlock()
	for _, slot := range slots {
		if c.slots[slot].order.Swap(nil) != nil {
			c.ordered = slices.DeleteFunc(c.ordered, func(s uint16) bool { return s == slot })
		}
	}
}

func (c *Cache) dropAllOrderedIndexes() {
	c.orderedMu.Lock()
	defer c.orderedMu.Unlock()
	for _, slot := range c.ordered {
		c.slots[slot].order.Store(nil)
	}
	c.ordered = c.ordered[:0]
}

// notePut updates a slot's ordered index after a record was written to the cache.
func (c *Cache) notePut(o *orderedIndex, slot uint16, key, rec []byte) {
	o.mu.Lock()
	before := o.records.Bytes()
	o.put(key, rec)
	o.unreadWrites++
	idle, grown := o.unreadWrites > maxUnreadWrites, o.records.Bytes() > before
	o.mu.Unlock()
	switch {
	case idle:
		c.dropOrderedIndexes(slot)
	case grown:
		c.trimOrderedIndexes()
	}
}

// UnsavedFrom returns a slot's unsaved records from a key onwards. If the slot has an ordered
// index, it returns only the first n entries. It may read db to build the ordered index, and shares
// the publish lock.
func (c *Cache) UnsavedFrom(db *pebble.DB, buf []writeset.Op, a *arena.Arena, slot uint16, from []byte, n int) (v View) {
	o, hashes, fill := c.acquireOrderedIndex(slot)
	if fill > 0 {
		c.fillOrderedIndex(db, o, slot, hashes, fill)
	}
	if o != nil {
		if v, ok := o.read(a, slot, from, n); ok {
			v.Saves = c.saves.Load()
			return v
		}
	}
	v.Ops, v.Saves = c.unsavedRecords(buf, a, slot)
	return v
}

// Unsaved returns all unsaved records of a slot in key order, and the save count as in View. Unlike
// UnsavedFrom, it never builds an ordered index.
func (c *Cache) Unsaved(buf []writeset.Op, a *arena.Arena, slot uint16) (ops []writeset.Op, saves uint64) {
	return c.unsavedRecords(buf, a, slot)
}

// NoteWastedSteps records that a scan of a slot has wasted n steps. It shares the publish lock.
func (c *Cache) NoteWastedSteps(slot uint16, n int) {
	sr := c.lockSlot(slot)
	defer c.unlockSlot(sr)
	sr.wastedSteps += n
}

// IsOrdered reports whether a slot has an ordered index.
func (c *Cache) IsOrdered(slot uint16) bool { return c.slots[slot].order.Load() != nil }

// View holds a slot's unsaved records, or all of its records, from some key onwards.
type View struct {
	Ops      []writeset.Op
	Complete bool   // the view has all records, so Pebble is not read
	End      []byte // exclusive end of the view; nil for the end of the slot
	// Saves is the cache's save count when the view was taken. A Pebble iterator that was opened at
	// a lower count may be missing records that are not in the view.
	Saves uint64
}
