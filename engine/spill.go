package engine

import (
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// The commands of a script or a transaction can each be small, and together change more sub-keys
// than fit in memory. Between two commands, such a transaction spills the values that it has
// changed most. It copies each to a new id, in parts (parts.go), and drops its writes under the old
// id. No committed record and no savepoint refers to the new id, so later spills commit the writes
// under it as further parts, without another copy. A later savepoint does refer to it, so a spill
// that follows one copies the value again.
//
// If that is not enough, the changes are distributed over many keys. The transaction then also
// spills the values that it has changed less, and has their data types move the values of large
// records to sub-keys, which can be committed in parts.

const (
	// minSpillMemory is the least memory that is worth a new id, whose own writes stay in memory.
	minSpillMemory = 4 << 10
	// maxSpillSteps limits the number of small values in a spill, each of which needs a pass over
	// the write set.
	maxSpillSteps = 1 << 27
	// spreadPartBytes is the size of the parts of a record's value. Less than that stays in memory.
	spreadPartBytes = 1 << 10
)

// maxSpillRatio limits the size of a copy, relative to the memory that it frees. Deletions have the
// higher limits of a rebuild.
const maxSpillRatio = 32

// maxRecopyRatio limits the total size of a transaction's repeated copies, relative to its memory
// limit. Its locks keep the earlier copies from being reclaimed.
const maxRecopyRatio = 16

// spillValue describes the transaction's writes to a value.
type spillValue struct {
	subtree.ValueID
	key  Key
	size uint64
	// memory is used by the writes after the savepoint, of which deletes is used by deletions.
	memory, deletes int
	// needsCopy is set if a rollback may restore the id.
	needsCopy bool
}

// spill frees memory if the transaction is close to its limit. After an error, the writes stay in
// memory, and any parts are reclaimed.
func (t *Txn) spill() {
	m, ok := t.meter.(LimitedMeter)
	if !ok || !t.writesInParts() || t.attempt.active || t.Err() != nil || t.fits(m, 0) {
		return
	}
	if t.writeMemory() < t.nextSpill && t.fold.savepoint >= t.spillSavepoint {
		return
	}
	_, limit := usage(m)
	t.pending = pendingValue{}
	values, growth := t.changedValues(limit / partShare)
	t.spillValues(values, growth, limit)
	if !t.fits(m, limit/rescanShare) {
		values, _ = t.changedValues(minSpillMemory)
		values = slices.DeleteFunc(values, func(v *spillValue) bool { return !v.worthCopying(limit) })
		t.spillValues(values[:min(len(values), maxSpillSteps/(t.set.Len()+len(values)+1))], growth, limit)
	}
	if !t.fits(m, limit/rescanShare) && growth <= int64(limit) && t.s.o.Spread != nil {
		t.spreadRecords()
		_, after := t.changedValues(limit)
		t.spreadGrowth += after - growth
	}
	t.nextSpill, t.spillSavepoint = t.writeMemory()+limit/rescanShare, t.fold.savepoint
}

// spillValues spills those values for which that is permitted. See changedValues for growth.
func (t *Txn) spillValues(values []*spillValue, growth int64, limit int) {
	spilled := map[subtree.ValueID]bool{}
	for _, v := range values {
		// The limit on growth keeps a runaway script from filling the disk.
		if growth > int64(limit) && v.deletes < v.memory/2 {
			continue
		}
		if !v.needsCopy {
			spilled[v.ValueID] = t.commitWritesUnder(v.ValueID, min(t.partBytes, limit/partShare)) == nil
		} else if v.worthCopying(limit) && t.hasSpaceToRebuild(v.size) && t.admitCopy(v, limit) {
			spilled[v.ValueID] = t.relocate(v) == nil
		}
	}
	if len(spilled) > 0 {
		t.foldWrites(spilled)
	}
}

// spreadRecords applies Options.Spread to the large records that were written after the savepoint.
func (t *Txn) spreadRecords() {
	var large []Key
	size := uint64(0)
	for _, o := range t.set.All(t.foldStart()) {
		if o.Meta && !o.Superseded && packedMemory(0, len(o.Val)) >= minSpillMemory {
			p, _ := keys.Parse(o.Key)
			large, size = append(large, Key{Slot: p.Slot, DB: p.DB, Name: p.Name}), size+uint64(len(o.Val))
		}
	}
	if len(large) == 0 || !t.hasSpaceToRebuild(size) {
		return
	}
	savepoint, maxPartBytes := t.fold.savepoint, t.maxPartBytes
	t.maxPartBytes = spreadPartBytes
	for _, k := range large {
		rec, _ := t.seek(k) // it is in the write set
		if rec == nil || rec.ID != 0 || expired(&rec.Header, t) {
			continue
		}
		if mark := t.Mark(); t.s.o.Spread(t, k, *rec) != nil {
			t.Rollback(mark)
			break
		}
	}
	t.fold.savepoint, t.maxPartBytes = savepoint, maxPartBytes
	t.foldWrites(nil)
}

func (v *spillValue) worthCopying(limit int) bool {
	return v.deletes >= limit/savingShare || v.size <= max(uint64(v.deletes)*maxRebuildRatio, uint64(v.memory)*maxSpillRatio)
}

// admitCopy reports whether a copy of v stays within maxRecopyRatio, and if so accounts for it.
func (t *Txn) admitCopy(v *spillValue, limit int) bool {
	if !t.partialIDs[v.ValueID] {
		return true
	}
	if t.recopied+v.size > uint64(limit)*maxRecopyRatio {
		return false
	}
	t.recopied += v.size
	return true
}

// changedValues returns the live values whose writes use at least minMemory, and the number of
// bytes that the transaction's commands add to the store.
func (t *Txn) changedValues(minMemory int) (values []*spillValue, growth int64) {
	from := t.foldStart()
	byID := map[subtree.ValueID]*spillValue{}
	of := func(id subtree.ValueID) *spillValue {
		if byID[id] == nil {
			byID[id] = &spillValue{ValueID: id}
		}
		return byID[id]
	}
	for i, o := range t.set.All(0) {
		p, _ := keys.Parse(o.Key)
		id := subtree.ValueID{Slot: p.Slot, ID: p.ID}
		switch growth += o.Delta.Bytes; {
		case o.Meta:
			var h keys.Header
			if _, err := h.Decode(o.Val); err != nil || h.ID == 0 {
				continue
			}
			v := of(subtree.ValueID{Slot: p.Slot, ID: h.ID})
			v.needsCopy = v.needsCopy || i < from
			if !o.Superseded && !expired(&h, t) {
				v.key, v.size = Key{Slot: p.Slot, DB: p.DB, Name: p.Name}, h.Spread()
				values = append(values, v)
			}
		case p.Kind != keys.KindSub:
		case i < from:
			of(id).needsCopy = true
		case !o.Superseded:
			v, memory := of(id), Deletes{Count: 1, Bytes: len(p.Sub) + len(o.Val)}.memory()
			if v.memory += memory; o.Kind != writeset.OpSet {
				v.deletes += memory
			}
		}
	}
	values = slices.DeleteFunc(values, func(v *spillValue) bool { return v.memory < minMemory })
	for _, v := range values {
		v.needsCopy = v.needsCopy || !t.partialIDs[v.ValueID]
	}
	return values, growth - t.spreadGrowth
}

// relocate copies a value, including the transaction's changes, to a new id.
func (t *Txn) relocate(v *spillValue) error {
	id, err := t.NewID(v.Slot)
	if err != nil {
		return err
	}
	t.pending = pendingValue{} // nothing is written through the write set
	b, err := t.Bulk(v.Slot, id)
	if err != nil {
		return err
	}
	defer b.Close()
	if err = b.Copy(v.Slot, v.ID); err == nil && b.n > 0 {
		err = b.commit()
	}
	if err != nil {
		return err
	}
	stored, err := t.seek(v.key)
	if stored == nil {
		return cmp.Or(err, ErrCorrupt)
	}
	rec := *stored
	rec.ID = id
	return t.Put(v.key, rec.Header, rec.Value)
}

// commitWritesUnder commits copies of the writes under an id, in parts of about partBytes. It keeps
// their order, because a range deletion must precede the later writes to its range.
func (t *Txn) commitWritesUnder(v subtree.ValueID, partBytes int) error {
	var p *Txn // nil between parts
	add := func(o *writeset.Op) (err error) {
		if p == nil {
			if p, err = t.beginPart(); err != nil {
				return err
			}
		}
		if o.Kind == writeset.OpDeleteRange {
			p.set.AddUnindexed(writeset.Op{Kind: o.Kind, Slot: o.Slot, Key: o.Key, Val: o.Val})
		} else {
			p.write(o.Kind, o.Slot, o.Key, o.Val)
		}
		if p.set.Bytes()+p.set.Len()*opBytes < partBytes {
			return nil
		}
		p = nil
		return t.endPart(v)
	}
	ops := t.set.Ops()
	for i := range ops {
		if o := &ops[i]; !o.Superseded && changesSubs(o) && subtree.OwnerOf(o) == v {
			if err := add(o); err != nil {
				return err
			}
		}
	}
	for o := range t.set.LivePacked(v.Bounds(nil, nil)) {
		if err := add(o); err != nil {
			return err
		}
	}
	if p == nil {
		return nil
	}
	return t.endPart(v)
}
