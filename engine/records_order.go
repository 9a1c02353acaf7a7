package engine

import (
	"bytes"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/btree"
	"github.com/cairndb/cairn/engine/keys"
)

// The record table knows its records by their hashes, and a walk needs them in the order of their
// keys. It sorts what is unsaved of the slot and goes through Pebble beside that. So it pays for
// each unsaved record, and for what was deleted, whose tombstones stay in Pebble until a
// compaction.
//
// When walks over a slot have paid enough, the slot gets an order: a tree of all that was unsaved
// then or was written since, deletions too. Walks that pass much in vain have its beginning
// completed: the tree gets what exists there and loses what does not. There a walk needs neither
// the table nor Pebble, and costs what it returns.
//
//	stored keys   a  b̶  c̶  d̶  e  f  g̶  h       (struck out: deleted)
//	order         a  e │ f  g̶                  complete up to f; h is in Pebble alone
//
// Invariant: what the tree has of a key is what the store means. A key behind the complete part
// that is not in the tree was not written since the order was begun, so Pebble has what there is.
// Entries stay when Pebble has them, too; an order that takes too much is forgotten as a whole.

const (
	// orderFrom is how many records walks must have passed in vain before an order is worth it.
	orderFrom = 1024
	// orderGain is how many records may be read to complete an order for one that was passed in
	// vain.
	orderGain = 8
	// mostFilled is how many records one walk reads for those that come after it.
	mostFilled = 16 << 10
	// orderedSlots is how many slots have an order.
	orderedSlots = 64
	// unaskedWrites is how many writes keep an order up to date that nobody asks for.
	unaskedWrites = 1 << 20
	// orderShare is the part of the record table's size that orders may take, one in so many.
	orderShare = 8
	// minOrderBytes is what orders may take in a small record table.
	minOrderBytes = 4 << 20
	// orderStep is how many records are added to an order while its slot's writers wait.
	orderStep = 256
)

// What entries of an order are marked with.
const (
	markThere = iota
	markGone
)

// slotOrder has a slot's records in the order of their keys.
type slotOrder struct {
	mu      sync.Mutex // guards all below; taken under the commit mutex
	records btree.Tree
	to      []byte // the order is complete up to this key (exclusive)
	made    bool   // all that was unsaved is in the tree
	filling bool   // somebody adds to the order what was there before
	unasked int
}

func (o *slotOrder) complete(key []byte) bool { return bytes.Compare(key, o.to) < 0 }

// put notes a record that was written, or deleted if it is nil.
func (o *slotOrder) put(key, rec []byte) {
	switch {
	case rec != nil:
		o.records.Put(key, rec, markThere, markThere)
	case o.complete(key):
		o.records.Delete(key)
	default:
		o.records.Put(key, nil, markGone, markGone)
	}
}

// add puts older records, but for the keys that were written since.
func (o *slotOrder) add(records []op) {
	for i := range records {
		if _, _, found := o.records.Get(records[i].key); !found {
			o.put(records[i].key, records[i].val)
		}
	}
}

// read returns up to n entries from a key on. all is set if the order is complete there.
func (o *slotOrder) read(a *arena, slot uint16, from []byte, n int) (v unsavedView, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.made {
		return v, false
	}
	o.unasked = 0
	v.all = o.complete(from)
	c := o.records.Cursor()
	for more := c.SeekGE(from); more && (!v.all || o.complete(c.Key())); more = c.Next() {
		if n--; n < 0 {
			v.end = bytes.Clone(c.Key())
			return v, true
		}
		e := op{kind: opDelete, slot: slot, meta: true, key: a.copy(c.Key())}
		if c.Mark() == markThere {
			e.kind, e.val = opSet, a.copy(c.Value())
		}
		v.ops = append(v.ops, e)
	}
	if v.all && !bytes.Equal(o.to, metaEnd(slot)) {
		v.end = bytes.Clone(o.to)
	}
	return v, true
}

func metaEnd(slot uint16) []byte { return keys.AppendKindEnd(nil, slot, keys.KindMeta) }

// reach has the order complete up to a key. What exists there is in the tree.
func (o *slotOrder) reach(to []byte) {
	var gone [][]byte
	c := o.records.Cursor()
	for ok := c.SeekGE(o.to); ok && bytes.Compare(c.Key(), to) < 0; ok = c.Next() {
		if c.Mark() == markGone {
			gone = append(gone, bytes.Clone(c.Key()))
		}
	}
	for _, key := range gone {
		o.records.Delete(key)
	}
	o.to = to
}

func (o *slotOrder) bytes() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.records.Bytes()
}

// orderRoom is how many bytes all orders may take.
func (t *recordTable) orderRoom() int64 { return max(minOrderBytes, t.limit/orderShare) }

// orderBytes is how many bytes all orders take. Under the commit mutex.
func (t *recordTable) orderBytes() (size int64) {
	for _, slot := range t.ordered {
		size += t.slots[slot].order.bytes()
	}
	return size
}

// askOrder returns the slot's order, nil if it has none. A walk without one pays for all that is
// unsaved. fill is how many records may be read for what walks have paid, 0 for none yet, and
// hashes has what is unsaved if the order is new. Under the commit mutex.
func (t *recordTable) askOrder(slot uint16) (o *slotOrder, hashes []uint64, fill int) {
	sr := &t.slots[slot]
	price, unsaved := orderFrom, len(sr.taken)+len(sr.next)
	if sr.order == nil {
		sr.walked += unsaved
		price += unsaved
	}
	if sr.walked < price {
		return sr.order, nil, 0
	}
	if sr.order == nil {
		sr.order = &slotOrder{to: keys.AppendKind(nil, slot, keys.KindMeta)}
		t.ordered = append(t.ordered, slot)
		hashes = slices.Concat(sr.taken, sr.next)
	}
	o = sr.order
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.filling {
		return o, nil, 0
	}
	o.filling = true
	fill = min(orderGain*sr.walked, mostFilled)
	sr.walked -= fill / orderGain
	return o, hashes, fill
}

// fillOrder adds what was unsaved to an order that is new, and completes as much of it as may be
// read. An error is left to the walks, which meet it again.
func (s *Store) fillOrder(o *slotOrder, slot uint16, hashes []uint64, most int) {
	var a arena
	for step := range slices.Chunk(s.records.unsavedOps(nil, &a, slot, hashes), orderStep) {
		o.mu.Lock()
		o.add(step)
		o.mu.Unlock()
	}
	o.mu.Lock()
	o.made = true
	o.mu.Unlock()
	_ = s.completeOrder(o, slot, most)
	o.mu.Lock()
	o.filling = false
	o.mu.Unlock()
	s.commitMu.Lock()
	defer s.commitMu.Unlock()
	s.records.boundOrders()
}

// completeOrder reads records of Pebble into the order, from where it is complete on, until it has
// passed so many or the order takes much.
func (s *Store) completeOrder(o *slotOrder, slot uint16, most int) (err error) {
	end := metaEnd(slot)
	if bytes.Equal(o.to, end) || o.bytes() >= s.records.orderRoom()/2 {
		return nil
	}
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: o.to, UpperBound: end})
	if err != nil {
		return storeError(err)
	}
	m := mergedIter{it: it}
	defer func() {
		if closeErr := m.close(); err == nil {
			err = closeErr
		}
	}()
	var a arena
	var step []op
	for ok := m.seek(o.to); ; {
		a.reset()
		if step, ok, err = m.read(step[:0], &a, ok, orderStep); err != nil {
			return err
		}
		to := end
		if ok {
			to = bytes.Clone(m.key())
		} else if err := it.Error(); err != nil {
			return storeError(err)
		}
		o.mu.Lock()
		o.add(step)
		o.reach(to)
		size := o.records.Bytes()
		o.mu.Unlock()
		if !ok || steps(it) > most || size >= s.records.orderRoom()/2 {
			return nil
		}
	}
}

// boundOrders forgets orders until the others take no more than they may, the oldest first. Under
// the commit mutex.
func (t *recordTable) boundOrders() {
	size := int64(0)
	for i := len(t.ordered) - 1; i >= 0; i-- {
		size += t.slots[t.ordered[i]].order.bytes()
		if size > t.orderRoom() || len(t.ordered)-i > orderedSlots {
			for _, slot := range t.ordered[:i+1] {
				t.slots[slot].order = nil
			}
			t.ordered = slices.Delete(t.ordered, 0, i+1)
			return
		}
	}
}

// forgetOrders is for slots whose records change past the table. Under the commit mutex.
func (t *recordTable) forgetOrders(slots ...uint16) {
	for _, slot := range slots {
		if t.slots[slot].order != nil {
			t.slots[slot].order = nil
			t.ordered = slices.DeleteFunc(t.ordered, func(s uint16) bool { return s == slot })
		}
	}
}

// notePut keeps a slot's order up to date. Under the commit mutex, when the record is in the table.
func (t *recordTable) notePut(slot uint16, key, rec []byte) {
	o := t.slots[slot].order
	o.mu.Lock()
	before := o.records.Bytes()
	o.put(key, rec)
	o.unasked++
	idle, grown := o.unasked > unaskedWrites, o.records.Bytes() > before
	o.mu.Unlock()
	switch {
	case idle:
		t.forgetOrders(slot)
	case grown:
		t.boundOrders()
	}
}

// unsavedFrom returns what Pebble lacks of a slot from a key on, or the beginning of it, if the
// slot has an order: n entries.
func (s *Store) unsavedFrom(room []op, a *arena, slot uint16, from []byte, n int) (v unsavedView) {
	s.commitMu.Lock()
	o, hashes, fill := s.records.askOrder(slot)
	s.commitMu.Unlock()
	if fill > 0 {
		s.fillOrder(o, slot, hashes, fill)
	}
	if o != nil {
		if v, ok := o.read(a, slot, from, n); ok {
			v.saves = s.records.saves.Load()
			return v
		}
	}
	v.ops, v.saves = s.unsavedOps(room, a, slot)
	return v
}

// notePassed notes what a walk over a slot has passed in vain. Under the commit mutex.
func (t *recordTable) notePassed(slot uint16, n int) { t.slots[slot].walked += n }
