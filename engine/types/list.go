package types

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// List layout:
//
//	packed   header (EncodingInline), the elements as entries
//	spread   header (EncodingSpread, ID, Count), state
//	         sub-key position(8, big endian) → element
//	         sub-key level(1) group(8, big endian) → surplus(varint); see list_index.go
//
//	state    flags(1)            1 quicklist (for OBJECT ENCODING), 2 irregular
//	         head(8, big endian) position of the first element
//	         listpack(uvarint)   size that the elements would have in a listpack
//	         if irregular: tail(8, big endian) irregularities(uvarint) index(uvarint)
//
// A spread list is never packed again. Positions are in the upper half of the uint64 range.
// Elements are pushed at consecutive multiples of listStep, called grid points. In a list that has
// only been pushed to, popped from, trimmed and set, element i is therefore at head + i*listStep
// and takes one read. Such a list is regular.
//
// LINSERT puts an element halfway between two others, and LREM leaves holes; both make the list
// irregular. The irregularities are the elements that are not on a grid point, and empty grid
// points between head and tail. An irregular list has an index of the element counts in its parts,
// and the state's index field is the number of bytes that this index contributes to Header.Bytes.
// When the last irregularity is removed, the list is regular again and has no index.
const (
	listStep   = 1 << 12
	listFirst  = 1 << 63       // lowest position
	listLast   = 1<<64 - 1<<45 // highest position; its groups end without overflowing
	listMiddle = 3 << 62       // position of a new list's first element

	flagQuicklist = 1
	flagIrregular = 2
)

const (
	// pointReads is the maximum number of consecutive elements that are read with point reads. For
	// more, a scan is cheaper.
	pointReads = 6
	// pointBytes limits their total size, because a scan can send elements as it reads them.
	pointBytes = 1 << 20
	// rangeDelete is the minimum number of consecutive elements for which a range deletion is used.
	rangeDelete = 256
)

// End is an end of a list.
type End uint8

// The ends of a list. The first element is on the left.
const (
	Left End = iota
	Right
)

// List is a transaction's view of the list at a key, which need not exist. Its elements are read on
// demand.
type List struct {
	txn   *engine.Txn
	key   engine.Key
	rec   engine.Record
	found bool

	packed [][]byte     // elements of a packed list
	fresh  bool         // this List allocated the ID, so it has no tombstones
	bulk   *engine.Bulk // set during a bulk write
	blank  bool         // only the lengths of the elements that are read are valid; see engine.Blank
	// wasIrregular is set if the stored list is irregular, so that it has no ListHead.
	wasIrregular bool
	listState
	index listIndex
}

// listState is the state that follows the header of a spread list.
type listState struct {
	quicklist      bool   // Redis would use a quicklist
	head, tail     uint64 // positions of the first and the last element
	listpack       uint64 // size of the elements in a listpack
	irregularities uint64
	indexBytes     uint64
}

var errListState = errors.New("types: malformed list state")

// OpenList returns the list at k, or ErrWrongType if k holds another type.
func OpenList(t *engine.Txn, k engine.Key) (l List, err error) {
	err = l.Open(t, k)
	return l, err
}

// Open is like OpenList, but reuses the memory of l.
func (l *List) Open(t *engine.Txn, k engine.Key) (err error) {
	*l = List{} // see Set.Open
	l.txn, l.key = t, k
	l.found, err = readInto(t, k, keys.TypeList, &l.rec)
	switch {
	case !l.found:
		l.rec = engine.Record{Type: keys.TypeList}
		return err
	case l.spread():
		err = l.decode(l.rec.Value, l.rec.Count)
		l.wasIrregular = !l.regular()
	default:
		l.packed, err = unpackList(l.rec.Value)
	}
	if err != nil {
		err = l.corrupt(err)
	}
	return err
}

// NewList returns an empty list that replaces the value at k when it is first written.
func NewList(t *engine.Txn, k engine.Key) List {
	return List{txn: t, key: k, rec: engine.Record{Header: keys.Header{Type: keys.TypeList}}}
}

func (l *List) corrupt(err error) error {
	return fmt.Errorf("%w: list in slot %d: %w", engine.ErrCorrupt, l.key.Slot, err)
}

// Exists reports whether the key exists. A missing list reads as empty.
func (l *List) Exists() bool { return l.found }

// ExpireAt returns the expiry in Unix milliseconds, or 0 if there is none.
func (l *List) ExpireAt() int64 { return l.rec.ExpireAt }

// Len returns the number of elements.
func (l *List) Len() int64 {
	if l.spread() {
		return int64(l.rec.Count)
	}
	return int64(len(l.packed))
}

func (l *List) spread() bool { return l.rec.Encoding == keys.EncodingSpread }

// regular reports whether element i is at head + i*listStep for every i.
func (s *listState) regular() bool { return s.irregularities == 0 }

func (s *listState) append(dst []byte) []byte {
	flags := byte(0)
	if s.quicklist {
		flags |= flagQuicklist
	}
	if !s.regular() {
		flags |= flagIrregular
	}
	dst = binary.BigEndian.AppendUint64(append(dst, flags), s.head)
	dst = binary.AppendUvarint(dst, s.listpack)
	if !s.regular() {
		dst = binary.BigEndian.AppendUint64(dst, s.tail)
		dst = binary.AppendUvarint(dst, s.irregularities)
		dst = binary.AppendUvarint(dst, s.indexBytes)
	}
	return dst
}

// decode decodes the state of a list of count elements.
func (s *listState) decode(b []byte, count uint64) error {
	if len(b) < 9 || count == 0 || count > math.MaxInt64 {
		return errListState
	}
	flags, ok := b[0], true
	*s = listState{quicklist: flags&flagQuicklist != 0, head: binary.BigEndian.Uint64(b[1:])}
	b, ok = listUvarint(b[9:], &s.listpack, ok)
	if s.head < listFirst || s.head > listLast {
		return errListState
	}
	if flags&flagIrregular == 0 {
		s.tail = s.head + (count-1)*listStep
		ok = ok && s.head%listStep == 0 && count-1 <= (listLast-s.head)/listStep
	} else {
		if len(b) < 8 {
			return errListState
		}
		s.tail = binary.BigEndian.Uint64(b)
		b, ok = listUvarint(b[8:], &s.irregularities, ok)
		b, ok = listUvarint(b, &s.indexBytes, ok)
		ok = ok && s.irregularities > 0 && s.tail >= s.head && s.tail <= listLast &&
			s.tail-s.head >= count-1 && (count > 1 || s.tail == s.head)
	}
	if !ok || len(b) > 0 || flags > flagQuicklist|flagIrregular {
		return errListState
	}
	return nil
}

func listUvarint(b []byte, v *uint64, ok bool) ([]byte, bool) {
	n := 0
	*v, n = binary.Uvarint(b)
	if !ok || n <= 0 {
		return nil, false
	}
	return b[n:], true
}

// save writes the list, or deletes the key if the list is empty.
func (l *List) save() error {
	if l.Len() == 0 {
		l.found = false
		_, err := l.txn.Delete(l.key)
		return err
	}
	l.found = true
	if !l.spread() {
		return l.txn.Put(l.key, l.rec.Header, packList(l.packed))
	}
	if err := l.writeIndex(); err != nil {
		return err
	}
	if l.wasIrregular && l.regular() { // a consumer of the change feed needs its head
		l.txn.LogAsReplaced(l.key)
	}
	l.wasIrregular = !l.regular()
	var buf [64]byte
	return l.txn.Put(l.key, l.rec.Header, l.append(buf[:0]))
}

// Push adds elements at the given end, one at a time. After a push on the left, the last argument
// is the first element of the list.
func (l *List) Push(end End, elements ...[]byte) error {
	if err := l.grow(elements...); err != nil {
		return err
	}
	if l.fresh && len(elements) >= bulkPush {
		return l.pushBulk(end, elements)
	}
	for _, e := range elements {
		if err := l.push(end, e); err != nil {
			return err
		}
	}
	return l.save()
}

// bulkPush is the minimum number of elements for which a new list is written in bulk.
const bulkPush = 128

func (l *List) pushBulk(end End, elements [][]byte) error {
	err := l.inBulk(func() error {
		for _, e := range elements {
			if err := l.push(end, e); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return l.save()
}

// inBulk calls push and writes the elements that it pushes to a new list in bulk. The transaction
// must not perform other writes during the call.
func (l *List) inBulk(push func() error) error {
	bulk, err := l.txn.Bulk(l.key.Slot, l.rec.ID)
	if err != nil {
		return err
	}
	defer bulk.Close()
	l.bulk = &bulk
	defer func() { l.bulk = nil }()
	if err := push(); err != nil {
		return err
	}
	return bulk.End()
}

// grow prepares to add elements. It spreads a packed list that would become too large.
func (l *List) grow(elements ...[]byte) error {
	p := l.txn.Packing()
	if l.spread() {
		l.quicklist = l.quicklist || exceedsListpack(p, l.listpack, l.Len(), elements)
		return nil
	}
	size, listpack := 0, uint64(0)
	for _, e := range l.packed {
		size += entryLen(len(e))
		listpack += listpackSize(e)
	}
	for _, e := range elements {
		size += entryLen(len(e))
	}
	quicklist := exceedsListpack(p, listpack, l.Len(), elements)
	if !quicklist && size <= p.Bytes {
		return nil
	}
	return l.spreadOut(quicklist)
}

// spreadOut moves the elements of a packed list to sub-keys.
func (l *List) spreadOut(quicklist bool) error {
	id, err := l.txn.NewID(l.key.Slot)
	if err != nil {
		return err
	}
	elements := l.packed
	l.packed, l.listState, l.fresh = nil, listState{quicklist: quicklist}, true
	l.rec.Encoding, l.rec.ID, l.rec.Count, l.rec.Bytes = keys.EncodingSpread, id, 0, 0
	for _, e := range elements {
		if err := l.push(Right, e); err != nil {
			return err
		}
	}
	return nil
}

// push adds an element at the given end without writing the meta record.
func (l *List) push(end End, e []byte) error {
	if !l.spread() {
		if end == Left {
			l.packed = slices.Insert(l.packed, 0, e)
		} else {
			l.packed = append(l.packed, e)
		}
		return nil
	}
	switch {
	case l.rec.Count == 0:
		l.head, l.tail = listMiddle, listMiddle
	case end == Left && l.head > listFirst:
		l.head = (l.head - 1) &^ (listStep - 1)
	case end == Right && l.tail < listLast:
		l.tail = l.tail&^(listStep-1) + listStep
	default:
		return ErrListFull
	}
	if end == Left {
		return l.put(l.head, e)
	}
	return l.put(l.tail, e)
}

// put writes a new element of a spread list.
func (l *List) put(at uint64, e []byte) error {
	l.rec.Count++
	l.rec.Bytes += elementBytes(e)
	l.listpack += listpackSize(e)
	var sub [positionLen]byte
	if l.bulk != nil {
		return l.bulk.Put(positionKey(&sub, at), e)
	}
	return l.txn.PutSub(l.key.Slot, l.rec.ID, positionKey(&sub, at), e)
}

// Set replaces element i, which must exist.
func (l *List) Set(i int64, e []byte) error {
	if err := l.grow(e); err != nil {
		return err
	}
	if !l.spread() {
		l.packed[i] = e
		return l.save()
	}
	at, err := l.position(i)
	if err != nil {
		return err
	}
	l.blank = true
	old, err := l.get(at)
	l.blank = false
	if err != nil {
		return err
	}
	l.rec.Count--
	l.rec.Bytes -= elementBytes(old)
	l.listpack -= listpackSize(old)
	if err := l.put(at, e); err != nil {
		return err
	}
	return l.saveShrunk()
}

// Pop removes up to n elements from the given end and calls fn for each, in removal order. An
// element is valid only during the call, and fn must not write to the transaction.
func (l *List) Pop(end End, n int64, fn func(e []byte)) error {
	if n = min(n, l.Len()); n == 0 {
		return nil
	}
	if err := l.pop(end, n, fn); err != nil {
		return err
	}
	return l.saveShrunk()
}

// PopOne removes and returns the element at the given end. The list must exist.
func (l *List) PopOne(end End) (e []byte, err error) {
	if e, err = l.popOne(end); err != nil {
		return nil, err
	}
	return e, l.saveShrunk()
}

// popOne is like PopOne, but does not write the meta record.
func (l *List) popOne(end End) (popped []byte, err error) {
	// A single element is fetched with a point read, so it remains valid.
	err = l.pop(end, 1, func(e []byte) { popped = e })
	return popped, err
}

// pop is like Pop, but does not write the meta record. n must be in [1, l.Len()].
func (l *List) pop(end End, n int64, fn func(e []byte)) error {
	first := int64(0)
	if end == Right {
		first = l.Len() - n
	}
	var s listSpan
	err := l.each(first, n, end == Right, func(at uint64, e []byte) bool {
		s.add(at, e)
		fn(e)
		return true
	})
	if err != nil {
		return err
	}
	return l.removeEndSpan(end, &s)
}

// Move pops an element from the list at from, pushes it onto the list at to, and returns it. The
// keys may be the same. found is false if from does not exist.
func Move(t *engine.Txn, from, to engine.Key, popAt, pushAt End) (e []byte, found bool, err error) {
	source, err := OpenList(t, from)
	if err != nil || !source.found {
		return nil, false, err
	}
	if from.DB == to.DB && string(from.Name) == string(to.Name) {
		e, err = source.rotate(popAt, pushAt)
		return e, true, err
	}
	target, err := OpenList(t, to)
	if err != nil {
		return nil, false, err
	}
	if e, err = source.PopOne(popAt); err != nil {
		return nil, false, err
	}
	return e, true, target.Push(pushAt, e)
}

// rotate implements Move within a single list.
func (l *List) rotate(popAt, pushAt End) (e []byte, err error) {
	if l.Len() == 1 { // never delete the key in between: that would lose its expiry and ID
		err = l.each(0, 1, false, func(_ uint64, v []byte) bool { e = v; return true })
		if err != nil {
			return nil, err
		}
		return e, l.save()
	}
	if e, err = l.popOne(popAt); err != nil {
		return nil, err
	}
	if err := l.grow(e); err != nil {
		return nil, err
	}
	if err := l.push(pushAt, e); err != nil {
		return nil, err
	}
	return e, l.saveShrunk()
}
