package engine

import (
	"bytes"
	"encoding/binary"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// memo caches the meta record that a transaction last read or wrote. A read-modify-write command,
// or a pipeline of commands on one key, therefore needs only one lookup. The memo is valid while
// the slot's lock is held.
type memo struct {
	ok      bool
	key     []byte
	written []byte // copy of key in the arena, once the record has been written
	hash    uint64
	stored  []byte       // nil if there is no record, or if it was skipped
	skipped keys.Summary // zero unless the record is separated and was not read
	decoded bool
	rec     Record // decoded form of stored, if decoded is set
}

func (m *memo) is(k Key) bool { return m.ok && keys.IsMeta(m.key, k.Slot, k.DB, k.Name) }

// holds reports whether the memo has the record of k, and not only its summary.
func (m *memo) holds(k Key) bool { return m.skipped.Len == 0 && m.is(k) }

// record returns the record, even if it has expired, or nil. It is valid until the next lookup or
// write.
func (m *memo) record() (*Record, error) {
	if m.decoded {
		return &m.rec, nil
	}
	return m.decode()
}

func (m *memo) decode() (r *Record, err error) {
	if m.stored == nil {
		return nil, nil
	}
	if m.rec.Value, err = m.rec.Decode(m.stored); err != nil {
		return nil, storeerr.CorruptRecord(binary.BigEndian.Uint16(m.key), err)
	}
	m.decoded = true
	return &m.rec, nil
}

// wrote caches the decoded form of a collection's record that was just written, so that the next
// command need not decode it. n is the length of the value.
func (m *memo) wrote(h *keys.Header, n int) {
	if value := m.stored[len(m.stored)-n:]; h.Plain(value) {
		m.rec.Header, m.rec.Value, m.decoded = *h, value, true
	}
}

// remember sets the memo to the key in keyBuf and its stored record.
func (t *Txn) remember(hash uint64, stored []byte) {
	m := &t.memo
	t.keyBuf, m.key = m.key, t.keyBuf
	m.ok, m.written, m.hash, m.stored, m.decoded = true, nil, hash, stored, false
	m.skipped = keys.Summary{}
}

// rememberSummary is like remember, for a record that was skipped.
func (t *Txn) rememberSummary(hash uint64, s keys.Summary) {
	t.remember(hash, nil)
	t.memo.skipped = s
}

// seek returns the record of k, even if it has expired, or nil. See memo.record.
func (t *Txn) seek(k Key) (*Record, error) {
	if err := t.seekStored(k); err != nil {
		return nil, err
	}
	return t.memo.record()
}

// isStale reports whether the value in the memo has missed a delta, and must not be read.
func (t *Txn) isStale() bool {
	m, id := &t.memo, uint64(0)
	if m.decoded {
		id = m.rec.ID
	}
	return t.s.stale.Any() && !t.set.Flushed() && !t.set.Has(m.hash, m.key) && t.s.stale.Affects(m.key, id)
}

// seekStored loads k into the memo.
func (t *Txn) seekStored(k Key) error { return t.seekFor(k, NeedValue) }

// seekFor is like seekStored, but loads only a summary if that meets the need.
func (t *Txn) seekFor(k Key, need Need) error {
	if m := &t.memo; m.is(k) && (m.skipped.Len == 0 || t.skipFor(k.Slot, need).Has(m.skipped)) {
		return nil
	}
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	hash := writeset.Hash(t.keyBuf)
	stored, known, err := t.lookup(k.Slot, hash, t.keyBuf)
	var skipped keys.Summary
	if err == nil && !known {
		stored, skipped, err = t.readOnce(k.Slot, hash, t.keyBuf, t.skipFor(k.Slot, need))
	}
	if err == nil {
		t.remember(hash, stored)
		t.memo.skipped = skipped
	}
	return err
}

// peek is like seekStored, but checks only memory. It reports whether the memo was loaded.
func (t *Txn) peek(k Key) bool {
	if t.memo.holds(k) {
		return true
	}
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	hash := writeset.Hash(t.keyBuf)
	if stored, _, written := t.set.Get(hash, t.keyBuf); written {
		t.remember(hash, stored)
		return true
	}
	if stored := t.s.stale.Placeholder(t.keyBuf); stored != nil {
		t.remember(hash, stored)
		return true
	}
	stored, known := t.s.records.Get(&t.arena, hash, t.keyBuf)
	if known {
		t.remember(hash, stored)
	}
	return known
}

// lookup returns the stored record of a meta key, nil if it is absent. known is false if it must be
// read from disk.
func (t *Txn) lookup(slot uint16, hash uint64, key []byte) (rec []byte, known bool, err error) {
	if t.detached {
		return nil, false, errDetached
	}
	if err := t.lockForRead(slot); err != nil {
		return nil, false, err
	}
	if rec, _, written := t.set.Get(hash, key); written || t.set.Flushed() {
		return rec, true, nil
	}
	if t.readsImport(slot) {
		rec, err = t.s.db.GetCopy(key)
		return rec, true, err
	}
	if rec := t.s.stale.Placeholder(key); rec != nil {
		return rec, true, nil
	}
	if rec, ok := t.s.records.Get(&t.arena, hash, key); ok {
		return rec, true, nil
	}
	t.uncached = true
	return nil, t.s.slots[slot].importing != nil || t.s.records.Absent(slot, t.s.counters.KeysLocked(slot), hash, key), nil
}

// Prefetch loads into the CPU cache the memory that commands on these keys will access, so that
// their cache misses overlap. It affects only performance. At most PrefetchKeys keys are
// considered.
func (t *Txn) Prefetch(db uint8, names [][]byte) {
	var hashes [PrefetchKeys]uint64
	n := 0
	for i, name := range names[:min(len(names), PrefetchKeys)] {
		if i > 0 && bytes.Equal(name, names[i-1]) {
			continue // a pipeline on one collection
		}
		slot := keys.Slot(name)
		btree.Prefetch(&t.s.slots[slot], 1)
		if t.uncached || t.set.Len() > 0 { // the next commands probably resemble the last ones
			t.s.records.PrefetchSlot(slot)
		}
		if t.uncached {
			t.s.counters.Prefetch(slot)
		}
		t.keyBuf = keys.AppendMeta(t.keyBuf[:0], slot, db, name)
		hashes[n] = writeset.Hash(t.keyBuf)
		n++
	}
	t.uncached = false
	t.s.records.Prefetch(hashes[:n])
	if t.elements {
		t.elements = false
		t.s.records.PrefetchTrees(hashes[:n])
	}
}

// PrefetchKeys is the number of cache misses that overlap efficiently.
const PrefetchKeys = btree.MaxLocated
