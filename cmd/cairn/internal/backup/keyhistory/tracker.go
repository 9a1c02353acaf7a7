package keyhistory

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/types"
)

// version summarizes one meta record of a key.
type version struct {
	keys.Header
	// size and sum are the length and checksum of the bytes after the header.
	size int
	sum  uint32
	// value holds those bytes, as the base of a delta. It is nil if they are unknown.
	value []byte
	// expired is set once the expiry has been reported. The log deletes the record some time later.
	expired bool
	// arrived is when the import of its slot brought this version to the shard, or 0.
	arrived int64
}

func newVersion(h keys.Header, value []byte) *version {
	return &version{Header: h, size: len(value), sum: crc32.ChecksumIEEE(value), value: bytes.Clone(value)}
}

func (v *version) exists() bool { return v != nil && !v.expired }

// sameValue reports whether two versions appear to hold the same value, possibly under other IDs.
func (v *version) sameValue(o *version) bool {
	return v.Type == o.Type && v.size == o.size && v.sum == o.sum && v.Count == o.Count && v.Bytes == o.Bytes
}

// A tracker follows one key through the log of one shard. The log holds the effects of commands on
// the store, not the commands, so a change is derived by comparing the key's meta record before and
// after each log record. The tracker keeps the meta record for every physical database, because
// SWAPDB can make any of them visible.
type tracker struct {
	name []byte
	slot uint16
	db   int // logical
	emit func(Change)

	physical  uint8
	versions  map[uint8]*version
	importing bool // the slot is arriving from another shard, whose log has the changes
}

// load reads the initial state from a store in which nothing has expired.
func (t *tracker) load(s *engine.Store) error {
	t.physical, t.importing, t.versions = s.DB(t.db), s.IsImporting(t.slot), map[uint8]*version{}
	for db := range s.Databases() {
		k := engine.Key{Slot: t.slot, DB: s.DB(db), Name: t.name}
		err := s.View(func(txn *engine.Txn) error {
			r, found, err := txn.Get(k)
			if found {
				t.versions[k.DB] = newVersion(r.Header, r.Value)
			}
			return err
		}, k)
		if err != nil {
			return err
		}
	}
	return nil
}

// expire reports the key's expiry if it is due at now. Clients stop seeing a key at that time,
// regardless of when it is deleted.
func (t *tracker) expire(now int64) {
	for db, v := range t.versions {
		if v.expired || v.ExpireAt == 0 || v.ExpireAt >= now {
			continue
		}
		if db == t.physical && !t.importing {
			t.report(Change{Kind: Expired}, v.ExpireAt+1, v, nil)
		}
		v.expired = true
	}
}

// effects is what one log record did to the key, apart from changing its version.
type effects struct {
	deleted  bool // at least once, even if it was then recreated
	written  bool
	elements bool // a sub-key of the earlier version changed
	flushed  bool
	swapped  bool
	migrated bool // the slot was dropped, or its import began or ended
	// movedTo is the key that received the value directly before the deletion, as in RENAME.
	movedTo *keys.Parsed
	table   []byte // the new physical number of each logical database
}

// apply processes a log record. wall is the earliest time for which a restore includes the record.
func (t *tracker) apply(r *wal.Record, wall int64) error {
	t.expire(r.WallMillis)
	before, importing := t.versions[t.physical], t.importing
	var e effects
	if r.Kind == wal.KindFlushAll && !importing {
		e.flushed = true
		clear(t.versions)
	}
	if err := t.applyOps(r, before, &e); err != nil {
		return fmt.Errorf("%w: the log record at offset %d: %w", engine.ErrCorrupt, r.Start, err)
	}
	if e.table != nil && e.table[t.db] != t.physical {
		e.swapped = bytes.IndexByte(e.table, t.physical) >= 0
		e.flushed = e.flushed || !e.swapped
		t.physical = e.table[t.db]
	}
	after := t.versions[t.physical]
	if importing || t.importing || e.migrated {
		for _, v := range t.versions { // the source shard reports an expiry during the import
			v.expired, v.arrived = v.ExpireAt != 0 && v.ExpireAt < r.WallMillis, wall
		}
		return nil
	}
	if c, changed := classify(before, after, &e); changed {
		t.report(c, wall, before, after)
	}
	return nil
}

func (t *tracker) applyOps(r *wal.Record, before *version, e *effects) error {
	_, n := binary.Uvarint(r.Payload) // the number of operations
	if n <= 0 {
		return errors.New("it has no operation count")
	}
	var last write // the previous operation on a meta record, if it was a write
	var order ascendingKeys
	for reader := batchrepr.Reader(r.Payload[n:]); ; {
		kind, key, value, ok, err := reader.Next()
		if err != nil || !ok {
			return err
		}
		if kind == pebble.InternalKeyKindRangeDelete {
			t.deleteRange(key, value, r.Kind, e)
			continue
		}
		if bytes.Equal(key, keys.DatabasesKey) {
			// Format 1 of the table: format(1) physical(128) dirty(256).
			if len(value) <= engine.MaxDatabases || value[0] != 1 {
				return errors.New("unknown format of the database table")
			}
			e.table = value[1 : 1+engine.MaxDatabases]
			continue
		}
		p, ok := keys.Parse(key)
		set, w := kind != pebble.InternalKeyKindDelete, write{key, value, kind == engine.DeltaKind}
		if ok && p.Kind == keys.KindMeta {
			order.add(key)
		}
		switch {
		case !ok || p.Slot != t.slot:
		case p.Kind == keys.KindImport:
			t.importing, e.migrated = set, true
		case p.Kind == keys.KindSub:
			e.elements = e.elements || before != nil && p.ID == before.ID
		case p.Kind != keys.KindMeta || !bytes.Equal(p.Name, t.name):
		case set:
			if t.versions[p.DB], err = w.apply(t.versions[p.DB]); err != nil {
				return err
			}
			if p.DB == t.physical {
				// A spread value is logged after a deletion even if it has only outgrown its record.
				e.written, e.deleted = true, e.deleted && t.versions[p.DB].ID == 0
			}
		default:
			if p.DB == t.physical {
				e.deleted, e.movedTo = true, receiver(t.versions[p.DB], last)
				order.hasDeletion = true
			}
			delete(t.versions, p.DB)
		}
		if ok && p.Kind == keys.KindMeta {
			if last = w; !set || p.DB == t.physical && bytes.Equal(p.Name, t.name) {
				last = write{}
			}
		}
		if order.hidesRename() {
			e.movedTo = nil
		}
	}
}

// ascendingKeys describes the latest operations on meta records whose keys are in ascending order.
// A large transaction logs its writes in that order, where adjacent operations are unrelated.
type ascendingKeys struct {
	last        []byte
	n           int
	hasDeletion bool // of the tracked key
}

func (a *ascendingKeys) add(key []byte) {
	if bytes.Compare(key, a.last) < 0 {
		*a = ascendingKeys{}
	}
	a.last, a.n = key, a.n+1
}

// hidesRename reports whether the deletion is among too many ascending keys for a coincidence.
func (a *ascendingKeys) hidesRename() bool { return a.hasDeletion && a.n >= 12 }

// write is an operation that sets a meta record.
type write struct {
	key, value []byte
	isDelta    bool
}

// apply returns the version that the write makes of old, which may be nil.
func (w write) apply(old *version) (*version, error) {
	if !w.isDelta {
		return decodeVersion(w.value)
	}
	d := engine.Delta(w.value)
	h, size, err := d.Header()
	if err == nil && old != nil {
		if d.Yields(append(h.Append(nil), old.value...)) { // also if old belongs to another key
			return newVersion(h, old.value), nil
		}
		if record, ok := d.Apply(append(old.Append(nil), old.value...)); ok {
			return decodeVersion(record)
		}
	}
	// The base is unknown if the history starts during the import of the slot.
	return &version{Header: h, size: size, sum: crc32.ChecksumIEEE(d)}, err
}

func decodeVersion(record []byte) (*version, error) {
	var h keys.Header
	value, err := h.Decode(record)
	return newVersion(h, value), err
}

// receiver returns the meta key if its record is a copy of v, and otherwise nil.
func receiver(v *version, w write) *keys.Parsed {
	if v == nil || w.key == nil {
		return nil
	}
	other, err := w.apply(v)
	if p, ok := keys.Parse(w.key); ok && err == nil && other.sameValue(v) && other.ExpireAt == v.ExpireAt {
		return &p
	}
	return nil
}

// deleteRange applies a range deletion. A dropped slot counts as migrated, unless the record has
// deleted its meta records first; see engine.Store.FlushSlot.
func (t *tracker) deleteRange(from, to []byte, kind wal.Kind, e *effects) {
	if kind == wal.KindFlushAll {
		return
	}
	covers := func(key []byte) bool { return bytes.Compare(from, key) <= 0 && bytes.Compare(key, to) < 0 }
	switch {
	case bytes.Equal(from, keys.AppendKind(nil, t.slot, keys.KindMeta)) && bytes.Equal(to, keys.AppendKindEnd(nil, t.slot, keys.KindMeta)):
		e.flushed = true
	case len(from) == 2 && covers(keys.AppendImport(nil, t.slot)):
		t.importing, e.migrated = false, !e.flushed
		clear(t.versions)
	}
}

// classify determines the change between two versions, either of which may be absent.
func classify(before, after *version, e *effects) (c Change, changed bool) {
	had, has := before.exists(), after.exists()
	switch {
	case !had && !has:
		return c, false
	case e.swapped:
		c.Kind = Swapped
	case !has && e.flushed:
		c.Kind = Flushed
	case !has && e.movedTo != nil:
		c.Kind, c.RenamedTo = Renamed, new(string)
		*c.RenamedTo = string(e.movedTo.Name)
	case !has:
		c.Kind = Deleted
	case !had:
		c.Kind = Created
	case !e.written && !e.elements && !e.flushed:
		return c, false
	case e.deleted || e.flushed || before.Type != after.Type || before.ID != 0 && before.ID != after.ID:
		c.Kind = Written
	case !e.elements && before.ID == after.ID && before.sameValue(after):
		c.Kind = TTLChanged
		return c, before.ExpireAt != after.ExpireAt
	case after.Type == keys.TypeString:
		c.Kind = Written
	default:
		c.Kind = ElementsChanged
	}
	return c, true
}

func (t *tracker) report(c Change, wall int64, before, after *version) {
	c.Time, c.Before = time.UnixMilli(wall), time.UnixMilli(wall-1)
	c.Old, c.New = describe(before), describe(after)
	if c.RenamedTo != nil && *c.RenamedTo == string(t.name) {
		c.Kind, c.RenamedTo = MovedDatabase, nil
	}
	t.emit(c)
}

// describe returns the public summary of a version, or nil if the key does not exist.
func describe(v *version) *State {
	if !v.exists() {
		return nil
	}
	s := &State{Type: types.TypeName(v.Type), Bytes: int64(v.size), ExpireAt: v.ExpireAt, sum: v.sum, arrived: v.arrived}
	switch {
	case v.ID == 0:
	case v.Type == keys.TypeString:
		s.Bytes = int64(v.Count)
	default:
		s.Bytes, s.Elements = s.Bytes+int64(v.Bytes), int64(v.Count)
	}
	return s
}
