package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
)

// A large value is written in parts. What a transaction writes under an id that it was just given
// nobody else can see until a record refers to the id. So when that becomes much, it is committed
// ahead of the transaction, as a record of the log of its own, under the locks that the transaction
// holds:
//
//	first part        'g' id, sub-keys     the id is registered as a dead one: if nothing follows,
//	                                       it is reclaimed
//	further parts     sub-keys
//	the transaction   the rest of the sub-keys, the record that refers to the id, and 'g' id goes
//
// A transaction takes no more memory than a part, however large the value, and others commit in
// between.

// PartBytes is a good size for a part: it is committed in some milliseconds, in which nobody else
// commits.
const PartBytes = 1 << 20

// opBytes is about what an operation takes in memory besides key and value.
const opBytes = 128

// making is the value that a transaction is writing.
type making struct {
	valueID
	from  int // no write of it comes before this one in the write set
	bytes int // of memory that its writes take
}

// WriteInParts has large values written in parts of about so many bytes of memory, 0 for never. The
// transaction then waits, in the midst of a command, for a store that is stalled.
func (t *Txn) WriteInParts(bytes int) { t.partBytes = bytes }

// begin notes that a value is about to be written under a fresh id.
func (t *Txn) begin(slot uint16, id uint64) {
	t.making = making{valueID: valueID{slot, id}, from: len(t.set.ops)}
}

// wrote notes a write of n bytes under an id, and commits a part that is full.
func (t *Txn) wrote(slot uint16, id uint64, n int) error {
	m := &t.making
	if t.partBytes == 0 || t.set.flush > 0 || m.valueID != (valueID{slot, id}) {
		return nil
	}
	if m.bytes += n + opBytes; m.bytes < t.partBytes {
		return nil
	}
	return t.commitPart()
}

// commitPart commits what has been written of the value in the making.
func (t *Txn) commitPart() error {
	m := &t.making
	p, err := t.beginPart()
	if err != nil {
		return err
	}
	t.arena.used -= t.set.moveTo(&p.set, m.from, keys.AppendSub(nil, m.slot, m.id, nil))
	t.own.reset()
	m.bytes = 0
	return t.endPart(m.valueID)
}

// beginPart returns the transaction that commits a part of a value, when the store takes one.
func (t *Txn) beginPart() (*Txn, error) {
	// Nothing that ends a stall needs a slot's lock.
	if err := t.s.admit(context.Background(), t.s.tryAdmitWrite); err != nil {
		return nil, err
	}
	if t.part == nil {
		t.part = t.s.NewTxn()
	}
	return t.part, nil
}

// endPart commits the part. With its first part a value is registered as a dead one.
func (t *Txn) endPart(v valueID) error {
	p := t.part
	if !slices.Contains(t.parted, v) {
		t.parted = append(t.parted, v)
		const many = reclaimByPoint + 1
		p.write(opSet, v.slot, keys.AppendGarbage(nil, v.slot, v.id), binary.AppendUvarint(nil, many))
	}
	given := t.touched.at(v.slot)
	p.touched.at(v.slot).firstID = given.firstID
	if err := p.Commit(); err != nil {
		return err
	}
	given.firstID = 0 // the ids that were given are stored, and known to be fresh, once
	t.latestOK = false
	t.dependOn(p.Barrier())
	return nil
}

// refer notes that a record is written that refers to an id, or to none.
func (t *Txn) refer(slot uint16, id uint64) {
	v := valueID{slot, id}
	if t.making.valueID == v {
		t.making = making{}
	}
	if slices.Contains(t.parted, v) {
		t.write(opDelete, slot, keys.AppendGarbage(t.arena.alloc(16)[:0], slot, id), nil)
	}
}

// moveTo moves the operations from `from` on whose keys begin with prefix, and returns the bytes of
// their keys and values.
func (w *writeSet) moveTo(to *writeSet, from int, prefix []byte) (size int) {
	last := slices.Clone(w.ops[from:])
	for len(w.ops) > from {
		w.pop()
	}
	for _, o := range last {
		if bytes.HasPrefix(o.key, prefix) {
			size += len(o.key) + len(o.val)
			to.addCopy(&o)
		} else {
			w.addCopy(&o)
		}
	}
	return size
}
