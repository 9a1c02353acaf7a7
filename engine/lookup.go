package engine

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine/keys"
)

// memo is the meta record that a transaction has looked up or written last. So a command that reads
// and then writes a key looks it up once, and so does a pipeline of commands for one key. The memo
// holds as long as the lock of its slot does.
type memo struct {
	ok      bool
	key     []byte
	written []byte // the key in the arena, once the transaction has written the record
	hash    uint64
	stored  []byte // nil if there is no record
	decoded bool
	rec     Record // what stored says, if it is decoded
}

func (m *memo) is(k Key) bool { return m.ok && keys.IsMeta(m.key, k.Slot, k.DB, k.Name) }

// record returns the record, expired or not, or nil. It is valid until the next look-up or write.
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
		return nil, corruptRecord(binary.BigEndian.Uint16(m.key), err)
	}
	m.decoded = true
	return &m.rec, nil
}

// wrote spares the next command the decoding of a collection's record that was just written, with a
// value of n bytes.
func (m *memo) wrote(h *keys.Header, n int) {
	if value := m.stored[len(m.stored)-n:]; h.Plain(value) {
		m.rec.Header, m.rec.Value, m.decoded = *h, value, true
	}
}

// remember makes the key in keyBuf the memo's, with what is stored for it.
func (t *Txn) remember(hash uint64, stored []byte) {
	m := &t.memo
	t.keyBuf, m.key = m.key, t.keyBuf
	m.ok, m.written, m.hash, m.stored, m.decoded = true, nil, hash, stored, false
}

// seek returns the record of k, expired or not, or nil: see memo.record.
func (t *Txn) seek(k Key) (*Record, error) {
	if err := t.seekStored(k); err != nil {
		return nil, err
	}
	return t.memo.record()
}

// seekStored makes k the memo's key.
func (t *Txn) seekStored(k Key) error {
	if t.memo.is(k) {
		return nil
	}
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	hash := hashKey(t.keyBuf)
	stored, err := t.lookup(k.Slot, hash, t.keyBuf)
	if err == nil {
		t.remember(hash, stored)
	}
	return err
}

// peek is seekStored without asking Pebble. It reports whether that was enough.
func (t *Txn) peek(k Key) bool {
	if t.memo.is(k) {
		return true
	}
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	hash := hashKey(t.keyBuf)
	if i := t.set.find(hash, t.keyBuf); i >= 0 {
		t.remember(hash, t.set.ops[i].val)
		return true
	}
	stored, known := t.s.records.get(&t.arena, hash, t.keyBuf)
	if known {
		t.remember(hash, stored)
	}
	return known
}

// lookup returns the stored record of a meta key, nil if it is absent.
func (t *Txn) lookup(slot uint16, hash uint64, key []byte) ([]byte, error) {
	if t.detached {
		return nil, errDetached
	}
	if i := t.set.find(hash, key); i >= 0 {
		if o := &t.set.ops[i]; o.kind == opSet && i >= t.set.flush {
			return o.val, nil
		}
		return nil, nil
	}
	if t.set.flush > 0 {
		return nil, nil
	}
	if rec, ok := t.s.records.get(&t.arena, hash, key); ok {
		return rec, nil
	}
	if t.s.slots[slot].arrival != nil || t.s.absent(slot, hash, key) {
		return nil, nil
	}
	return t.read(slot, hash, key)
}

// absent reports, without asking Pebble, whether there is surely no such record: the table has all
// records of the slot, but not this one. False means nothing. Under the slot's lock.
func (s *Store) absent(slot uint16, hash uint64, key []byte) bool {
	population, whole := s.records.wholeSlot(slot, s.counters.keys(slot))
	return whole && !s.records.has(hash, key) && s.records.slots[slot].population.Load() == population
}
