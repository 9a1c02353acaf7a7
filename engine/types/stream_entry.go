package types

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Fields holds the encoded fields and values of an entry. It is valid as long as the buffer that it
// was decoded from.
type Fields struct {
	n    int
	rest []byte
}

// Len returns the number of fields.
func (f Fields) Len() int { return f.n }

// Each calls fn alternately for each field and its value.
func (f Fields) Each(fn func(p []byte)) {
	r := fieldReader{b: f.rest}
	for range 2 * f.n {
		fn(r.bytes())
	}
}

func appendFields(dst []byte, fields [][]byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(fields)/2))
	for _, p := range fields {
		dst = appendBytes(dst, p)
	}
	return dst
}

func decodeFields(value []byte) (Fields, error) {
	r := fieldReader{b: value}
	n := r.uint()
	if n > uint64(len(r.b))/2 {
		return Fields{}, errStream
	}
	f := Fields{n: int(n), rest: r.b}
	for range 2 * n {
		r.bytes()
	}
	return f, r.err()
}

// NextID returns the ID for an entry added at now, in Unix milliseconds, or ErrIDsExhausted if none
// is left.
func (s *Stream) NextID(now int64) (StreamID, error) {
	if ms := uint64(now); ms > s.last.Ms {
		return StreamID{Ms: ms}, nil
	}
	id, ok := s.last.Next()
	if !ok {
		return id, ErrIDsExhausted
	}
	return id, nil
}

// NextIDAt returns the next ID with the given time part, or ErrIDTooSmall if none is left.
func (s *Stream) NextIDAt(ms uint64) (StreamID, error) {
	if ms != s.last.Ms {
		return StreamID{Ms: ms}, nil
	}
	id, ok := s.last.Next()
	if !ok || id.Ms != ms {
		return id, ErrIDTooSmall
	}
	return id, nil
}

// Add appends an entry with the given field-value pairs. It returns ErrIDTooSmall unless id is
// greater than the stream's last ID.
func (s *Stream) Add(id StreamID, fields [][]byte) error {
	if id.Compare(s.last) <= 0 {
		return ErrIDTooSmall
	}
	sub, value := id.appendKey(append(s.sub[:0], streamEntries)), appendFields(s.scratch[:0], fields)
	if closed, ok := s.appendToNode(id, fields, keys.SubBytes(sub, value)); ok {
		if err := s.putNode(&closed, absent); err != nil {
			return err
		}
	}
	if err := s.put(sub, value, absent); err != nil {
		return err
	}
	s.extendReadAheads(s.top, id, value)
	s.countEntry(id)
	s.added++
	s.last = id
	return nil
}

// countEntry accounts for a new last entry.
func (s *Stream) countEntry(id StreamID) {
	s.top = id
	if s.rec.Count++; s.rec.Count == 1 {
		s.first = id
	}
}

// spans reports whether id is between the first and the last entry.
func (s *Stream) spans(id StreamID) bool {
	return s.rec.Count > 0 && id.Compare(s.first) >= 0 && id.Compare(s.top) <= 0
}

// Entry returns the entry with the given ID.
func (s *Stream) Entry(id StreamID) (f Fields, ok bool, err error) {
	value, ok, err := s.entry(id)
	if ok && err == nil {
		f, err = decodeFields(value)
	}
	return f, ok && err == nil, err
}

// entry returns the stored value of an entry.
func (s *Stream) entry(id StreamID) (value []byte, ok bool, err error) { return s.lookUp(id, false) }

// blankEntry is like entry, but only the length of the value is valid.
func (s *Stream) blankEntry(id StreamID) (value []byte, ok bool, err error) {
	return s.lookUp(id, true)
}

func (s *Stream) lookUp(id StreamID, blank bool) (value []byte, ok bool, err error) {
	switch point := id.Compare(s.maxRangeDeleted) > 0; {
	case !s.spans(id):
		return nil, false, nil
	case point && blank:
		return s.txn.GetSubBlank(s.key.Slot, s.rec.ID, streamKey(streamEntries, id))
	case point:
		return s.get(streamKey(streamEntries, id))
	}
	r := streamRange(streamEntries, id, id)
	if blank {
		r.Substitute = engine.Blank
	}
	err = s.walk(r, false, func(_, v []byte) bool {
		value, ok = bytes.Clone(v), true
		return false
	})
	return value, ok, err
}

// Range calls fn for each entry in [from, to], in ascending or reverse order, until fn returns
// false. The fields are valid only during the call, and fn must not write to the transaction.
func (s *Stream) Range(from, to StreamID, reverse bool, fn func(id StreamID, f Fields) bool) error {
	var bad error
	err := s.rawRange(from, to, reverse, func(id StreamID, value []byte) bool {
		var f Fields
		if f, bad = decodeFields(value); bad != nil {
			return false
		}
		return fn(id, f)
	})
	if err == nil {
		err = bad
	}
	return err
}

// Count returns the number of entries in [from, to]. It uses the counts of stored nodes that are
// entirely within the range, and scans only the remaining entries.
func (s *Stream) Count(from, to StreamID) (n uint64, err error) {
	if from.Compare(s.first) <= 0 && to.Compare(s.top) >= 0 {
		return s.rec.Count, nil
	}
	var bad error
	var first, last StreamID // bounds of the nodes that are entirely within the range
	err = s.walkIDs(streamNodes, from, to, false, func(id StreamID, value []byte) bool {
		var node streamNode
		if node, bad = decodeNode(id, value); bad != nil || node.last.Compare(to) > 0 {
			return false
		}
		if last.IsZero() {
			first = id
		}
		last = node.last
		n += node.live
		return true
	})
	if err = errors.Join(err, bad); err != nil {
		return 0, err
	}
	one := func(StreamID, []byte) bool { n++; return true }
	if last.IsZero() {
		return n, s.rawRange(from, to, false, one)
	}
	if before, ok := first.Prev(); ok {
		err = s.rawRange(from, before, false, one)
	}
	if after, ok := last.Next(); ok && err == nil {
		err = s.rawRange(after, to, false, one)
	}
	return n, err
}

// rawRange is like Range, but passes the encoded values.
func (s *Stream) rawRange(from, to StreamID, reverse bool, fn func(id StreamID, value []byte) bool) error {
	if s.rec.Count == 0 {
		return nil
	}
	from, to = maxID(from, s.first), minID(to, s.top)
	switch from.Compare(to) {
	case 1:
		return nil
	case 0: // a point read is cheaper than a scan
		value, ok, err := s.entry(from)
		if ok && err == nil {
			fn(from, value)
		}
		return err
	}
	return s.walkIDs(streamEntries, from, to, reverse, fn)
}

// walkIDs calls fn for each sub-key of a kind with an ID in [from, to].
func (s *Stream) walkIDs(kind byte, from, to StreamID, reverse bool, fn func(id StreamID, value []byte) bool) error {
	return s.walkIDRange(streamRange(kind, from, to), reverse, fn)
}

// walkBlankEntries is like walkIDs for the entries, but only the lengths of the values are valid.
func (s *Stream) walkBlankEntries(from, to StreamID, reverse bool, fn func(id StreamID, value []byte) bool) error {
	r := streamRange(streamEntries, from, to)
	r.Substitute = engine.Blank
	return s.walkIDRange(r, reverse, fn)
}

func (s *Stream) walkIDRange(r engine.SubRange, reverse bool, fn func(id StreamID, value []byte) bool) error {
	var bad error
	err := s.walk(r, reverse, func(sub, value []byte) bool {
		id, ok := keyID(sub)
		if !ok || len(sub) != 17 {
			bad = errStream
			return false
		}
		return fn(id, value)
	})
	if err == nil {
		err = bad
	}
	return err
}

// Delete deletes the entries with the given IDs and returns the number that existed.
func (s *Stream) Delete(ids []StreamID) (deleted int, err error) {
	d := deletion{s: s}
	for _, id := range ids {
		ok, err := d.delete(id)
		if err != nil {
			return deleted, err
		}
		if !ok {
			continue
		}
		deleted++
		if err := s.expectMoreDrops(deleted, 0); err != nil {
			return deleted, err
		}
	}
	return deleted, d.end()
}

// deletion deletes a sequence of entries by ID.
type deletion struct {
	s                                    *Stream
	anyDeleted, firstDeleted, topDeleted bool
	minID                                *StreamID // of a trim by ID, or nil
}

// delete deletes the entry with the given ID and reports whether it existed.
func (d *deletion) delete(id StreamID) (ok bool, err error) {
	s := d.s
	value, ok, err := s.blankEntry(id)
	if !ok || err != nil {
		return false, err
	}
	sub := streamKey(streamEntries, id)
	if err := s.drop(sub, len(value)); err != nil {
		return false, err
	}
	if err := s.removeFromNode(id, keys.SubBytes(sub, value), d.minID); err != nil {
		return false, err
	}
	s.invalidateReadAheads(id, id)
	s.rec.Count--
	s.maxDeleted = maxID(s.maxDeleted, id)
	d.anyDeleted = true
	d.firstDeleted = d.firstDeleted || id == s.first
	d.topDeleted = d.topDeleted || id == s.top
	return true, nil
}

func (d *deletion) end() error { return d.s.findEnds(d.firstDeleted, d.topDeleted) }

// findEnds recomputes s.first and s.top after those entries were deleted.
func (s *Stream) findEnds(firstDeleted, topDeleted bool) (err error) {
	if s.rec.Count == 0 {
		s.first, s.top = StreamID{}, StreamID{}
		return nil
	}
	from, to := s.first, s.top
	if firstDeleted {
		s.first, err = s.boundaryID(from, to, false)
	}
	if topDeleted && err == nil {
		s.top, err = s.boundaryID(from, to, true)
	}
	return err
}

// boundaryID returns the ID of the first entry in [from, to], or the last if reverse is true. The
// range must not be empty.
func (s *Stream) boundaryID(from, to StreamID, reverse bool) (edge StreamID, err error) {
	found := false
	err = s.walkBlankEntries(from, to, reverse, func(id StreamID, _ []byte) bool {
		edge, found = id, true
		return false
	})
	if err == nil && !found {
		err = errStream
	}
	return edge, err
}
