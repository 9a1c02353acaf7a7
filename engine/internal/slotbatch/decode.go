package slotbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// Decoded is a verified batch, converted for use as a log record.
type Decoded struct {
	Slots  []uint16 // ascending
	Repr   []byte   // a Pebble batch whose header lacks the count
	Count  uint64
	Format int            // data format that the target needs
	Table  *dbtable.Table // used to translate the database numbers

	lastSlot int
	counters keys.Counters
	val      []byte
}

// Decode verifies an untrusted batch, and translates its database numbers with table. The
// result writes only to the slots that it lists.
func Decode(b []byte, table *dbtable.Table) (*Decoded, error) {
	switch {
	case len(b) <= HeaderLen || len(b) > MaxBytes:
		return nil, fmt.Errorf("%w: %d bytes", ErrInvalid, len(b))
	case binary.LittleEndian.Uint32(b) != crc32.Checksum(b[4:], castagnoli):
		return nil, fmt.Errorf("%w: checksum mismatch", ErrInvalid)
	case Format(b) < 1 || Format(b) > datadir.MaxStoredFormat:
		return nil, fmt.Errorf("%w: %d, this version supports up to %d", ErrVersion, Format(b), datadir.MaxStoredFormat)
	}
	d := &Decoded{Table: table, Format: Format(b), lastSlot: -1}
	d.Repr = make([]byte, logrecord.BatchHeader, logrecord.BatchHeader+len(b)+64)
	reader := batchrepr.Reader(b[HeaderLen:])
	for {
		kind, key, val, ok, err := reader.Next()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if !ok {
			break
		}
		if err := d.add(kind, key, val); err != nil {
			return nil, err
		}
	}
	if d.Count == 0 {
		return nil, fmt.Errorf("%w: it is empty", ErrInvalid)
	}
	slices.Sort(d.Slots)
	d.Slots = slices.Compact(d.Slots)
	return d, nil
}

// add verifies, translates and appends an operation.
func (d *Decoded) add(kind pebble.InternalKeyKind, key, val []byte) error {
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
		return fmt.Errorf("%w: operation of kind %d", ErrInvalid, kind)
	}
	if len(key) < 3 || key[0] >= keys.Slots>>8 {
		return fmt.Errorf("%w: a key outside of all slots", ErrInvalid)
	}
	slot := binary.BigEndian.Uint16(key)
	if op == writeset.OpDeleteRange {
		end := keys.AppendSlot(make([]byte, 0, 2), int(slot)+1)
		if keys.Kind(key[2]) <= keys.KindImport || bytes.Compare(key, val) >= 0 || bytes.Compare(val, end) > 0 {
			return fmt.Errorf("%w: a range deletion outside of slot %d", ErrInvalid, slot)
		}
	} else if val, err = d.verify(op, key, val); err != nil {
		return err
	}
	if int(slot) != d.lastSlot {
		d.Slots = append(d.Slots, slot)
		d.lastSlot = int(slot)
	}
	at := len(d.Repr) + 1 + keys.UvarintLen(uint64(len(key)))
	d.Repr = writeset.AppendOp(d.Repr, op, key, val)
	if op != writeset.OpDeleteRange {
		d.translate(d.Repr[at : at+len(key)])
	}
	d.Count++
	return nil
}

// verify returns the value to be stored for an entry, or an error if the entry may not be imported.
func (d *Decoded) verify(op writeset.Kind, key, val []byte) ([]byte, error) {
	p, ok := keys.Parse(key)
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: a key that does not parse", ErrInvalid)
	case p.DB >= dbtable.MaxLogical:
		return nil, fmt.Errorf("%w: database %d", ErrInvalid, p.DB)
	}
	switch p.Kind {
	case keys.KindMeta:
		if p.Hash != keys.Hash(p.Name) || keys.Slot(p.Name) != p.Slot {
			return nil, fmt.Errorf("%w: slot %d: a key with the wrong slot or hash", ErrInvalid, p.Slot)
		}
		var h keys.Header
		if op == writeset.OpSet {
			if _, err := h.Decode(val); err != nil {
				return nil, fmt.Errorf("%w: slot %d: %w", ErrInvalid, p.Slot, err)
			}
			d.Format = max(d.Format, h.Type.Format())
		}
	case keys.KindExpiry:
		if keys.Slot(p.Name) != p.Slot {
			return nil, fmt.Errorf("%w: slot %d: an expiry entry for another slot's key", ErrInvalid, p.Slot)
		}
	case keys.KindImport:
		return d.verifyCounters(op, p.Slot, val)
	case keys.KindCounters:
		return nil, fmt.Errorf("%w: slot %d: counters", ErrInvalid, p.Slot)
	}
	return val, nil
}

// verifyCounters verifies counters and re-encodes them with physical database numbers.
func (d *Decoded) verifyCounters(op writeset.Kind, slot uint16, val []byte) ([]byte, error) {
	c := &d.counters
	rest, err := c.Decode(val)
	if op != writeset.OpSet || err != nil || len(rest) > 0 || c.NextID == 0 {
		return nil, fmt.Errorf("%w: slot %d: malformed counters", ErrInvalid, slot)
	}
	for i := range c.DBs {
		if c.DBs[i].DB >= dbtable.MaxLogical {
			return nil, fmt.Errorf("%w: slot %d: database %d", ErrInvalid, slot, c.DBs[i].DB)
		}
		c.DBs[i].DB = d.Table.Physical[c.DBs[i].DB]
	}
	slices.SortFunc(c.DBs, func(a, b keys.DBCounters) int { return int(a.DB) - int(b.DB) })
	d.val = c.Append(d.val[:0])
	return d.val, nil
}

// translate replaces the logical database in a key with the physical one.
func (d *Decoded) translate(key []byte) {
	if p, _ := keys.Parse(key); p.Kind == keys.KindMeta || p.Kind == keys.KindExpiry {
		keys.SetDB(key, d.Table.Physical[p.DB])
	}
}

// ReadCopied reads a length-prefixed batch of untranslated keys, verifies that it only sets keys of
// the given slots, and returns it as a Pebble batch. It returns io.EOF if there are no more.
func ReadCopied(in io.Reader, slots []uint16) (repr []byte, err error) {
	return ReadVerbatim(in, func(key []byte) bool {
		p, ok := keys.Parse(key)
		_, wanted := slices.BinarySearch(slots, p.Slot)
		return ok && wanted
	})
}

// ReadVerbatim is like ReadCopied, for a batch that may write the keys that wanted accepts.
func ReadVerbatim(in io.Reader, wanted func(key []byte) bool) (repr []byte, err error) {
	var size [4]byte
	if _, err := io.ReadFull(in, size[:]); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(size[:])
	if n <= HeaderLen || n > MaxBytes {
		return nil, fmt.Errorf("%w: %d bytes", ErrInvalid, n)
	}
	// Pad the front, so that the operations are at the same offset as in a Pebble batch.
	b := make([]byte, logrecord.BatchHeader-HeaderLen+n)
	batch := b[logrecord.BatchHeader-HeaderLen:]
	if _, err := io.ReadFull(in, batch); err != nil {
		return nil, noEOF(err)
	}
	if binary.LittleEndian.Uint32(batch) != crc32.Checksum(batch[4:], castagnoli) || batch[4] != baseFormat {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrInvalid)
	}
	count := uint32(0)
	reader := batchrepr.Reader(batch[HeaderLen:])
	for {
		kind, key, _, ok, err := reader.Next()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if !ok {
			break
		}
		if !wanted(key) || kind != pebble.InternalKeyKindSet {
			return nil, fmt.Errorf("%w: it contains an operation that is not part of the repair", ErrInvalid)
		}
		count++
	}
	clear(b[:logrecord.BatchHeader])
	binary.LittleEndian.PutUint32(b[8:], count)
	return b, nil
}

func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
