package array

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine/keys"
)

// maxPacked is the maximum number of elements in a packed array, in which a lookup is linear.
const maxPacked = 128

// entries iterates over packed elements.
type entries struct {
	numbers
	end   uint64 // index of the current element plus one, or 0 before the first
	value []byte
}

func (e *entries) index() uint64 { return e.end - 1 }

// next moves to the next element, and reports whether there is one.
func (e *entries) next() bool {
	if len(e.rest) == 0 {
		return false
	}
	gap, size := e.take(), e.take()
	if e.bad = e.bad || gap >= Exhausted-e.end || size > uint64(len(e.rest)); e.bad {
		return false
	}
	e.end += gap + 1
	e.value, e.rest = e.rest[:size:size], e.rest[size:]
	return true
}

func (e *entries) err() error {
	if e.bad {
		return errCorrupt
	}
	return nil
}

func entriesOf(packed []byte) entries { return entries{rest: packed} }

func appendEntry(dst []byte, gap uint64, value []byte) []byte {
	return append(binary.AppendUvarint(binary.AppendUvarint(dst, gap), uint64(len(value))), value...)
}

func (a *Array) getPacked(index uint64) (value []byte, found bool, err error) {
	e := entriesOf(a.packed)
	for e.next() && e.index() <= index {
		if e.index() == index {
			return e.value, true, nil
		}
	}
	return nil, false, e.err()
}

func (a *Array) setPacked(index uint64, value []byte) (created bool, err error) {
	removed, err := a.splice(index, index, value, true)
	if err == nil && (a.count > maxPacked || len(a.packed) > a.txn.Packing().Bytes) {
		err = a.spreadOut()
	}
	return removed == 0, err
}

// splice removes the packed elements from lo to hi and, if put is set, stores value at lo.
func (a *Array) splice(lo, hi uint64, value []byte, put bool) (removed uint64, err error) {
	e := entriesOf(a.packed)
	prefix, end := 0, uint64(0)
	more := e.next()
	for ; more && e.index() < lo; more = e.next() {
		prefix, end = len(a.packed)-len(e.rest), e.end
	}
	for ; more && e.index() <= hi; more = e.next() {
		removed++
	}
	if e.bad || removed == 0 && !put {
		return 0, e.err()
	}
	out := append(a.spare[:0], a.packed[:prefix]...)
	if put {
		out, end = appendEntry(out, lo-end, value), lo+1
		a.count++
	}
	if more {
		out = append(appendEntry(out, e.index()-end, e.value), e.rest...)
	} else {
		a.length = end
	}
	a.count -= removed
	a.packed, a.buf, a.spare = out, out, a.buf
	a.markDirty()
	return removed, nil
}

// spreadOut moves the packed elements to sub-keys.
func (a *Array) spreadOut() (err error) {
	if a.header.ID, err = a.txn.NewID(a.key.Slot); err != nil {
		return err
	}
	a.header.Encoding, a.unsaved = keys.EncodingSpread, true
	e := entriesOf(a.packed)
	for a.packed = nil; e.next(); {
		sub := a.subKey(e.index())
		a.header.Bytes += keys.SubBytes(sub, e.value)
		if err := a.txn.PutSub(a.key.Slot, a.header.ID, sub, e.value); err != nil {
			return err
		}
	}
	return e.err()
}
