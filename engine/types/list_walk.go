package types

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// positionLen is the length of a position encoded as a sub-key.
const positionLen = 8

func positionKey(buf *[positionLen]byte, at uint64) []byte {
	binary.BigEndian.PutUint64(buf[:], at)
	return buf[:]
}

// elementBytes returns the bytes that an element contributes to Header.Bytes.
func elementBytes(e []byte) uint64 {
	var sub [positionLen]byte
	return keys.SubBytes(sub[:], e)
}

// gridPoints returns the number of multiples of listStep in [from, last].
func gridPoints(from, last uint64) int64 { return int64(last/listStep) - int64((from-1)/listStep) }

// listSpan accumulates statistics for consecutive elements.
type listSpan struct {
	n, off          int64 // off counts the elements that are not on a grid point
	bytes, listpack uint64
}

func (s *listSpan) add(at uint64, e []byte) {
	s.n++
	if at%listStep != 0 {
		s.off++
	}
	s.bytes += elementBytes(e)
	s.listpack += listpackSize(e)
}

// irregularities returns the number of irregularities in [from, last], given that the span's
// elements are the only ones in that range.
func (s *listSpan) irregularities(from, last uint64) uint64 {
	return uint64(s.off + gridPoints(from, last) - (s.n - s.off))
}

// Each calls fn for the n elements starting at index i, which must exist, until fn returns false.
// If reverse is true, it visits the same elements from last to first. An element is valid only
// during the call, and fn must not write to the transaction.
func (l *List) Each(i, n int64, reverse bool, fn func(e []byte) bool) error {
	return l.each(i, n, reverse, func(_ uint64, e []byte) bool { return fn(e) })
}

// Index returns element i, which must exist.
func (l *List) Index(i int64) (e []byte, err error) {
	err = l.each(i, 1, false, func(_ uint64, v []byte) bool { e = v; return true })
	return e, err
}

var (
	errListMissing  = errors.New("types: list element is missing")
	errListPosition = errors.New("types: malformed list position")
)

// each is like Each, but also passes each element's position (0 in a packed list). If n is 1, the
// element remains valid after the call.
func (l *List) each(i, n int64, reverse bool, fn func(at uint64, e []byte) bool) error {
	switch {
	case n <= 0:
		return nil
	case !l.spread():
		return l.eachPacked(i, n, reverse, fn)
	case n == 1 || l.regular() && n <= pointReads && uint64(n)*(l.rec.Bytes/uint64(l.Len())) <= pointBytes:
		return l.eachPoint(i, n, reverse, fn)
	case reverse && n < rangeDelete && uint64(n)*(l.rec.Bytes/uint64(l.Len())) <= pointBytes:
		return l.eachReversed(i, n, fn)
	}
	from, last := l.head, l.tail
	var err error
	if !reverse {
		from, err = l.position(i)
	} else {
		last, err = l.position(i + n - 1)
	}
	if err != nil {
		return err
	}
	if l.regular() {
		from, last = l.head+uint64(i)*listStep, l.head+uint64(i+n-1)*listStep
	}
	stopped := false
	err = l.walk(from, last, reverse, func(at uint64, e []byte) bool {
		n--
		stopped = !fn(at, e)
		return !stopped && n > 0
	})
	if err == nil && n > 0 && !stopped {
		err = l.corrupt(errListMissing)
	}
	return err
}

func (l *List) eachPacked(i, n int64, reverse bool, fn func(at uint64, e []byte) bool) error {
	part := l.packed[i : i+n]
	for j := range part {
		if reverse {
			j = len(part) - 1 - j
		}
		if !fn(0, part[j]) {
			break
		}
	}
	return nil
}

func (l *List) eachPoint(i, n int64, reverse bool, fn func(at uint64, e []byte) bool) error {
	for j := range n {
		if reverse {
			j = n - 1 - j
		}
		at, err := l.position(i + j)
		if err != nil {
			return err
		}
		e, err := l.get(at)
		if err != nil || !fn(at, e) {
			return err
		}
	}
	return nil
}

// eachReversed scans forward, then calls fn in reverse order. A backward step visits every stored
// version of an element, and there are many versions at an end of a list that is frequently pushed
// to and popped from.
func (l *List) eachReversed(i, n int64, fn func(at uint64, e []byte) bool) error {
	found := make([]listElement, 0, n)
	err := l.each(i, n, false, func(at uint64, e []byte) bool {
		found = append(found, listElement{at, bytes.Clone(e)})
		return true
	})
	if err != nil {
		return err
	}
	for _, f := range slices.Backward(found) {
		if !fn(f.at, f.e) {
			break
		}
	}
	return nil
}

// get returns the element at a position, which must be occupied.
func (l *List) get(at uint64) (e []byte, err error) {
	var sub [positionLen]byte
	var found bool
	if l.blank {
		e, found, err = l.txn.GetSubBlank(l.key.Slot, l.rec.ID, positionKey(&sub, at))
	} else {
		e, found, err = l.txn.GetSub(l.key.Slot, l.rec.ID, positionKey(&sub, at))
	}
	if err == nil && !found {
		err = l.corrupt(errListMissing)
	}
	return e, err
}

// walk calls fn for each element in the positions [from, last] until fn returns false.
func (l *List) walk(from, last uint64, reverse bool, fn func(at uint64, e []byte) bool) error {
	var f, t [positionLen]byte
	bad := false
	r := engine.SubRange{From: positionKey(&f, from), To: positionKey(&t, last+1)}
	if l.blank {
		r.Substitute = engine.Blank
	}
	err := l.txn.WalkSub(l.key.Slot, l.rec.ID, r, reverse, func(sub, e []byte) bool {
		if bad = len(sub) != positionLen; bad {
			return false
		}
		return fn(binary.BigEndian.Uint64(sub), e)
	})
	if err == nil && bad {
		err = l.corrupt(errListPosition)
	}
	return err
}

// walkPositions is like walk, in ascending order, but reads no separated element.
func (l *List) walkPositions(from, last uint64, fn func(at uint64) bool) error {
	defer func(was bool) { l.blank = was }(l.blank)
	l.blank = true
	return l.walk(from, last, false, func(at uint64, _ []byte) bool { return fn(at) })
}

// position returns the position of element i of a spread list.
func (l *List) position(i int64) (at uint64, err error) {
	switch {
	case l.regular():
		return l.head + uint64(i)*listStep, nil
	case i == 0:
		return l.head, nil
	case i == l.Len()-1:
		return l.tail, nil
	}
	return l.seek(i)
}

// skip returns the position of element i of the range [from, last].
func (l *List) skip(i int64, from, last uint64) (found uint64, err error) {
	err = l.walkPositions(from, last, func(at uint64) bool {
		found = at
		i--
		return i >= 0
	})
	if err == nil && i >= 0 {
		err = l.corrupt(errListMissing)
	}
	return found, err
}

// Trim keeps only the elements with indexes in [from, to). The range must be empty or within the
// list.
func (l *List) Trim(from, to int64) error {
	left, kept, right := from, to-from, l.Len()-to
	switch {
	case kept <= 0:
		l.found = false
		_, err := l.txn.Delete(l.key)
		return err
	case left == 0 && right == 0:
		return nil
	case !l.spread():
		l.packed = l.packed[from:to]
		return l.saveShrunk()
	}
	var err error
	if kept < left+right {
		err = l.keep(from, kept)
	} else {
		if err = l.drop(Left, left); err == nil {
			err = l.drop(Right, right)
		}
	}
	if err != nil {
		return err
	}
	return l.saveShrunk()
}

// measure returns the statistics of the n elements starting at index i.
func (l *List) measure(i, n int64) (s listSpan, err error) {
	l.blank = true
	err = l.each(i, n, false, func(at uint64, e []byte) bool { s.add(at, e); return true })
	l.blank = false
	return s, err
}

// keep keeps the n elements starting at index i. It recomputes the totals from the kept elements,
// without reading the removed elements.
func (l *List) keep(i, n int64) error {
	s, err := l.measure(i, n)
	if err != nil {
		return err
	}
	right := l.Len() - i - n
	if err := l.deleteFromEnd(Left, i); err != nil {
		return err
	}
	if err := l.deleteFromEnd(Right, right); err != nil {
		return err
	}
	l.rec.Bytes, l.listpack = s.bytes+l.indexBytes, s.listpack
	if !l.regular() {
		l.irregularities = s.irregularities(l.head, l.tail)
	}
	return nil
}

// drop removes n elements from an end. At least one element must remain.
func (l *List) drop(end End, n int64) error {
	if n == 0 {
		return nil
	}
	i := int64(0)
	if end == Right {
		i = l.Len() - n
	}
	s, err := l.measure(i, n)
	if err != nil {
		return err
	}
	return l.removeEndSpan(end, &s)
}

// removeEndSpan removes the elements summarized by s from an end.
func (l *List) removeEndSpan(end End, s *listSpan) error {
	switch {
	case s.n == l.Len():
		l.packed, l.rec.Count = nil, 0 // deleting the meta record deletes all sub-keys
		return nil
	case !l.spread():
		if end == Left {
			l.packed = l.packed[s.n:]
		} else {
			l.packed = l.packed[:int64(len(l.packed))-s.n]
		}
		return nil
	}
	head, tail := l.head, l.tail
	if err := l.deleteFromEnd(end, s.n); err != nil {
		return err
	}
	l.rec.Bytes -= s.bytes
	l.listpack -= s.listpack
	switch {
	case l.regular():
	case end == Left:
		l.irregularities -= s.irregularities(head, l.head-1)
	default:
		l.irregularities -= s.irregularities(l.tail+1, tail)
	}
	return nil
}

// deleteFromEnd deletes n elements from an end of a spread list. At least one element must remain.
// The caller must update the totals.
func (l *List) deleteFromEnd(end End, n int64) error {
	if n == 0 {
		return nil
	}
	i := n
	if end == Right {
		i = l.Len() - 1 - n
	}
	to, err := l.position(i)
	if err != nil {
		return err
	}
	from, last := l.head, to-1
	if end == Right {
		from, last = to+1, l.tail
	}
	if !l.regular() {
		if err := l.moveEnd(end, to, n); err != nil {
			return err
		}
		// The next read of the index must see these changes.
		if err := l.writeIndex(); err != nil {
			return err
		}
	}
	if err := l.deleteElements(end, from, last, n); err != nil {
		return err
	}
	if end == Left {
		l.head = to
	} else {
		l.tail = to
	}
	l.rec.Count -= uint64(n)
	return nil
}

// deleteElements deletes the n elements in the positions [from, last].
func (l *List) deleteElements(end End, from, last uint64, n int64) error {
	if n >= rangeDelete || !l.txn.DeletesFit(deletesOf(n, positionLen)) {
		return l.deleteRange(from, last)
	}
	positions := make([]uint64, 0, pointReads)
	switch {
	case n == 1 && end == Left:
		positions = append(positions, from)
	case n == 1:
		positions = append(positions, last)
	case l.regular():
		for at := (from + listStep - 1) &^ (listStep - 1); at <= last; at += listStep {
			positions = append(positions, at)
		}
	default:
		err := l.walkPositions(from, last, func(at uint64) bool {
			positions = append(positions, at)
			return true
		})
		if err != nil {
			return err
		}
	}
	return l.deletePositions(positions)
}

func (l *List) deletePositions(positions []uint64) error {
	var sub [positionLen]byte
	for _, at := range positions {
		if err := l.txn.DeleteSub(l.key.Slot, l.rec.ID, positionKey(&sub, at)); err != nil {
			return err
		}
	}
	return nil
}

func (l *List) deleteRange(from, last uint64) error {
	var f, t [positionLen]byte
	return l.txn.DeleteSubRange(l.key.Slot, l.rec.ID, engine.SubRange{From: positionKey(&f, from), To: positionKey(&t, last+1)})
}
