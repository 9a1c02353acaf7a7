package array

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Meta holds the properties of an array that are known without reading its elements.
type Meta struct {
	next, length, count uint64
	staleFrom, staleTo  uint64
}

// MetaOf returns the properties of the array with the given record. ok is false if the record is
// malformed or has another type.
func MetaOf(rec *engine.Record) (m Meta, ok bool) {
	if rec.Type != Code {
		return m, false
	}
	_, err := m.decode(rec)
	return m, err == nil
}

// Count returns the number of elements.
func (m *Meta) Count() uint64 { return m.count }

// Len returns the highest index plus one, or 0 if the array is empty.
func (m *Meta) Len() uint64 { return m.length }

// Next returns the cursor: the index at which Insert writes, or Exhausted.
func (m *Meta) Next() uint64 { return m.next }

// Probe calls cold with the sub-key of an index if accessing that index would read from disk. id is
// the ID of the spread array. Probe returns false if the access needs more than that one read.
func (m *Meta) Probe(t *engine.Txn, slot uint16, id, index uint64, cold func(sub []byte)) bool {
	if m.stale(index) {
		return false
	}
	if index < m.length {
		if sub := binary.BigEndian.AppendUint64(nil, index); !t.SubReady(slot, id, sub) {
			cold(sub)
		}
	}
	return true
}

func (m *Meta) stale(index uint64) bool { return m.staleFrom <= index && index < m.staleTo }

// markStale extends the stale range over the indexes from lo to hi.
func (m *Meta) markStale(lo, hi uint64) {
	if m.staleFrom == m.staleTo {
		m.staleFrom, m.staleTo = lo, lo
	}
	m.staleFrom, m.staleTo = min(m.staleFrom, lo), max(m.staleTo, hi+1)
}

// markWritten shrinks the stale range if the index is at one of its ends, so that refilling a
// deleted range in order restores fast lookups.
func (m *Meta) markWritten(index uint64) {
	switch {
	case !m.stale(index):
	case index == m.staleFrom:
		m.staleFrom++
	case index == m.staleTo-1:
		m.staleTo--
	}
}

func (m *Meta) encode(dst []byte, spread bool) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, m.next), m.length)
	switch {
	case !spread:
		return binary.AppendUvarint(dst, m.count)
	case m.staleFrom < m.staleTo:
		return binary.AppendUvarint(binary.AppendUvarint(dst, m.staleFrom), m.staleTo)
	}
	return dst
}

// decode reads a meta record into the zero Meta, and returns the packed elements, if any.
func (m *Meta) decode(rec *engine.Record) (packed []byte, err error) {
	r := numbers{rest: rec.Value}
	m.next, m.length, m.count = r.take(), r.take(), rec.Count
	switch {
	case rec.Encoding == keys.EncodingInline:
		m.count = r.take()
	case rec.Encoding != keys.EncodingSpread:
		r.bad = true
	case len(r.rest) > 0:
		m.staleFrom, m.staleTo = r.take(), r.take()
		r.bad = r.bad || len(r.rest) > 0 || m.staleFrom >= m.staleTo
	}
	if r.bad || m.count == 0 || m.count > m.length {
		return nil, errCorrupt
	}
	return r.rest, nil
}

// numbers reads a sequence of uvarints.
type numbers struct {
	rest []byte
	bad  bool
}

func (r *numbers) take() uint64 {
	n, width := binary.Uvarint(r.rest)
	if width <= 0 {
		r.bad = true
		return 0
	}
	r.rest = r.rest[width:]
	return n
}
