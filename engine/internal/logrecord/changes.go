package logrecord

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// ChangeKind is the kind of a Change.
type ChangeKind uint8

// The kinds of changes.
const (
	// KeyChanged indicates that the meta record of Name was written or deleted.
	KeyChanged ChangeKind = iota + 1
	// SubChanged indicates that Sub of ID was written or deleted.
	SubChanged
	// SubsDeleted indicates that the sub-keys of ID from Sub up to SubEnd were deleted.
	SubsDeleted
	// SlotDropped indicates that the slot was emptied, which also ends its import.
	SlotDropped
	// SlotCleared indicates that a slot was emptied during its import, which continues.
	SlotCleared
	// SlotImporting indicates that the slot is being imported. The import starts with this record
	// if the record has also dropped the slot.
	SlotImporting
	// SlotImported indicates that the import of the slot has ended.
	SlotImported
	// DatabasesChanged indicates that logical databases may have new physical numbers.
	DatabasesChanged
)

// Change describes one operation of a log record. Its slices alias the record.
type Change struct {
	Kind ChangeKind
	Slot uint16
	DB   uint8 // physical database; DB and Name are set only for KeyChanged
	Name []byte
	ID   uint64
	Sub  []byte
	// SubEnd is exclusive, and nil if the range has no upper bound.
	SubEnd []byte
	// Value is nil for a deletion and for a delta. A slot that is being imported has no deltas.
	Value []byte
	delta delta.Delta
}

// IsDeletion reports whether a KeyChanged has deleted the meta record.
func (c *Change) IsDeletion() bool { return len(c.Value) == 0 && c.delta == nil }

// ValueLen returns the length of the value that was written.
func (c *Change) ValueLen() int {
	if c.delta != nil {
		return c.delta.Len()
	}
	return len(c.Value)
}

// Header returns the header that a KeyChanged has written, which is zero for a deletion.
func (c *Change) Header() (h keys.Header, err error) {
	switch {
	case c.delta != nil:
		_, err = h.Decode(c.delta.Prefix())
	case !c.IsDeletion():
		_, err = h.Decode(c.Value)
	}
	return h, err
}

// Physical returns the physical number of each logical database after a DatabasesChanged.
func (c *Change) Physical() (*[dbtable.MaxLogical]uint8, error) {
	table, err := dbtable.Decode(c.Value)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", storeerr.ErrCorrupt, err)
	}
	return &table.Physical, nil
}

// EachChange calls fn for the changes in a log record, in order.
func EachChange(rec *wal.Record, fn func(Change) error) (err error) {
	if rec.Kind == wal.KindTerm {
		return nil
	}
	r := Record{Record: *rec}
	if _, r.Ops, err = Ops(rec); err != nil {
		return err
	}
	return r.Each(func(kind pebble.InternalKeyKind, key, value []byte) error {
		if c := changeOf(kind, key, value); c.Kind != 0 {
			return fn(c)
		}
		return nil
	})
}

func changeOf(kind pebble.InternalKeyKind, key, value []byte) (c Change) {
	if kind == pebble.InternalKeyKindRangeDelete {
		switch {
		case DropsSlot(kind, key, value) && key[0] < keys.Slots>>8:
			c.Kind, c.Slot = SlotDropped, binary.BigEndian.Uint16(key)
		case len(key) == 3 && key[0] < keys.Slots>>8 && keys.Kind(key[2]) == keys.KindImport+1:
			c.Kind, c.Slot = SlotCleared, binary.BigEndian.Uint16(key)
		default:
			return subsDeleted(key, value)
		}
		return c
	}
	p, ok := keys.Parse(key)
	c = Change{Slot: p.Slot, DB: p.DB, Name: p.Name, ID: p.ID, Sub: p.Sub, Value: value}
	if kind == delta.Kind {
		c.Value, c.delta = nil, value
	}
	switch {
	case !ok && string(key) == string(keys.DatabasesKey):
		c.Kind = DatabasesChanged
	case !ok:
	case p.Kind == keys.KindMeta:
		c.Kind = KeyChanged
	case p.Kind == keys.KindSub:
		c.Kind = SubChanged
	case p.Kind == keys.KindImport && kind == pebble.InternalKeyKindSet:
		c.Kind = SlotImporting
	case p.Kind == keys.KindImport:
		c.Kind = SlotImported
	}
	return c
}

func subsDeleted(from, to []byte) (c Change) {
	if p, ok := keys.Parse(from); ok && p.Kind == keys.KindSub {
		c = Change{Kind: SubsDeleted, Slot: p.Slot, ID: p.ID, Sub: p.Sub}
		if end, ok := keys.Parse(to); ok && end.Kind == keys.KindSub && end.ID == p.ID {
			c.SubEnd = end.Sub
		}
	}
	return c
}
