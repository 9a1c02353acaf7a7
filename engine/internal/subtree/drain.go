package subtree

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/internal/writeset"
)

// ResidentBytes returns the memory used by the trees if the id is resident, and 0 otherwise. The
// publish lock must be held.
func (x *Trees) ResidentBytes() int64 {
	if !x.resident {
		return 0
	}
	return x.bytes
}

// Take passes the writes of the rounds in (savedUpTo, round] to the drainer. A resident id stays
// resident, unless the trees are over budget. excess is the number of bytes by which the dirty
// resident ids alone exceed the budget, and Take returns the remainder. The publish lock must be
// held.
func (t *Set) Take(x *Trees, savedUpTo, round uint32, excess int64) int64 {
	const idShare = 4 // when over budget, one id may use 1/idShare of the budget
	x.mu.Lock()
	defer x.mu.Unlock()
	x.taken, x.oldTombstones, x.tombstones = x.live, x.tombstones, nil
	x.oldDeleted, x.deleted = x.deleted, nil
	x.takenRound, x.savedUpTo = round, savedUpTo
	if t.OverBudget() && (excess > 0 || x.bytes > t.limit/idShare || !x.used.Load()) {
		excess -= x.ResidentBytes()
		x.resident, x.oldResident, x.copied = false, x.resident, true
	}
	if !x.resident {
		x.oldLive, x.live = x.live, nil
	}
	return excess
}

// Saved records that the taken sub-keys are in Pebble. clean specifies that there was no write
// since Take. The publish lock must be held.
func (t *Set) Saved(x *Trees, clean bool) {
	x.mu.Lock()
	x.closeGaps()
	x.taken, x.oldLive, x.oldTombstones, x.oldDeleted, x.oldResident = nil, nil, nil, nil, false
	x.inFlight = inFlightRange{}
	t.bytes.Add(x.resize())
	// Trees that were modified since are listed for the next drain, even if they are empty.
	empty := x.live.Len() == 0 && x.tombstones == nil && len(x.gaps) == 0 && clean
	x.mu.Unlock()
	if empty && !x.dropped {
		t.drop(x)
	}
}

// Drain is the drainer's position in the sub-keys of a slot.
type Drain struct {
	all        []*Trees
	ids        []*Trees // remaining ids, starting with the current one
	chunk      int      // next chunk of the current id's deletion list
	sets       bool     // the deletions are done, and live sub-keys are being written
	from       []byte   // resume key in either phase, or nil at the start; immutable
	batchStart []byte   // first live sub-key of the current id in this batch
	key        []byte
}

// inFlightRange is the range of sub-keys [from, to). It is empty unless the field any is set. A nil
// to means no upper bound.
type inFlightRange struct {
	any      bool
	from, to []byte
}

// Begin starts draining the taken sub-keys of a slot.
func (d *Drain) Begin(taken []*Trees) {
	clear(d.all)
	d.all = append(d.all[:0], taken...)
	d.ids = d.all
	slices.SortFunc(d.ids, func(a, b *Trees) int { return cmp.Compare(a.ID, b.ID) })
	d.chunk, d.sets, d.from = 0, false, nil
}

// Applied records that the batch was applied to Pebble. The publish lock must be held.
func (d *Drain) Applied() {
	if len(d.ids) > 0 { // the other ids' in-flight ranges are cleared when the slot is saved
		d.ids[0].inFlight = inFlightRange{}
	}
}

// Encode adds sub-keys to the batch until it reaches limit bytes, and reports whether the slot is
// finished.
func (d *Drain) Encode(b *pebble.Batch, limit int, slice *timeslice.Timer) (done bool, err error) {
	if d.batchStart = nil; d.sets {
		d.batchStart = d.from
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
			slice.Step()
			continue
		case d.sets:
			d.ids, d.chunk = d.ids[1:], 0
		}
		d.sets, d.from, d.batchStart = !d.sets, nil, nil
	}
	return true, nil
}

// DrainStep and drainStepBytes limit the sub-keys encoded per step. A step blocks writes to the
// collection.
const (
	DrainStep      = 512
	drainStepBytes = 128 << 10
)

// encodeSome adds the next sub-keys of an id to the batch, and reports whether more may remain.
// A sub-key that was written since the drain started is left to the next drain, if the log after
// this drain's offset determines its value. That is not certain for a large value that has replaced
// another, because it may have been logged as a delta.
func (d *Drain) encodeSome(b *pebble.Batch, x *Trees) (more bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dropped {
		return false, nil
	}
	d.key = x.AppendKey(d.key[:0], nil)
	if chunks := x.oldDeleted.all(); d.chunk < len(chunks) {
		for sub := range subsOf(chunks[d.chunk]) {
			if err := d.write(b, sub, nil); err != nil {
				return false, err
			}
		}
		d.chunk++
		return true, nil
	}
	tree := x.oldTombstones
	if d.sets {
		tree, x.inFlight = x.taken, inFlightRange{any: true, from: d.batchStart}
	}
	c, minMark := tree.Cursor(), mark(x.savedUpTo+1, false)
	ok := c.SeekGE(d.from) && c.NextMarked(minMark)
	for n, start := 0, b.Len(); ok; ok = c.Next() && c.NextMarked(minMark) {
		if n++; n > DrainStep || b.Len()-start >= drainStepBytes {
			if d.from = bytes.Clone(c.Key()); d.sets {
				x.inFlight.to = d.from
			}
			return true, nil
		}
		if created := c.Mark()&1 == 1; c.Mark()>>1 > x.takenRound && (created || len(c.Value()) < delta.MinValue) {
			continue
		}
		if err := d.write(b, c.Key(), c.Value()); err != nil {
			return false, err
		}
	}
	return false, nil
}

// write adds a sub-key, or its deletion, to the batch.
func (d *Drain) write(b *pebble.Batch, sub, value []byte) error {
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

// AppendUnsaved appends the writes after the round savedUpTo to dst, in key order. The slot's lock
// must be held.
func (x *Trees) AppendUnsaved(dst []writeset.Op, a *arena.Arena, savedUpTo uint32) []writeset.Op {
	x.mu.Lock()
	from := len(dst)
	for _, l := range [...]struct {
		deleted          *subList
		tombstones, live *btree.Tree
	}{{x.oldDeleted, x.oldTombstones, x.oldLive}, {x.deleted, x.tombstones, x.live}} {
		for sub := range subsOf(l.deleted.all()...) {
			dst = append(dst, writeset.Op{Kind: writeset.OpDelete, Slot: x.Slot, Key: x.keyIn(a, sub)})
		}
		dst = appendMarked(dst, a, x.ValueID, l.tombstones, writeset.OpDelete, savedUpTo)
		dst = appendMarked(dst, a, x.ValueID, l.live, writeset.OpSet, savedUpTo)
	}
	x.mu.Unlock()
	writes := dst[from:]
	slices.SortStableFunc(writes, func(a, b writeset.Op) int { return bytes.Compare(a.Key, b.Key) })
	kept := writes[:0]
	for i := range writes {
		// The last write of a key wins.
		if i+1 == len(writes) || !bytes.Equal(writes[i].Key, writes[i+1].Key) {
			kept = append(kept, writes[i])
		}
	}
	return dst[:from+len(kept)]
}

func appendMarked(dst []writeset.Op, a *arena.Arena, v ValueID, tree *btree.Tree, kind writeset.Kind, savedUpTo uint32) []writeset.Op {
	c, minMark := tree.Cursor(), mark(savedUpTo+1, false)
	for ok := c.First() && c.NextMarked(minMark); ok; ok = c.Next() && c.NextMarked(minMark) {
		o := writeset.Op{Kind: kind, Slot: v.Slot, Key: v.keyIn(a, c.Key())}
		if kind == writeset.OpSet {
			o.Val = a.Copy(c.Value())
		}
		dst = append(dst, o)
	}
	return dst
}
