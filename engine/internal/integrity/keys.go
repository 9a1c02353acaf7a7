package integrity

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

func (c *checker) checkKey(key, value []byte) {
	if key[0] >= keys.Slots>>8 {
		c.checkNodeKey(key, value)
		return
	}
	p, ok := keys.Parse(key)
	if !ok {
		c.r.problem("store: key %x does not parse", key)
		return
	}
	if int(p.Slot) != c.slot {
		c.endSlots(int(p.Slot))
		c.beginSlot(int(p.Slot))
	}
	switch p.Kind {
	case keys.KindCounters:
		if rest, err := c.stored.Decode(value); err != nil || len(rest) != 0 {
			c.r.problem("slot %d: counters do not decode: %v", p.Slot, err)
		}
	case keys.KindImport:
		c.checkImport(p.Slot, value)
	case keys.KindExpiry:
		c.expires++
		if len(value) != 0 {
			c.r.problem("slot %d: an expiry entry has a value", p.Slot)
		}
	case keys.KindGarbage:
		c.r.Garbage++
		c.ids[p.ID] = nil
		c.checkID(p)
	case keys.KindMeta:
		c.checkMeta(p, key, value)
	case keys.KindSub:
		c.r.SubKeys++
		if !c.inImport {
			c.checkSub(p, value)
		}
		c.checkCachedSub(p, key, value)
	}
}

func (c *checker) checkNodeKey(key, value []byte) {
	switch string(key) {
	case string(keys.AppliedKey), string(keys.ReachedDirectKey), string(keys.ReachedDrainKey), string(keys.SummaryKey),
		string(keys.LibrariesKey), string(keys.StandbyKey):
	case string(keys.FormatKey):
		if _, err := logrecord.DecodeFormat(value); err != nil {
			c.r.problem("%v", err)
		}
	case string(keys.DatabasesKey):
		if _, err := dbtable.Decode(value); err != nil {
			c.r.problem("%v", err)
		}
	default:
		if marked, ok := bytes.CutPrefix(key, keys.StalePrefix); ok && len(marked) >= 2 {
			c.r.problem("%v (stored key %q)", stale.Error(binary.BigEndian.Uint16(marked)), marked)
		} else if !logrecord.IsCatalogKey(key) {
			c.r.problem("store: unknown key %x", key)
		}
	}
}

func (c *checker) beginSlot(slot int) {
	c.slot, c.unreadable, c.inImport = slot, false, false
	c.stored = keys.Counters{NextID: 1}
	c.counted = map[uint8]*counters.Counts{}
	c.ids = map[uint64]*spread{}
	c.expires, c.fields, c.lastSub, c.spread = 0, 0, 0, nil
}

// checkImport checks a slot's import marker.
func (c *checker) checkImport(slot uint16, value []byte) {
	c.inImport = true
	c.r.Importing++
	var future keys.Counters
	if rest, err := future.Decode(value); err != nil || len(rest) != 0 {
		c.r.problem("slot %d: the counters of its import do not decode: %v", slot, err)
	}
	if _, known := c.importing[slot]; !known {
		c.r.problem("slot %d: is marked as being imported, but is not", slot)
	}
	c.importing[slot] = true
	if m := &c.s.Counters[slot]; len(m.DBs) > 0 {
		c.r.problem("slot %d: is being imported, but its counters are %+v", slot, *m)
	}
}

func (c *checker) checkID(p keys.Parsed) {
	if p.ID >= c.stored.NextID && !c.inImport {
		c.r.problem("slot %d: id %d is not below the next one, %d", p.Slot, p.ID, c.stored.NextID)
	}
}

func (c *checker) checkMeta(p keys.Parsed, key, value []byte) {
	c.r.Keys++
	if p.Hash != keys.Hash(p.Name) {
		c.r.problem("slot %d: a key is stored under the wrong hash", p.Slot)
	}
	if keys.Slot(p.Name) != p.Slot {
		c.r.problem("slot %d: holds a key of slot %d", p.Slot, keys.Slot(p.Name))
	}
	var rec Record
	var err error
	h := &rec.Header
	if rec.Value, err = h.Decode(value); err != nil {
		c.r.problem("slot %d: %v", p.Slot, err)
		return
	}
	if !c.s.Databases.Live(p.DB) && !c.s.Databases.Dirty[p.DB] {
		c.r.problem("slot %d: a key in database number %d, which is not in use", p.Slot, p.DB)
	}
	if c.inImport {
		return
	}
	n := c.counted[p.DB]
	if n == nil {
		n = &counters.Counts{}
		c.counted[p.DB] = n
	}
	n.Keys++
	n.Bytes += counters.RecordBytes(key, value, h)
	if h.ExpireAt != 0 {
		n.Expires++
		c.r.Expires++
		c.checkExpiry(p, keys.ExpireKey, h.ExpireAt)
	}
	if h.FieldExpireAt != 0 {
		c.fields++
		c.checkExpiry(p, keys.ExpireField, h.FieldExpireAt)
	}
	if h.ID != 0 {
		if _, taken := c.ids[h.ID]; taken {
			c.r.problem("slot %d: id %d is used twice, or is both live and dead", p.Slot, h.ID)
		}
		rec.Value = bytes.Clone(rec.Value)
		c.ids[h.ID] = &spread{rec: rec, db: p.DB, name: string(p.Name)}
		c.checkID(keys.Parsed{Slot: p.Slot, ID: h.ID})
	} else if c.s.Verify != nil {
		if _, err := c.s.Verify(rec); err != nil {
			c.valueProblem(p.DB, string(p.Name), err)
		}
	}
	c.checkCache(p.Slot, key, value)
}

// spread holds the state for checking a value that is stored in sub-keys.
type spread struct {
	rec      Record
	db       uint8
	name     string
	started  bool
	bytes    uint64   // size of the sub-keys, as in Header.Bytes
	verifier Verifier // nil if there is none or it has returned an error
}

// checkSub checks a sub-key as part of the value that owns it.
func (c *checker) checkSub(p keys.Parsed, value []byte) {
	if p.ID != c.lastSub {
		c.endSpread()
		c.lastSub = p.ID
		v, known := c.ids[p.ID]
		if !known {
			c.r.problem("slot %d: orphaned sub-keys of id %d", p.Slot, p.ID)
		}
		c.beginSpread(v)
	}
	v := c.spread
	if v == nil {
		return
	}
	v.bytes += keys.SubBytes(p.Sub, value)
	if v.verifier != nil {
		c.reportValue(v, v.verifier.Sub(p.Sub, value))
	}
}

func (c *checker) beginSpread(v *spread) {
	if c.spread = v; v == nil {
		return
	}
	v.started = true
	if c.s.Verify != nil {
		var err error
		v.verifier, err = c.s.Verify(v.rec)
		c.reportValue(v, err)
	}
}

// endSpread compares the sub-keys that were read with the value's record.
func (c *checker) endSpread() {
	v := c.spread
	if v == nil {
		return
	}
	c.spread = nil
	if v.rec.Type != keys.TypeString && v.bytes != v.rec.Bytes {
		c.valueProblem(v.db, v.name, fmt.Errorf("the sub-keys of id %d take %d bytes, but its record specifies %d", v.rec.ID, v.bytes, v.rec.Bytes))
	}
	if v.verifier != nil {
		c.reportValue(v, v.verifier.End())
	}
}

// reportValue adds a problem for the value if err is not nil.
func (c *checker) reportValue(v *spread, err error) {
	if err != nil {
		v.verifier = nil
		c.valueProblem(v.db, v.name, err)
	}
}

// valueProblem adds a problem that names a key of the current slot.
func (c *checker) valueProblem(db uint8, name string, err error) {
	where := "a flushed database"
	if c.s.Databases.Live(db) {
		where = fmt.Sprint("database ", c.s.Databases.Logical(db))
	}
	c.r.problem("slot %d: the value of key %.256q in %s: %v", c.slot, name, where, err)
}

// endSpreads finishes the last value of a slot, and checks the values that have no sub-keys.
func (c *checker) endSpreads() {
	c.endSpread()
	for _, v := range c.ids {
		if v != nil && !v.started {
			c.beginSpread(v)
			c.endSpread()
		}
	}
}

// checkExpiry checks that a key has an expiry index entry. Entries are unique per key and endSlots
// checks their number, so the index has no other entries.
func (c *checker) checkExpiry(p keys.Parsed, kind keys.ExpiryKind, at int64) {
	c.keyBuf = keys.AppendExpiry(c.keyBuf[:0], p.Slot, at, kind, p.DB, p.Name)
	_, closer, err := c.s.Snapshot.Get(c.keyBuf)
	if err != nil {
		c.r.problem("slot %d: a key that expires at %d is not in the expiry index: %v", p.Slot, at, err)
		return
	}
	_ = closer.Close()
	if earliest, late := c.s.ExpiresLate(p.Slot, at); late {
		c.r.problem("slot %d: the cached earliest expiry is %d, but a key expires at %d", p.Slot, earliest, at)
	}
}

// checkCache compares the record cache with Pebble, provided that nothing was committed since the
// snapshot.
func (c *checker) checkCache(slot uint16, key, value []byte) {
	c.arena.Reset()
	got, ok := c.s.Records.Get(&c.arena, writeset.Hash(key), key)
	if ok && string(got) != string(value) && c.s.Unchanged() {
		c.r.problem("slot %d: the record cache differs from the store", slot)
	}
}

// checkCachedSub is checkCache for a sub-key. It also reports a sub-key that is cached as absent,
// unless its id is dead, because the sub-keys of dead ids are never read.
func (c *checker) checkCachedSub(p keys.Parsed, key, value []byte) {
	c.arena.Reset()
	got, known := c.s.Records.Trees().Peek(&c.arena, subtree.ValueID{Slot: p.Slot, ID: p.ID}, p.Sub)
	if !known {
		got, known = c.s.Records.Get(&c.arena, writeset.Hash(key), key)
	}
	if known && (got == nil && c.isQueried() || got != nil && !bytes.Equal(got, value)) && c.s.Unchanged() {
		c.r.problem("slot %d: the record cache differs from the store in a sub-key", p.Slot)
	}
}

// isQueried reports whether GetSub may be called for the sub-keys of the current value.
func (c *checker) isQueried() bool {
	return c.spread != nil && (c.spread.verifier != nil || c.s.Verify == nil)
}

// endSlots checks the counters of the current slot, and those of the empty slots up to next.
func (c *checker) endSlots(next int) {
	if c.slot >= 0 && !c.unreadable && !c.inImport {
		c.endSpreads()
		c.compareCounters()
	}
	for slot := c.slot + 1; slot < next; slot++ {
		if m := &c.s.Counters[slot]; len(m.DBs) > 0 {
			c.r.problem("slot %d: is empty, but its counters are %+v", slot, *m)
		}
	}
}

func (c *checker) compareCounters() {
	var expires int64
	n := 0
	for db, got := range c.counted {
		expires += got.Expires
		want := counters.Counts{}
		for _, d := range c.stored.DBs {
			if d.DB == db {
				want = counters.Counts{Keys: int64(d.Keys), Expires: int64(d.Expires), Bytes: int64(d.Bytes)}
				n++
			}
		}
		if want != *got {
			c.r.problem("slot %d: database %d: the counters are %+v, but the keys add up to %+v", c.slot, db, want, *got)
		}
	}
	if n != len(c.stored.DBs) {
		c.r.problem("slot %d: counters of databases without keys: %+v", c.slot, c.stored)
	}
	if uint64(expires)+c.fields != c.expires {
		c.r.problem("slot %d: %d keys expire and %d have expiring fields, but the expiry index has %d entries", c.slot, expires, c.fields, c.expires)
	}
	m := &c.s.Counters[c.slot]
	// An id that was allocated and then rolled back advances only the in-memory counter.
	if m.NextID < c.stored.NextID || fmt.Sprint(m.DBs) != fmt.Sprint(c.stored.DBs) {
		c.r.problem("slot %d: counters in memory are %+v, in the store %+v", c.slot, *m, c.stored)
	}
}
