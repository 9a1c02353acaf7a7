package engine

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/btree"
	"github.com/cairndb/cairn/engine/keys"
)

// shareOut gives the record table's shards what the trees and orders leave of the limit. Under the
// commit mutex.
func (t *recordTable) shareOut() {
	const least = 4 // one part in so many, whatever the trees take
	t.quota.Store(max(t.limit-t.trees.bytes.Load()-t.orderBytes(), t.limit/least) / recordShards)
}

// trimTrees has the trees take no more than they may, if it can be, in steps between which others
// commit.
func (s *Store) trimTrees() {
	const step = 1024
	t := s.records
	for left, begun := 0, false; left > 0 || !begun; left -= step {
		s.commitMu.Lock()
		if !begun {
			left, begun = 2*t.trees.order.n, true
		}
		t.trees.trim(min(step, left), t.clean)
		if t.trees.bytes.Load() <= t.trees.limit {
			left = 0
		}
		t.shareOut()
		s.commitMu.Unlock()
	}
}

// clean reports whether Pebble has all that an id's trees hold. Under the commit mutex.
func (t *recordTable) clean(x *idTrees) bool { return x.round <= t.slots[x.slot].savedUpTo.Load() }

// takeSubs gives the drainer the sub-keys of a slot that are unsaved. Those of an id that is whole
// stay where they are, unless the trees take too much together. Under the commit mutex.
func (t *recordTable) takeSubs(sr *slotRecords) {
	sr.subs, sr.subsTaken = sr.subsTaken[:0], sr.subs
	sr.subSize, sr.subTakenBy = 0, sr.subSize
	const most = 4 // one part in so many of the limit for an id when there is no room for all
	for _, x := range sr.subsTaken {
		x.mu.Lock()
		x.taken, x.oldGone, x.gone = x.live, x.gone, nil
		x.oldDeleted, x.deleted = x.deleted, nil
		x.takenRound, x.savedUpTo = sr.round, sr.savedUpTo.Load()
		if full := t.trees.bytes.Load() > t.trees.limit; full && (x.bytes > t.trees.limit/most || !x.used.Load()) {
			x.whole, x.oldWhole, x.copied = false, x.whole, true
		}
		if !x.whole {
			x.oldLive, x.live = x.live, nil
		}
		x.mu.Unlock()
	}
}

// subsSaved notes that Pebble has what was taken. Under the commit mutex.
func (t *recordTable) subsSaved(sr *slotRecords) {
	for _, x := range sr.subsTaken {
		x.mu.Lock()
		x.closeGaps()
		x.taken, x.oldLive, x.oldGone, x.oldDeleted, x.oldWhole = nil, nil, nil, nil, false
		x.sent = sentRange{}
		t.trees.bytes.Add(x.resize())
		// Trees that were written to since are listed for the next drain, empty or not.
		empty := x.live.Len() == 0 && x.gone == nil && len(x.gaps) == 0 && t.clean(x)
		x.mu.Unlock()
		if empty && !x.void {
			t.trees.drop(x)
		}
	}
	clear(sr.subsTaken)
	sr.subsTaken = sr.subsTaken[:0]
	if cap(sr.subsTaken) > tableKeep {
		sr.subsTaken = nil
	}
}

// subDrain is where the drainer is in the sub-keys of a slot.
type subDrain struct {
	all   []*idTrees
	ids   []*idTrees // of these, those left to be written, the one that it is at first
	chunk int        // of that one's list of deletions, the next to be written
	sets  bool       // it has written all that was deleted there, and is at what lives
	from  []byte     // where it goes on in either; nil at the beginning, and never written to
	begun []byte     // where the batch has begun in what lives of that id
	key   []byte
}

// sentRange are the sub-keys from one to another (exclusive, nil for the end), if there are any.
type sentRange struct {
	any      bool
	from, to []byte
}

// begin is for a slot whose unsaved sub-keys were taken.
func (d *subDrain) begin(taken []*idTrees) {
	clear(d.all)
	d.all = append(d.all[:0], taken...)
	d.ids = d.all
	slices.SortFunc(d.ids, func(a, b *idTrees) int { return cmp.Compare(a.id, b.id) })
	d.chunk, d.sets, d.from = 0, false, nil
}

// applied notes that Pebble has the batch. Under the commit mutex.
func (d *subDrain) applied() {
	if len(d.ids) > 0 { // what was sent of the others is forgotten when their slot is saved
		d.ids[0].sent = sentRange{}
	}
}

// encode writes sub-keys into the batch until it has limit bytes, and reports whether that was all.
func (d *subDrain) encode(b *pebble.Batch, limit int, turn *turn) (done bool, err error) {
	if d.begun = nil; d.sets {
		d.begun = d.from
	}
	for len(d.ids) > 0 {
		if b.Len() >= limit {
			return false, nil
		}
		more, err := d.encodeSome(b, d.ids[0])
		switch {
		case err != nil:
			return false, err
		case more:
			turn.step()
			continue
		case d.sets:
			d.ids, d.chunk = d.ids[1:], 0
		}
		d.sets, d.from, d.begun = !d.sets, nil, nil
	}
	return true, nil
}

// drainSubs is how many sub-keys are written while nobody else may write to their collection.
const drainSubs = 512

// encodeSome writes the next sub-keys of an id, and reports whether there may be more. What was
// written again since is left to the next drain: the log has it behind what this one stands for.
func (d *subDrain) encodeSome(b *pebble.Batch, x *idTrees) (more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.void {
		return false, nil
	}
	d.key = x.appendKey(d.key[:0], nil)
	if chunks := x.oldDeleted.all(); d.chunk < len(chunks) {
		for sub := range subsOf(chunks[d.chunk]) {
			if err := d.write(b, sub, nil); err != nil {
				return false, err
			}
		}
		d.chunk++
		return true, nil
	}
	tree := x.oldGone
	if d.sets {
		tree, x.sent = x.taken, sentRange{any: true, from: d.begun}
	}
	c, least := tree.Cursor(), mark(x.savedUpTo+1, false)
	ok := c.SeekGE(d.from) && c.NextMarked(least)
	for n := 0; ok; ok = c.Next() && c.NextMarked(least) {
		if n++; n > drainSubs {
			if d.from = bytes.Clone(c.Key()); d.sets {
				x.sent.to = d.from
			}
			return true, nil
		}
		if c.Mark()>>1 > x.takenRound {
			continue
		}
		if err := d.write(b, c.Key(), c.Value()); err != nil {
			return false, err
		}
	}
	return false, nil
}

// write writes a sub-key, or its deletion.
func (d *subDrain) write(b *pebble.Batch, sub, value []byte) error {
	size := len(d.key) + len(sub)
	o := (*pebble.DeferredBatchOp)(nil)
	if d.sets {
		o = b.SetDeferred(size, len(value))
		copy(o.Value, value)
	} else {
		o = b.DeleteDeferred(size)
	}
	copy(o.Key, d.key)
	copy(o.Key[len(d.key):], sub)
	return o.Finish()
}

// unsavedWrites returns all that Pebble lacks of a slot as writes, by key. Under the slot's lock.
func (s *Store) unsavedWrites(a *arena, slot uint16) (writes []*op) {
	ops, _ := s.unsavedOps(nil, a, slot)
	subs := s.unsavedSubs(nil, a, slot)
	records := slices.IndexFunc(subs, func(o op) bool { return o.of(keys.KindSub) })
	if records < 0 {
		records = len(subs)
	}
	// In the order of keys 'e' comes before 'm', and 's' behind.
	for _, part := range [...][]op{subs[:records], ops, subs[records:]} {
		for i := range part {
			writes = append(writes, &part[i])
		}
	}
	return writes
}

// unsavedSubs appends what Pebble lacks of a slot's sub-keys as writes, by key. Under the slot's
// lock.
func (s *Store) unsavedSubs(dst []op, a *arena, slot uint16) []op {
	s.commitMu.Lock()
	sr := &s.records.slots[slot]
	ids, savedUpTo := slices.Concat(sr.subsTaken, sr.subs), sr.savedUpTo.Load()
	s.commitMu.Unlock()
	slices.SortFunc(ids, func(a, b *idTrees) int { return cmp.Compare(a.id, b.id) })
	for _, x := range slices.Compact(ids) {
		x.mu.Lock()
		from := len(dst)
		for _, l := range [...]struct {
			deleted    *subList
			gone, live *btree.Tree
		}{{x.oldDeleted, x.oldGone, x.oldLive}, {x.deleted, x.gone, x.live}} {
			for sub := range subsOf(l.deleted.all()...) {
				dst = append(dst, op{kind: opDelete, slot: slot, key: x.keyIn(a, sub)})
			}
			dst = appendMarked(dst, a, x.valueID, l.gone, opDelete, savedUpTo)
			dst = appendMarked(dst, a, x.valueID, l.live, opSet, savedUpTo)
		}
		x.mu.Unlock()
		writes := dst[from:]
		slices.SortStableFunc(writes, func(a, b op) int { return bytes.Compare(a.key, b.key) })
		kept := writes[:0]
		for i := range writes {
			// The last write of a key counts.
			if i+1 == len(writes) || !bytes.Equal(writes[i].key, writes[i+1].key) {
				kept = append(kept, writes[i])
			}
		}
		dst = dst[:from+len(kept)]
	}
	return dst
}

func appendMarked(dst []op, a *arena, v valueID, tree *btree.Tree, kind opKind, savedUpTo uint32) []op {
	c, least := tree.Cursor(), mark(savedUpTo+1, false)
	for ok := c.First() && c.NextMarked(least); ok; ok = c.Next() && c.NextMarked(least) {
		o := op{kind: kind, slot: v.slot, key: v.keyIn(a, c.Key())}
		if kind == opSet {
			o.val = a.copy(c.Value())
		}
		dst = append(dst, o)
	}
	return dst
}
