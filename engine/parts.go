package engine

import (
	"context"
	"encoding/binary"

	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// A large value is written in parts. Sub-keys under a newly allocated id are invisible to other
// transactions until a record refers to the id. Once they exceed a size limit, they are therefore
// committed ahead of the transaction, as a separate log record, under the transaction's locks:
//
//	first part        'g' id, sub-keys     the id is marked dead, so that it is reclaimed if the
//	                                       transaction never commits
//	further parts     sub-keys
//	the transaction   the remaining sub-keys, the record that refers to the id, deletion of 'g' id
//
// A transaction thus needs no more memory than one part, regardless of the value's size, and other
// transactions can commit between the parts.

// PartBytes is the recommended size of a part. Committing one blocks other commits for a few
// milliseconds.
const PartBytes = 1 << 20

// opBytes is the approximate memory overhead of an op, excluding its key and value.
const opBytes = 128

// pendingValue is the value that a transaction is writing under a new id.
type pendingValue struct {
	subtree.ValueID
	from  int // its writes are at or after this index of the write set
	bytes int // memory used by its writes
}

// WriteInParts makes the transaction commit large values in parts that use about this many bytes of
// memory; 0 disables that. If enabled, the transaction may block on a write stall in the middle of
// a command.
func (t *Txn) WriteInParts(bytes int) { t.partBytes = bytes }

// OnStall sets a function that is called before and after a part waits for a write stall. For the
// server.
func (t *Txn) OnStall(fn func(waits bool)) { t.onStall = fn }

// writesInParts reports whether parts may be committed. A pending FLUSHALL would delete them.
func (t *Txn) writesInParts() bool { return t.partBytes > 0 && !t.set.Flushed() }

// HasDiskSpace reports whether a value of this size fits in the log and in the store without using
// the free space reserve. Parts never use the reserve, even if the transaction deletes data.
func (t *Txn) HasDiskSpace(bytes uint64) bool {
	free, reserve := t.s.DiskSpace()
	return !t.s.admission.space.Low() && free > reserve && (free-reserve)/2 > bytes
}

// beginValue records that a value is about to be written under a new id.
func (t *Txn) beginValue(slot uint16, id uint64) {
	t.pending = pendingValue{Slot: slot, ID: id, from: t.set.Len()}
}

// isPending reports whether commitPart may take an op from the write set.
func (t *Txn) isPending(o *writeset.Op) bool {
	return t.pending.ID != 0 && t.writesInParts() && o.IsPoint(keys.KindSub) && subtree.OwnerOf(o) == t.pending.ValueID
}

// noteSubWrite accounts for a write of n bytes under an id, and commits the current part if it is
// full.
func (t *Txn) noteSubWrite(slot uint16, id uint64, n int) error {
	m := &t.pending
	if !t.writesInParts() || m.ValueID != (subtree.ValueID{Slot: slot, ID: id}) {
		return nil
	}
	if m.bytes += n + opBytes; m.bytes < t.partBytes && (t.maxPartBytes == 0 || m.bytes < t.maxPartBytes) {
		return nil
	}
	return t.commitPart()
}

// commitPart commits the buffered writes of the pending value.
func (t *Txn) commitPart() error {
	m := &t.pending
	p, err := t.beginPart()
	if err != nil {
		return err
	}
	t.arena.Release(t.set.MoveTo(&p.set, m.from, keys.AppendSub(nil, m.Slot, m.ID, nil)))
	m.bytes = 0
	return t.endPart(m.ValueID)
}

// beginPart waits for admission, and returns the transaction that commits a part.
func (t *Txn) beginPart() (*Txn, error) {
	if t.onStall != nil && t.s.admission.stalled.active.Load() {
		t.onStall(true)
		defer t.onStall(false)
	}
	// Waiting under the slot's lock is safe, because ending a stall needs no slot lock.
	if err := t.s.admission.wait(context.Background(), t.s.admission.tryWrite); err != nil {
		return nil, err
	}
	if t.part == nil {
		t.part = t.s.NewTxn()
	}
	return t.part, nil
}

// endPart commits the part. The first part of a value also marks its id dead.
func (t *Txn) endPart(v subtree.ValueID) error {
	p := t.part
	if !t.partialIDs[v] {
		if t.partialIDs == nil {
			t.partialIDs = map[subtree.ValueID]bool{}
		}
		t.partialIDs[v] = true
		const many = maxPointDeletes + 1
		p.write(writeset.OpSet, v.Slot, keys.AppendGarbage(nil, v.Slot, v.ID), binary.AppendUvarint(nil, many))
	}
	change := t.touched.At(v.Slot)
	p.touched.At(v.Slot).FirstID = change.FirstID
	if err := p.Commit(); err != nil {
		return err
	}
	// The id allocation has been committed with the part, so the ids no longer count as newly
	// allocated.
	change.FirstID = 0
	t.latestOK = false
	t.dependOn(p.Barrier())
	return nil
}

// noteReference records that a meta record that refers to this id is being written. The id may be
// 0.
func (t *Txn) noteReference(slot uint16, id uint64) {
	v := subtree.ValueID{Slot: slot, ID: id}
	if t.pending.ValueID == v {
		t.pending = pendingValue{}
	}
	if t.partialIDs != nil && t.partialIDs[v] {
		t.write(writeset.OpDelete, slot, keys.AppendGarbage(t.arena.Alloc(16)[:0], slot, id), nil)
	}
}
