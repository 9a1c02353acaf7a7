package engine

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// NewID allocates a new id for sub-keys in a slot.
func (t *Txn) NewID(slot uint16) (uint64, error) {
	if err := t.writeError(slot); err != nil {
		return 0, err
	}
	st := &t.s.slots[slot]
	id := st.nextID
	if ts := t.touched.At(slot); ts.FirstID == 0 {
		ts.FirstID = id
	}
	st.nextID++
	t.beginValue(slot, id)
	return id, nil
}

// GetSub returns the value of a sub-key (a chunk or an element) of an id, and whether it exists.
func (t *Txn) GetSub(slot uint16, id uint64, sub []byte) (value []byte, found bool, err error) {
	value, _, found, err = t.GetSubSkipping(slot, id, sub, keys.SkipNone)
	return value, found, err
}

// GetSubSkipping is like GetSub, but returns a summary instead of reading a separated value that
// skip selects. skipped is zero if it returns the value.
func (t *Txn) GetSubSkipping(slot uint16, id uint64, sub []byte, skip keys.Skip) (value []byte, skipped keys.Summary, found bool, err error) {
	if err := t.lockForRead(slot); err != nil {
		return nil, skipped, false, err
	}
	t.keyBuf = keys.AppendSub(t.keyBuf[:0], slot, id, sub)
	hash := uint64(0)
	if t.set.Len() > 0 {
		hash = writeset.Hash(t.keyBuf)
		if v, exists, written := t.set.Get(hash, t.keyBuf); written {
			return v, skipped, exists, nil
		}
	}
	if t.hidden(slot) {
		if t.readsImport(slot) {
			v, err := t.s.db.GetCopy(t.keyBuf)
			return v, skipped, v != nil, err
		}
		return nil, skipped, false, nil
	}
	t.elements = true
	owner := subtree.ValueID{Slot: slot, ID: id}
	l := t.layersOf(owner)
	var at btree.Hint
	if t.mayWrite(slot) {
		at = t.hints.Find(owner, l, sub)
	} else if !t.detached {
		at = t.hints.Expected(owner, sub)
	}
	if v, known := l.Get(at, sub); known {
		t.s.reads.noteHit()
		if v == nil {
			return nil, skipped, false, nil
		}
		return t.arena.Copy(v), skipped, true, nil
	}
	if t.detached {
		value, found, err = t.getDetached(t.keyBuf)
		return value, skipped, found, err
	}
	if hash == 0 {
		hash = writeset.Hash(t.keyBuf)
	}
	if v, known := t.readNeighbour(slot, hash, t.keyBuf); known {
		return v, skipped, v != nil, nil
	}
	if v, known := t.s.records.Get(&t.arena, hash, t.keyBuf); known {
		t.s.reads.noteHit()
		return v, skipped, v != nil, nil
	}
	value, skipped, err = t.readOnce(slot, hash, t.keyBuf, skip)
	return value, skipped, value != nil || skipped.Len > 0, err
}

// PeekSub is like GetSub, but the value is valid only until the next call of PeekSub. Any number of
// calls therefore take constant memory.
func (t *Txn) PeekSub(slot uint16, id uint64, sub []byte) ([]byte, bool, error) {
	t.peeked.Reset()
	t.arena, t.peeked = t.peeked, t.arena
	defer func() { t.arena, t.peeked = t.peeked, t.arena }()
	return t.GetSub(slot, id, sub)
}

// PutSub writes a sub-key of an id.
func (t *Txn) PutSub(slot uint16, id uint64, sub, value []byte) error {
	return t.PutSubParts(slot, id, sub, value)
}

// PutSubParts is like PutSub for the concatenation of parts, which saves the caller a copy.
func (t *Txn) PutSubParts(slot uint16, id uint64, sub []byte, parts ...[]byte) error {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	if err := t.writeError(slot); err != nil {
		return err
	}
	switch n := len(sub) + size; {
	case n > MaxElement:
		return ErrElement
	case t.heldBytes()+n > MaxTxnBytes:
		return ErrTooLarge
	}
	if err := t.chargeWrite(len(sub) + size); err != nil {
		return err
	}
	key := keys.AppendSub(t.arena.Alloc(subtree.SubPrefixLen + len(sub))[:0], slot, id, sub)
	value := t.arena.Alloc(size)[:0]
	for _, p := range parts {
		value = append(value, p...)
	}
	t.write(writeset.OpSet, slot, key, value).Hint = t.hints.Of(sub)
	return t.noteSubWrite(slot, id, len(key)+len(value))
}

// DeleteSub deletes a sub-key of an id. It is not an error if the sub-key does not exist.
func (t *Txn) DeleteSub(slot uint16, id uint64, sub []byte) error {
	if err := t.writeError(slot); err != nil {
		return err
	}
	if err := t.chargeWrite(len(sub)); err != nil {
		return err
	}
	key := keys.AppendSub(t.arena.Alloc(subtree.SubPrefixLen + len(sub))[:0], slot, id, sub)
	t.write(writeset.OpDelete, slot, key, nil).Hint = t.hints.Of(sub)
	return t.noteSubWrite(slot, id, len(key))
}

// DeleteSubRange deletes the sub-keys of an id in a range. It is a single write in the log
// regardless of their number, but slightly slows down every later reader of the range, so use it
// for hundreds of sub-keys rather than a few.
//
// WalkSub no longer sees the deleted sub-keys, but GetSub may still return one until it is written
// again. A caller that uses both DeleteSubRange and GetSub must determine from the header which
// sub-keys are live.
func (t *Txn) DeleteSubRange(slot uint16, id uint64, r SubRange) error {
	if err := t.writeError(slot); err != nil {
		return err
	}
	t.pending = pendingValue{} // a part would be committed before the deletion
	lower, upper := subtree.ValueID{Slot: slot, ID: id}.Bounds(r.From, r.To)
	for _, i := range slices.Clone(t.set.WritesIn(slot, subScope(lower, upper), lower, upper)) {
		if o := &t.set.Ops()[i]; o.Kind == writeset.OpSet {
			t.write(writeset.OpDelete, slot, o.Key, nil)
		}
	}
	for o := range t.set.LivePacked(lower, upper) {
		if o.Kind != writeset.OpSet {
			continue
		}
		if err := t.chargeWrite(len(o.Key)); err != nil {
			return err
		}
		t.write(writeset.OpDelete, slot, t.arena.Copy(o.Key), nil)
	}
	t.touched.At(slot)
	t.set.AddUnindexed(writeset.Op{Kind: writeset.OpDeleteRange, Slot: slot, Key: lower, Val: upper})
	return nil
}

// SubRange is the range [From, To) of an id's sub-keys. A nil To means no upper bound.
type SubRange struct {
	From, To []byte
	// KeysOnly makes an iteration pass nil instead of reading values, which may be in blob files.
	KeysOnly bool
	// Substitute, if not nil, is called before a separated value is read. If it returns a value,
	// the iteration passes that instead.
	Substitute func(sub []byte, s keys.Summary) []byte
	// Entire is a hint that the iteration will not stop early, so that it can read further ahead.
	Entire bool
}

// ScanSub calls fn for the sub-keys of id at or after from, in ascending order, until fn returns
// false. The slices are valid only during the call, and fn must not write to the transaction.
func (t *Txn) ScanSub(slot uint16, id uint64, from []byte, fn func(sub, value []byte) bool) error {
	return t.WalkSub(slot, id, SubRange{From: from}, false, fn)
}

// WalkSub calls fn for the sub-keys of id in a range, in ascending or (if reverse) descending
// order, until fn returns false. The slices are valid only during the call, and fn must not write
// to the transaction.
func (t *Txn) WalkSub(slot uint16, id uint64, r SubRange, reverse bool, fn func(sub, value []byte) bool) error {
	t.iterSteps = 0
	if r.To != nil && bytes.Compare(r.From, r.To) >= 0 {
		return nil
	}
	w, err := t.openSubIter(subtree.ValueID{Slot: slot, ID: id}, r, reverse)
	if err != nil {
		return err
	}
	if tree, only := w.Only(); only && t.onStep == nil {
		w.busy = false
		if r.KeysOnly {
			all := fn
			fn = func(sub, _ []byte) bool { return all(sub, nil) }
		}
		tree.Walk(r.From, r.To, reverse, fn)
		return t.Err()
	}
	store := w.Store()
	for ok := w.First(); ok && !t.Interrupted(); ok = w.Next() {
		v, err := w.valueFor(&r)
		if err != nil {
			_ = w.close()
			return err
		}
		if !fn(w.Key(), v) {
			break
		}
		// If the command has exceeded its memory limit, the reply is incomplete. Do not call
		// onStep, which would send it.
		if err = t.Err(); err == nil && t.onStep != nil && w == &t.iter {
			err = t.runOnStep(w)
		}
		if err != nil {
			_ = w.close()
			return err
		}
	}
	if t.Interrupted() {
		_ = w.close()
		return errInterrupted
	}
	if store != nil && !t.detached { // if detached, the iterator may have been replaced or closed
		t.iterSteps = store.Steps()
		t.recordIterCost(w)
	}
	return w.close()
}

// valueFor returns the current value, or its replacement as specified by r.
func (w *subIter) valueFor(r *SubRange) (value []byte, err error) {
	if !r.KeysOnly && r.Substitute == nil {
		return w.Value()
	}
	summary := w.Summary()
	if summary.Len > 0 && !r.KeysOnly {
		value = r.Substitute(w.Key(), summary)
	}
	if value == nil && !r.KeysOnly {
		return w.Value()
	}
	w.skipped = w.skipped || summary.Len > 0
	return value, nil
}

// recordIterCost records the gaps and the cost of an iteration in Pebble, to speed up later
// iterations over the id.
func (t *Txn) recordIterCost(w *subIter) {
	if w.Store().Error() != nil {
		return
	}
	if w.FoundGaps() {
		t.s.records.NoteGaps(&w.Iter)
		t.latestOK = false
	}
	if !w.skipped { // making the collection resident would read the skipped values
		t.noteSteps(w.ValueID, t.iterSteps)
	}
}

// IterSteps returns the number of sub-key versions, including tombstones, that the last WalkSub
// stepped over in Pebble. For the server.
func (t *Txn) IterSteps() int { return t.iterSteps }

// ExpectSubs declares the sub-keys that are about to be looked up, and possibly written, in this
// order, so that they can be prefetched. Pass at most PrefetchKeys of them; the first 8 bytes of
// each are sufficient. It does nothing unless the slot is locked.
func (t *Txn) ExpectSubs(slot uint16, id uint64, subs [][]byte) {
	if t.Locked(slot) {
		owner := subtree.ValueID{Slot: slot, ID: id}
		t.hints.Expect(owner, t.layersOf(owner), subs)
	}
}

// derivedEntry is a value of the derived cache.
type derivedEntry struct {
	subtree.ValueID
	value any
}

// Derived returns the value that SetDerived cached for an id, or nil if there is none.
func (t *Txn) Derived(slot uint16, id uint64) any {
	if t.derived.value != nil && t.derived.ValueID == (subtree.ValueID{Slot: slot, ID: id}) {
		return t.derived.value
	}
	value := t.s.derived.Get(slot, id)
	if value != nil {
		t.cacheDerived(slot, id, value)
	}
	return value
}

// SetDerived caches a value that was computed from the sub-keys of an id and occupies the given
// number of bytes. It may be evicted at any time.
func (t *Txn) SetDerived(slot uint16, id uint64, value any, bytes int) {
	t.s.derived.Set(slot, id, value, bytes)
	t.cacheDerived(slot, id, value)
}

// cacheDerived keeps a reference to a value in the transaction, if the slot is write-locked. No
// other transaction can change the value until that lock is released.
func (t *Txn) cacheDerived(slot uint16, id uint64, value any) {
	if t.mayWrite(slot) {
		t.derived = derivedEntry{subtree.ValueID{Slot: slot, ID: id}, value}
	}
}
