package types

import (
	"encoding/binary"
	"slices"
	"strconv"
)

// packedSet is the stored representation of a packed set: a form byte followed by the members.
type packedSet []byte

// packedList is the form byte of a set stored as entries. For a set of integers, the form byte is
// their width.
const packedList = byte(setList)

// checkPackedSet validates a packed set; the methods of packedSet assume that it succeeded. It
// returns the number of members and, for a list, the length of the longest.
func checkPackedSet(v []byte) (form setForm, n, longest int, err error) {
	if len(v) < 2 {
		return 0, 0, 0, errSet
	}
	switch w := int(v[0]); w {
	case int(packedList):
		n, longest, err = countEntries(v[1:])
		return setList, n, longest, err
	case 2, 4, 8:
		if (len(v)-1)%w == 0 {
			return setInts, (len(v) - 1) / w, 0, nil
		}
	}
	return 0, 0, 0, errSet
}

func (p packedSet) isList() bool { return p[0] == packedList }
func (p packedSet) width() int   { return int(p[0]) }

func (p packedSet) len() int {
	switch {
	case len(p) == 0:
		return 0
	case p.isList():
		n, _, _ := countEntries(p[1:])
		return n
	}
	return (len(p) - 1) / p.width()
}

// int returns the integer at index i.
func (p packedSet) int(i int) int64 {
	w := p.width()
	b := p[1+i*w:]
	switch w {
	case 2:
		return int64(int16(binary.BigEndian.Uint16(b)))
	case 4:
		return int64(int32(binary.BigEndian.Uint32(b)))
	}
	return int64(binary.BigEndian.Uint64(b))
}

// at returns the member at index i.
func (p packedSet) at(i int) []byte {
	if p.isList() {
		_, member := pickEntry(p[1:], i)
		return member
	}
	return strconv.AppendInt(nil, p.int(i), 10)
}

// search returns the index at which v is or would be inserted, and whether it is present.
func (p packedSet) search(v int64) (i int, ok bool) {
	lo, hi := 0, p.len()
	for lo < hi {
		if mid := int(uint(lo+hi) >> 1); p.int(mid) < v {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < p.len() && p.int(lo) == v
}

func (p packedSet) has(member []byte) bool {
	if len(p) == 0 {
		return false
	}
	if p.isList() {
		return entryIndex(p[1:], member) >= 0
	}
	v, ok := ParseInt(member)
	if ok {
		_, ok = p.search(v)
	}
	return ok
}

func (p packedSet) each(fn func(member []byte) bool) {
	if len(p) == 0 {
		return
	}
	if p.isList() {
		for rest := []byte(p[1:]); len(rest) > 0; {
			var member []byte
			if member, rest, _ = takeEntry(rest); !fn(member) {
				return
			}
		}
		return
	}
	var digits [20]byte
	for i := range p.len() {
		if !fn(strconv.AppendInt(digits[:0], p.int(i), 10)) {
			return
		}
	}
}

// remove removes member, which must be present. It may modify p.
func (p packedSet) remove(member []byte) packedSet {
	if p.isList() {
		at := 1 + entryIndex(p[1:], member)
		return slices.Delete(p, at, at+entryLen(len(member)))
	}
	v, _ := ParseInt(member)
	i, _ := p.search(v)
	w := p.width()
	return slices.Delete(p, 1+i*w, 1+(i+1)*w)
}

// addInt adds v, which must not be present, to a set of integers. It may modify p.
func (p packedSet) addInt(v int64) packedSet {
	if w := intWidth(v); len(p) == 0 || w > p.width() {
		p = p.widen(w)
	}
	i, _ := p.search(v)
	w := p.width()
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(v))
	return slices.Insert(p, 1+i*w, b[8-w:]...)
}

// widen returns a copy of the integers in p with width w.
func (p packedSet) widen(w int) packedSet {
	wide := packedSet{byte(w)}
	if len(p) == 0 {
		return wide
	}
	wide = slices.Grow(wide, (p.len()+1)*w)
	var b [8]byte
	for i := range p.len() {
		binary.BigEndian.PutUint64(b[:], uint64(p.int(i)))
		wide = append(wide, b[8-w:]...)
	}
	return wide
}

// intWidth returns the number of bytes needed to store v in a set of integers.
func intWidth(v int64) int {
	switch {
	case v == int64(int16(v)):
		return 2
	case v == int64(int32(v)):
		return 4
	}
	return 8
}

// toList converts a set of integers to a list.
func (p packedSet) toList() packedSet {
	list := packedSet{packedList}
	p.each(func(member []byte) bool {
		list = appendEntry(list, member)
		return true
	})
	return list
}

// split calls emit for n random members of p and returns a copy of p without them.
func (p packedSet) split(n int, emit func(member []byte)) packedSet {
	popped := make([]bool, p.len())
	sampleIndexes(len(popped), int64(n), true, func(i int) bool {
		emit(p.at(i))
		popped[i] = true
		return true
	})
	rest := append(make(packedSet, 0, len(p)), p[0])
	at := 1
	p.each(func(member []byte) bool {
		size := entryLen(len(member))
		if !p.isList() {
			size = p.width()
		}
		if !popped[0] {
			rest = append(rest, p[at:at+size]...)
		}
		at, popped = at+size, popped[1:]
		return true
	})
	return rest
}
