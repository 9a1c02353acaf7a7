package engine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// Format of a SlotBatch:
//
//	0  crc     4  CRC-32C of the remaining bytes, little endian
//	4  format  1  the data format of the source; the target raises its own to it
//	5  operations, in Pebble's batch format:
//	   kind(1) key length(uvarint) key, and except for a deletion: length(uvarint) value
//
// The kind is 0 for a deletion, 1 for a write, and 15 for a range deletion, whose value is its
// exclusive end. Keys and values are in their stored form (see package keys), with three exceptions
// that make them portable between stores:
//
//   - Keys and counters use logical database numbers.
//   - Counters are stored under 'a' instead of 'c'.
//   - A range deletion of an entire slot starts after 'a'.
const (
	slotBatchHeader = 5
	// slotBatchFormat is the format byte of batches that do not depend on the data format.
	slotBatchFormat = 1
	// slotBatchBytes is the size at which a batch is emitted. Applying one holds the commit mutex
	// for about a millisecond.
	slotBatchBytes = 256 << 10
	// maxOpHeader is the maximum encoded size of an operation, excluding its key and value.
	maxOpHeader = 1 + 2*binary.MaxVarintLen32
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// batchWriter packs operations into batches.
type batchWriter struct {
	buf  []byte
	emit func(SlotBatch) error
	// source is the store whose data format the batches carry, or nil.
	source *Store
}

// Format returns the data format that a store needs in order to import the batch.
func (b SlotBatch) Format() int {
	if len(b) < slotBatchHeader {
		return 0
	}
	return int(b[4])
}

// add appends an operation. db replaces the database in the key.
func (w *batchWriter) add(kind writeset.Kind, key, val []byte, db uint8) error {
	if size := len(w.buf) + maxOpHeader + len(key) + len(val); size > slotBatchBytes && len(w.buf) > slotBatchHeader {
		if err := w.flush(); err != nil {
			return err
		}
	}
	if len(w.buf) == 0 {
		if w.buf == nil {
			w.buf = make([]byte, 0, slotBatchBytes)
		}
		w.buf = append(w.buf, 0, 0, 0, 0, slotBatchFormat)
	}
	at := len(w.buf) + 1 + keys.UvarintLen(uint64(len(key)))
	w.buf = writeset.AppendOp(w.buf, kind, key, val)
	if kind != writeset.OpDeleteRange {
		keys.SetDB(w.buf[at:at+len(key)], db)
	}
	return nil
}

// flush emits the current batch, unless it is empty.
func (w *batchWriter) flush() error {
	if len(w.buf) <= slotBatchHeader {
		return nil
	}
	if w.source != nil {
		w.buf[4] = byte(w.source.Format())
	}
	binary.LittleEndian.PutUint32(w.buf, crc32.Checksum(w.buf[4:], castagnoli))
	err := w.emit(w.buf)
	if cap(w.buf) > 2*slotBatchBytes {
		w.buf = nil
	}
	w.buf = w.buf[:0]
	return err
}

// decodedBatch is a verified SlotBatch, converted for use as a log record.
type decodedBatch struct {
	slots  []uint16 // ascending
	repr   []byte   // a Pebble batch whose header lacks the count
	count  uint64
	format int            // data format that the target needs
	table  *dbtable.Table // used to translate the database numbers

	lastSlot int
	counters keys.Counters
	val      []byte
}

// decodeBatch verifies an untrusted batch, and translates its database numbers with table. The
// result writes only to the slots that it lists.
func decodeBatch(b SlotBatch, table *dbtable.Table) (*decodedBatch, error) {
	switch {
	case len(b) <= slotBatchHeader || len(b) > MaxSlotBatch:
		return nil, fmt.Errorf("%w: %d bytes", ErrBatch, len(b))
	case binary.LittleEndian.Uint32(b) != crc32.Checksum(b[4:], castagnoli):
		return nil, fmt.Errorf("%w: checksum mismatch", ErrBatch)
	case b.Format() < 1 || b.Format() > MaxFormat:
		return nil, fmt.Errorf("%w: %d, this version supports up to %d", ErrBatchVersion, b.Format(), MaxFormat)
	}
	d := &decodedBatch{table: table, format: b.Format(), lastSlot: -1}
	d.repr = make([]byte, logrecord.BatchHeader, logrecord.BatchHeader+len(b)+64)
	reader := batchrepr.Reader(b[slotBatchHeader:])
	for {
		kind, key, val, ok, err := reader.Next()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBatch, err)
		}
		if !ok {
			break
		}
		if err := d.add(kind, key, val); err != nil {
			return nil, err
		}
	}
	if d.count == 0 {
		return nil, fmt.Errorf("%w: it is empty", ErrBatch)
	}
	slices.Sort(d.slots)
	d.slots = slices.Compact(d.slots)
	return d, nil
}

// add verifies, translates and appends an operation.
func (d *decodedBatch) add(kind pebble.InternalKeyKind, key, val []byte) error {
	var op writeset.Kind
	var err error
	switch kind {
	case pebble.InternalKeyKindSet:
		op = writeset.OpSet
	case pebble.InternalKeyKindDelete:
		op = writeset.OpDelete
	case pebble.InternalKeyKindRangeDelete:
		op = writeset.OpDeleteRange
	default:
		return fmt.Errorf("%w: operation of kind %d", ErrBatch, kind)
	}
	if len(key) < 3 || key[0] >= keys.Slots>>8 {
		return fmt.Errorf("%w: a key outside of all slots", ErrBatch)
	}
	slot := binary.BigEndian.Uint16(key)
	if op == writeset.OpDeleteRange {
		end := keys.AppendSlot(make([]byte, 0, 2), int(slot)+1)
		if keys.Kind(key[2]) <= keys.KindImport || bytes.Compare(key, val) >= 0 || bytes.Compare(val, end) > 0 {
			return fmt.Errorf("%w: a range deletion outside of slot %d", ErrBatch, slot)
		}
	} else if val, err = d.verify(op, key, val); err != nil {
		return err
	}
	if int(slot) != d.lastSlot {
		d.slots = append(d.slots, slot)
		d.lastSlot = int(slot)
	}
	at := len(d.repr) + 1 + keys.UvarintLen(uint64(len(key)))
	d.repr = writeset.AppendOp(d.repr, op, key, val)
	if op != writeset.OpDeleteRange {
		d.translate(d.repr[at : at+len(key)])
	}
	d.count++
	return nil
}

// verify returns the value to be stored for an entry, or an error if the entry may not be imported.
func (d *decodedBatch) verify(op writeset.Kind, key, val []byte) ([]byte, error) {
	p, ok := keys.Parse(key)
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: a key that does not parse", ErrBatch)
	case p.DB >= dbtable.MaxLogical:
		return nil, fmt.Errorf("%w: database %d", ErrBatch, p.DB)
	}
	switch p.Kind {
	case keys.KindMeta:
		if p.Hash != keys.Hash(p.Name) || keys.Slot(p.Name) != p.Slot {
			return nil, fmt.Errorf("%w: slot %d: a key with the wrong slot or hash", ErrBatch, p.Slot)
		}
		var h keys.Header
		if op == writeset.OpSet {
			if _, err := h.Decode(val); err != nil {
				return nil, fmt.Errorf("%w: slot %d: %w", ErrBatch, p.Slot, err)
			}
			d.format = max(d.format, h.Type.Format())
		}
	case keys.KindExpiry:
		if keys.Slot(p.Name) != p.Slot {
			return nil, fmt.Errorf("%w: slot %d: an expiry entry for another slot's key", ErrBatch, p.Slot)
		}
	case keys.KindImport:
		return d.verifyCounters(op, p.Slot, val)
	case keys.KindCounters:
		return nil, fmt.Errorf("%w: slot %d: counters", ErrBatch, p.Slot)
	}
	return val, nil
}

// verifyCounters verifies counters and re-encodes them with physical database numbers.
func (d *decodedBatch) verifyCounters(op writeset.Kind, slot uint16, val []byte) ([]byte, error) {
	c := &d.counters
	rest, err := c.Decode(val)
	if op != writeset.OpSet || err != nil || len(rest) > 0 || c.NextID == 0 {
		return nil, fmt.Errorf("%w: slot %d: malformed counters", ErrBatch, slot)
	}
	for i := range c.DBs {
		if c.DBs[i].DB >= dbtable.MaxLogical {
			return nil, fmt.Errorf("%w: slot %d: database %d", ErrBatch, slot, c.DBs[i].DB)
		}
		c.DBs[i].DB = d.table.Physical[c.DBs[i].DB]
	}
	slices.SortFunc(c.DBs, func(a, b keys.DBCounters) int { return int(a.DB) - int(b.DB) })
	d.val = c.Append(d.val[:0])
	return d.val, nil
}

// translate replaces the logical database in a key with the physical one.
func (d *decodedBatch) translate(key []byte) {
	if p, _ := keys.Parse(key); p.Kind == keys.KindMeta || p.Kind == keys.KindExpiry {
		keys.SetDB(key, d.table.Physical[p.DB])
	}
}
