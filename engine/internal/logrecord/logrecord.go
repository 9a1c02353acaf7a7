// Package logrecord decodes, verifies and builds the payload of log records: a uvarint count,
// followed by that many operations in Pebble's batch format. Package log treats it as opaque.
package logrecord

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// BatchHeader is the length of a Pebble batch header (sequence number and count). Pebble modifies
// the header in place at commit, so log records omit it and prefix the operations with a uvarint
// count instead.
const BatchHeader = 12

// MaxTxnBytes is the maximum number of bytes that one transaction may write.
const MaxTxnBytes = 1 << 30

// Record is a verified log record and its operations.
type Record struct {
	wal.Verbatim
	Ops    []byte // a Pebble batch without its header
	Count  uint64
	Repr   []byte // Ops as a Pebble batch if they all go directly to Pebble, or nil
	World  bool   // needs the world lock
	Format int    // the data format that it raises the store to, or 0
	// Barrier is set if the record must be applied before later records are processed, because it
	// starts or ends a slot import or drops slots.
	Barrier bool
	Drops   []uint16 // slots that it empties, ascending; not set for FLUSHALL
	// WriteBack is set if the record has only point operations of the kinds that the drainer writes.
	WriteBack bool
	// DeltaBytes is the total length of the values that its deltas stand for.
	DeltaBytes int
	Index      []Ref // see DecodeIndexed
}

// Ref locates an operation.
type Ref struct {
	Offset uint32 // in Record.Ops
	Slot   uint16 // not less than keys.Slots for store-wide data
}

// Op returns an operation of a verified record.
func (r *Record) Op(ref Ref) (kind pebble.InternalKeyKind, key, value []byte) {
	reader := batchrepr.Reader(r.Ops[ref.Offset:])
	kind, key, value, _, _ = reader.Next()
	return kind, key, value
}

type slotSet [keys.Slots / 64]uint64

// Decode verifies a record's operations and determines which locks they need.
func (r *Record) Decode() error { return r.DecodeIndexed(nil) }

// DecodeIndexed is like Decode. Unless refs is nil, it appends a Ref for each operation to it, and
// sets r.Index to these.
func (r *Record) DecodeIndexed(refs *[]Ref) (err error) {
	if r.Kind == wal.KindTerm {
		return nil
	}
	if r.Count, r.Ops, err = Ops(&r.Record); err != nil {
		return err
	}
	r.World, r.WriteBack = r.Kind == wal.KindFlushAll, true
	var listed slotSet
	for _, slot := range r.Slots {
		if slot >= keys.Slots {
			return fmt.Errorf("%w: record at %d: lists slot %d", storeerr.ErrCorrupt, r.Start, slot)
		}
		listed[slot/64] |= 1 << (slot % 64)
	}
	n := 0
	for reader := batchrepr.Reader(r.Ops); len(reader) > 0; n++ {
		offset := len(r.Ops) - len(reader)
		kind, key, value, _, err := reader.Next()
		if err != nil {
			return fmt.Errorf("%w: record at %d: %w", storeerr.ErrCorrupt, r.Start, err)
		}
		if len(key) < 2 {
			return r.errKey()
		}
		if err := r.decodeOp(&listed, kind, key, value); err != nil {
			return err
		}
		if refs != nil {
			*refs = append(*refs, Ref{uint32(offset), binary.BigEndian.Uint16(key)})
		}
	}
	if uint64(n) != r.Count {
		return fmt.Errorf("%w: record at %d: %d operations instead of %d", storeerr.ErrCorrupt, r.Start, n, r.Count)
	}
	if refs != nil {
		r.Index = (*refs)[len(*refs)-n:]
	}
	r.Barrier = r.Barrier || r.World
	r.WriteBack = r.WriteBack && !r.Barrier
	return nil
}

func (r *Record) errKey() error {
	return fmt.Errorf("%w: record at %d: a key that does not parse", storeerr.ErrCorrupt, r.Start)
}

func (r *Record) decodeOp(listed *slotSet, kind pebble.InternalKeyKind, key, value []byte) (err error) {
	switch kind {
	case pebble.InternalKeyKindSet, pebble.InternalKeyKindDelete, pebble.InternalKeyKindRangeDelete:
	case delta.Kind:
		if err := r.decodeDelta(key, value); err != nil {
			return err
		}
	default:
		return fmt.Errorf("%w: record at %d: operation of kind %d", storeerr.ErrCorrupt, r.Start, kind)
	}
	slot := binary.BigEndian.Uint16(key)
	switch {
	case slot < keys.Slots:
	case string(key) == string(keys.FormatKey):
		r.World = true
		r.Format, err = DecodeFormat(value)
		return err
	case IsStoreWideKey(key):
		r.World = true
		return nil
	}
	ranged := kind == pebble.InternalKeyKindRangeDelete
	if r.World && ranged {
		return nil
	}
	p, ok := keys.Parse(key)
	if !ok && !ranged || slot >= keys.Slots {
		return r.errKey()
	}
	if listed[slot/64]&(1<<(slot%64)) == 0 {
		return fmt.Errorf("%w: record at %d: writes slot %d without listing it", storeerr.ErrCorrupt, r.Start, slot)
	}
	if DropsSlot(kind, key, value) {
		r.Drops = append(r.Drops, slot)
		r.Barrier = true
	}
	r.Barrier = r.Barrier || p.Kind == keys.KindImport
	drained := p.Kind == keys.KindMeta || p.Kind == keys.KindSub || p.Kind == keys.KindExpiry || p.Kind == keys.KindCounters
	r.WriteBack = r.WriteBack && drained && !ranged
	return nil
}

// DropsSlot reports whether an operation deletes an entire slot.
func DropsSlot(kind pebble.InternalKeyKind, from, to []byte) bool {
	return kind == pebble.InternalKeyKindRangeDelete && len(from) == 2 &&
		string(to) == string(keys.AppendSlot(nil, int(binary.BigEndian.Uint16(from))+1))
}

// Each calls fn for each operation.
func (r *Record) Each(fn func(kind pebble.InternalKeyKind, key, value []byte) error) error {
	reader := batchrepr.Reader(r.Ops)
	for {
		kind, key, value, ok, err := reader.Next()
		if err != nil {
			return fmt.Errorf("%w: record at %d: %w", storeerr.ErrCorrupt, r.Start, err)
		}
		if !ok {
			return nil
		}
		if err := fn(kind, key, value); err != nil {
			return err
		}
	}
}

// Drop adds an operation that empties a slot.
func (r *Record) Drop(slot uint16) {
	r.Add(writeset.OpDeleteRange, keys.AppendSlot(nil, int(slot)), keys.AppendSlot(nil, int(slot)+1))
	r.Drops = append(r.Drops, slot)
}

// Add appends an operation.
func (r *Record) Add(kind writeset.Kind, key, val []byte) {
	r.Ops = writeset.AppendOp(r.Ops, kind, key, val)
	r.Count++
}

// Ops returns the operations of a log record, as a Pebble batch without its header.
func Ops(rec *wal.Record) (count uint64, ops []byte, err error) {
	if rec.Kind != wal.KindBatch && rec.Kind != wal.KindFlushAll && rec.Kind != wal.KindDeltas {
		return 0, nil, fmt.Errorf("%w: record of unknown kind %d", storeerr.ErrCorrupt, rec.Kind)
	}
	count, n := binary.Uvarint(rec.Payload)
	if n <= 0 || count > 1<<31 {
		return 0, nil, fmt.Errorf("%w: record without a count", storeerr.ErrCorrupt)
	}
	return count, rec.Payload[n:], nil
}

// DecodeFormat decodes the value of keys.FormatKey.
func DecodeFormat(value []byte) (int, error) {
	switch {
	case len(value) != 1 || value[0] == 0:
		return 0, fmt.Errorf("%w: malformed data format", storeerr.ErrCorrupt)
	case value[0] > datadir.MaxFormat:
		return 0, fmt.Errorf("%w: the data has format %d, but this release reads up to %d: upgrade it", datadir.ErrInvalid, value[0], datadir.MaxFormat)
	}
	return int(value[0]), nil
}

// IsCatalogKey reports whether a stored key belongs to the catalog of search indexes.
func IsCatalogKey(key []byte) bool {
	_, _, ok := keys.ParseCatalog(key)
	return ok
}

// IsStoreWideKey reports whether a stored key is replicated, but belongs to no slot.
func IsStoreWideKey(key []byte) bool {
	switch string(key) {
	case string(keys.DatabasesKey), string(keys.LibrariesKey), string(keys.FormatKey), string(keys.StandbyKey):
		return true
	}
	return IsCatalogKey(key)
}
