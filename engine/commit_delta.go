package engine

import (
	"bytes"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// A commit logs a large value as a delta if it resembles the key's committed value, its base. The
// base comes from memory, or from a copy of what the transaction has read from disk; a commit never
// reads. A record that is overwritten without being read is logged whole, so that it costs a
// replica no read either, and replaces a corrupt copy there.

const (
	// maxBaseBytes limits the copies of a transaction, except for those of large elements. Each copy
	// that is used saves as much memory in the log record.
	maxBaseBytes = 4 << 20
	// maxNotedReads limits the records whose reads a transaction remembers.
	maxNotedReads = 16 << 10
)

// deltaEncoder is a transaction's state for logging deltas. Its maps are indexed by a key's hash.
type deltaEncoder struct {
	read   map[uint64]struct{} // large records that Get has returned
	bases  map[uint64]deltaBase
	copies arena.Arena
	// omitted is the number of bytes that deltas have saved in the payload.
	omitted       int
	largeCopies   int    // size of the copies that chargeLargeBase has admitted
	inStaleSlot   bool   // the commit writes to a slot that has a stale key
	base, encoded []byte // scratch space
}

// deltaBase is a value that was read from disk. It is current while its slot has the same offset.
type deltaBase struct {
	key, value []byte
	offset     Offset
}

func (e *deltaEncoder) reset() {
	const retainedKeys, retainedBytes = 256, 256 << 10
	switch n := len(e.read) + len(e.bases); {
	case n > retainedKeys || max(e.copies.Used(), cap(e.base), cap(e.encoded)) > retainedBytes:
		e.copies.Recycle()
		*e = deltaEncoder{}
	case n > 0:
		clear(e.read)
		clear(e.bases)
		e.copies.Reset()
	}
}

// mayLogDeltas is a quick check that precedes any work for a delta. Background work starts before
// OnFormatRaise is called, so it could not be vetoed.
func (t *Txn) mayLogDeltas(slot uint16) bool {
	return t.mayWrite(slot) && !t.background && t.s.deltas.enabled.Load() && t.s.slots[slot].wholeValues.Load() == 0
}

// noteLargeRead permits a delta for the record in the memo.
func (t *Txn) noteLargeRead(slot uint16) {
	if e := &t.deltas; t.mayLogDeltas(slot) && len(e.read) < maxNotedReads {
		if e.read == nil {
			e.read = map[uint64]struct{}{}
		}
		e.read[t.memo.hash] = struct{}{}
	}
}

// readOnce is like read, but keeps a large value that the transaction may go on to change.
func (t *Txn) readOnce(slot uint16, hash uint64, key []byte, skip keys.Skip) ([]byte, keys.Summary, error) {
	if value := t.keptBase(slot, hash, key); value != nil {
		return t.arena.Copy(value), keys.Summary{}, nil
	}
	value, skipped, err := t.read(slot, hash, key, skip)
	if len(value) >= delta.MinValue {
		t.keepBase(slot, hash, key, value)
	}
	return value, skipped, err
}

func (t *Txn) keptBase(slot uint16, hash uint64, key []byte) []byte {
	if b, ok := t.deltas.bases[hash]; ok && b.offset == t.s.slots[slot].offset && bytes.Equal(b.key, key) {
		return b.value
	}
	return nil
}

// keepBase copies a value that was read from disk, unless the record cache has kept it.
func (t *Txn) keepBase(slot uint16, hash uint64, key, value []byte) {
	e, size := &t.deltas, len(key)+len(value)
	if !t.mayWrite(slot) || t.background || t.s.records.Has(hash, key) && !t.s.slots[slot].rangeDeleted {
		return
	}
	if e.copies.Used()+size > maxBaseBytes && !t.chargeLargeBase(slot, size) {
		return
	}
	if e.bases == nil {
		e.bases = map[uint64]deltaBase{}
	}
	e.bases[hash] = deltaBase{e.copies.Copy(key), e.copies.Copy(value), t.s.slots[slot].offset}
}

// chargeLargeBase charges for the copy of a large element beyond maxBaseBytes, and reports whether
// it has. It declines unless a write of the element would still fit, and the transaction has written
// about as much as it has copied.
func (t *Txn) chargeLargeBase(slot uint16, size int) bool {
	e, write := &t.deltas, (1+commitCopies)*size
	if size <= delta.MaxSmallValue || !t.mayLogDeltas(slot) || e.largeCopies > maxBaseBytes+t.set.Bytes() {
		return false
	}
	if t.meter != nil {
		if !t.meter.TryCharge(size + write + 2*unmeteredWrites) {
			return false
		}
		t.meter.Refund(write + 2*unmeteredWrites)
		t.covered, t.writes = t.covered+size, t.writes+size
	}
	e.largeCopies += size
	return true
}

// logDelta appends a write to the payload as a delta if possible, and reports whether it did.
func (t *Txn) logDelta(o *writeset.Op) bool {
	s, e := t.s, &t.deltas
	if !t.isEdit(o) || e.inStaleSlot || !s.deltas.permitted() {
		return false
	}
	prefix := 0
	if o.Meta { // for Delta.Header; the value's first byte can determine the type
		var h keys.Header
		value, _ := h.Decode(o.Val)
		prefix = min(len(o.Val)-len(value)+1, len(o.Val))
	}
	base, large := t.baseOf(o), len(o.Val) > delta.MaxSmallValue
	if large && len(base) == 0 { // a new element of zeros is not worth a newer format
		return false
	}
	var ok bool
	if e.encoded, ok = delta.Encode(e.encoded, base, o.Val, prefix); !ok {
		return false
	}
	if s.deltas.announce() != nil {
		s.deltas.suspend(announceRetry)
		return false
	}
	if large && s.raiseForLargeDeltas() != nil {
		return false
	}
	t.payload = logrecord.AppendOp(t.payload, delta.Kind, o.Key, e.encoded)
	t.count++
	e.omitted += len(o.Val) - len(e.encoded)
	return true
}

// isEdit reports whether an op changes a record that the transaction has read, or a sub-key of an
// existing value. No earlier operation of the log record may delete the base.
func (t *Txn) isEdit(o *writeset.Op) bool {
	if o.Kind != writeset.OpSet || !o.Meta && !o.InTrees || len(o.Val) > delta.MaxValue || !t.mayLogDeltas(o.Slot) || t.set.Flushed() {
		return false
	}
	if o.Meta {
		_, read := t.deltas.read[o.Hash]
		return read
	}
	return !t.allocated(subtree.OwnerOf(o)) && !t.set.MayDeleteByRange(o.Key)
}

// baseOf returns the committed value of an op's key. It is empty if that is absent or unknown.
func (t *Txn) baseOf(o *writeset.Op) []byte {
	if base := t.keptBase(o.Slot, o.Hash, o.Key); base != nil {
		return base
	}
	base, _ := t.s.committedValue(&t.deltas.base, o.Hash, o.Key)
	return base
}

// committedValue returns the value of a record or sub-key if memory determines it. The value may be
// in *buf, and is otherwise valid while the slot's lock is held.
func (s *Store) committedValue(buf *[]byte, hash uint64, key []byte) (value []byte, known bool) {
	if v, ok := subtree.OwnerOfKey(key); ok {
		l := s.records.Trees().Layers(v)
		value, known = l.Get(btree.Hint{}, key[v.PrefixLen():])
		if known || s.slots[v.Slot].rangeDeleted {
			return value, known
		}
	}
	*buf, known = s.records.Peek(*buf, hash, key)
	return *buf, known
}

// clearStale removes the markers of the stale keys that the record overwrites. It has no deltas.
func (t *Txn) clearStale() error {
	if !t.deltas.inStaleSlot {
		return nil
	}
	for _, ops := range t.record[1:] {
		if err := t.s.stale.Track(t.directBatch(), ops); err != nil {
			return err
		}
	}
	return nil
}

// Delta is the value of a log operation of the kind DeltaKind, which occurs only in records of the
// kind wal.KindDeltas. It holds the difference from the key's previous value. For the server.
type Delta []byte

// DeltaKind is the kind of a log operation whose value is a Delta. For the server.
const DeltaKind = delta.Kind

// Apply returns the new value. ok is false if it does not follow from base.
func (d Delta) Apply(base []byte) (value []byte, ok bool) { return delta.Delta(d).Apply(nil, base) }

// Yields reports whether value is the new value.
func (d Delta) Yields(value []byte) bool { return delta.Delta(d).Yields(value) }

// Header returns the new header of a meta record, and the number of bytes that follow it.
func (d Delta) Header() (h keys.Header, size int, err error) {
	prefix := delta.Delta(d).Prefix()
	rest, err := h.Decode(prefix)
	return h, delta.Delta(d).Len() - len(prefix) + len(rest), err
}

// DeltaBytes returns the total length of the values that the deltas of a log record stand for.
// For the server.
func DeltaBytes(rec *wal.Record) (n int, err error) {
	err = logrecord.EachDelta(rec, func(_ []byte, d delta.Delta) { n += d.Len() })
	return n, err
}
