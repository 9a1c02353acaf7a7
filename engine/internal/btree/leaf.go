package btree

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
	"unsafe"
)

// leaf holds a run of consecutive entries. The bytes of removed entries remain in data until the
// space is needed.
//
// The leaf struct is followed, in the same allocation, by the heads of its entries and then by
// their offsets in data, each an array of capacity elements. A search therefore waits for memory
// only once, and a leaf with one entry takes 64 bytes.
type leaf struct {
	own         owner
	data        []byte
	garbage     int32  // bytes of data that belong to no entry
	borrowed    bool   // data is shared with another leaf; every entry's mark is maxMark
	maxMark     uint32 // upper bound on the marks
	n, capacity uint16 // current and maximum number of entries
}

// A leaf has a capacity of 1, 4, 16 or 64 entries.
type (
	leaf1 struct {
		leaf
		_ [1]uint64
		_ [1]uint32
	}
	leaf4 struct {
		leaf
		_ [4]uint64
		_ [4]uint32
	}
	leaf16 struct {
		leaf
		_ [16]uint64
		_ [16]uint32
	}
	leaf64 struct {
		leaf
		_ [leafEntries]uint64
		_ [leafEntries]uint32
	}
)

const (
	headsAt = unsafe.Sizeof(leaf{})
	// perEntry is the size of a leaf per entry of capacity, excluding data.
	perEntry = 8 + 4
	// leafLines is the maximum number of cache lines that a leaf occupies, excluding data.
	leafLines = (int(unsafe.Sizeof(leaf64{})) + 63) / 64
)

// newLeaf returns an empty leaf with capacity for at least the given number of entries.
func newLeaf(own owner, entries int) (l *leaf) {
	capacity := uint16(leafEntries)
	switch {
	case entries <= 1:
		l, capacity = &new(leaf1).leaf, 1
	case entries <= 4:
		l, capacity = &new(leaf4).leaf, 4
	case entries <= 16:
		l, capacity = &new(leaf16).leaf, 16
	default:
		l = &new(leaf64).leaf
	}
	l.own, l.capacity = own, capacity
	return l
}

// heads returns the heads of the entries. The underlying array may be shorter than the type of the
// conversion, which checkptr would reject in a race build.
//
//go:nocheckptr
func (l *leaf) heads() []uint64 {
	return (*[leafEntries]uint64)(unsafe.Add(unsafe.Pointer(l), headsAt))[:l.n]
}

// offsets returns the offsets of the entries in data. See heads.
//
//go:nocheckptr
func (l *leaf) offsets() []uint32 {
	return (*[leafEntries]uint32)(unsafe.Add(unsafe.Pointer(l), headsAt+8*uintptr(l.capacity)))[:l.n]
}

// entryHeader is the size of the header before each key: key length (4), value length (4), mark
// (4).
const entryHeader = 12

func (l *leaf) size() int64 {
	return int64(headsAt) + perEntry*int64(l.capacity) + int64(cap(l.data))
}

func (l *leaf) entry(pos int) []byte { return l.data[l.offsets()[pos]:] }

func (l *leaf) key(pos int) []byte {
	e := l.entry(pos)
	end := entryHeader + int(binary.LittleEndian.Uint32(e))
	return e[entryHeader:end:end]
}

func (l *leaf) value(pos int) []byte {
	e := l.entry(pos)
	from := entryHeader + int(binary.LittleEndian.Uint32(e))
	end := from + int(binary.LittleEndian.Uint32(e[4:]))
	return e[from:end:end]
}

func (l *leaf) mark(pos int) uint32 {
	if l.borrowed {
		return l.maxMark
	}
	return binary.LittleEndian.Uint32(l.entry(pos)[8:])
}

// markAll sets the mark of every entry.
func (l *leaf) markAll(mark uint32) {
	l.maxMark = mark
	if l.borrowed {
		return
	}
	for _, at := range l.offsets() {
		binary.LittleEndian.PutUint32(l.data[at+8:], mark)
	}
}

func (l *leaf) entrySize(pos int) int {
	e := l.entry(pos)
	return entryHeader + int(binary.LittleEndian.Uint32(e)) + int(binary.LittleEndian.Uint32(e[4:]))
}

// search returns the position of the first head that is not less than head. It tries guess first.
func (l *leaf) search(head uint64, guess int) int {
	heads := l.heads()
	if guess > len(heads) || guess > 0 && heads[guess-1] >= head {
		guess = 0
	}
	if guess < len(heads) && heads[guess] < head {
		guess = lastAtMost(heads, head-1) + 1
	}
	return guess
}

// find returns the position of key, or where it would be inserted. It tries guess first.
func (l *leaf) find(head uint64, key []byte, guess int) (pos int, found bool) {
	heads, lo := l.heads(), l.search(head, guess)
	if lo == len(heads) || heads[lo] != head {
		return lo, false
	}
	c := bytes.Compare(l.key(lo), key)
	if c >= 0 {
		return lo, c == 0
	}
	lo, hi := lo+1, len(heads)
	for lo < hi {
		if mid := int(uint(lo+hi) >> 1); heads[mid] == head && bytes.Compare(l.key(mid), key) < 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(heads) && heads[lo] == head && bytes.Equal(l.key(lo), key)
}

// hasSpace reports whether an entry of the given size fits without growing or compacting the leaf.
func (l *leaf) hasSpace(size int) bool {
	return l.n < l.capacity && len(l.data)+size <= min(cap(l.data), leafBytes)
}

// fits reports whether an entry of the given size can be added, compacting the leaf if necessary.
func (l *leaf) fits(size int) bool {
	n := l.n
	switch {
	case n == 0:
		return true
	case n >= leafEntries || len(l.data)-int(l.garbage)+size > leafBytes:
		return false
	case len(l.data)+size > min(cap(l.data), leafBytes) && 4*int(l.garbage) >= len(l.data), len(l.data)+size > leafBytes:
		l.compact()
	}
	return true
}

// compactBufs holds buffers for compact, so that it need not allocate or clear one.
var compactBufs = sync.Pool{New: func() any { return new([leafBytes]byte) }}

// compact removes the garbage from data. A leaf with a standard-size buffer swaps it for a spare
// one. Other leaves keep their buffer unless it is much larger.
func (l *leaf) compact() {
	spare := compactBufs.Get().(*[leafBytes]byte)
	data, old := spare[:0], l.data
	offsets := l.offsets()
	for i := range offsets {
		e := l.entry(i)[:l.entrySize(i)]
		offsets[i] = uint32(len(data))
		data = append(data, e...)
	}
	switch {
	case len(data) > leafBytes: // append allocated a new buffer
	case cap(old) == leafBytes:
		spare = (*[leafBytes]byte)(old[:leafBytes])
	case cap(old) <= 2*leafBytes:
		data = append(old[:0], data...)
	default:
		data = slices.Clone(data)
	}
	l.data, l.garbage = data, 0
	compactBufs.Put(spare)
}

// fetch prefetches all entries, for a caller that is about to move them.
func (l *leaf) fetch() {
	if n := min(len(l.data), leafBytes); n > 0 {
		Prefetch(&l.data[0], (n+63)/64)
	}
}

func (l *leaf) insert(pos int, head uint64, key, value []byte, mark uint32) {
	l.n++
	heads, offsets := l.heads(), l.offsets()
	copy(heads[pos+1:], heads[pos:])
	copy(offsets[pos+1:], offsets[pos:])
	heads[pos], offsets[pos] = head, uint32(len(l.data))
	at, size := len(l.data), entryHeader+len(key)+len(value)
	l.data = slices.Grow(l.data, size)[:at+size]
	e := l.data[at:]
	binary.LittleEndian.PutUint32(e, uint32(len(key)))
	binary.LittleEndian.PutUint32(e[4:], uint32(len(value)))
	binary.LittleEndian.PutUint32(e[8:], mark)
	copy(e[entryHeader+copy(e[entryHeader:], key):], value)
	l.maxMark = max(l.maxMark, mark)
}

// replace overwrites an entry's value and mark in place. It returns false if the new value is
// longer.
func (l *leaf) replace(pos int, value []byte, mark uint32) bool {
	e, old := l.entry(pos), l.value(pos)
	if len(value) > len(old) {
		return false
	}
	copy(old, value)
	binary.LittleEndian.PutUint32(e[4:], uint32(len(value)))
	binary.LittleEndian.PutUint32(e[8:], mark)
	l.garbage += int32(len(old) - len(value))
	l.maxMark = max(l.maxMark, mark)
	return true
}

func (l *leaf) remove(pos int) { l.removeRange(pos, pos+1) }

// removeRange removes the entries at positions [pos, end).
func (l *leaf) removeRange(pos, end int) {
	for i := pos; i < end; i++ {
		l.garbage += int32(l.entrySize(i))
	}
	heads, offsets := l.heads(), l.offsets()
	copy(heads[pos:], heads[end:])
	copy(offsets[pos:], offsets[end:])
	l.n -= uint16(end - pos)
}

func (l *leaf) clone(own owner) *leaf {
	c := l.copied(own, int(l.capacity), slices.Clone(l.data))
	if l.borrowed {
		c.markAll(l.maxMark)
	}
	return c
}

// lend returns a leaf that shares the data of l. l must never be modified again.
func (l *leaf) lend(own owner) *leaf {
	c := l.copied(own, int(l.capacity), l.data)
	c.borrowed = true
	return c
}

// widened returns a replacement for l with a larger capacity.
func (l *leaf) widened() *leaf { return l.copied(l.own, 4*int(l.capacity), l.data) }

func (l *leaf) copied(own owner, capacity int, data []byte) *leaf {
	c := newLeaf(own, capacity)
	c.data, c.garbage, c.maxMark, c.n = data, l.garbage, l.maxMark, l.n
	copy(c.heads(), l.heads())
	copy(c.offsets(), l.offsets())
	return c
}

// newest reports whether the entry at pos appears to be the most recently inserted one.
func (l *leaf) newest(pos int) bool {
	return int(l.offsets()[pos])+l.entrySize(pos) == len(l.data)
}

// middle returns the position that divides the leaf's bytes roughly in half. Neither part is empty.
func (l *leaf) middle() int {
	half, i := (len(l.data)-int(l.garbage))/2, 0
	for ; half > 0 && i < int(l.n); i++ {
		half -= l.entrySize(i)
	}
	return min(max(i, 1), int(l.n)-1)
}

// split moves the entries starting at pos to a new leaf and returns it.
func (l *leaf) split(pos int) *leaf {
	right := newLeaf(l.own, int(l.capacity))
	right.move(l, pos, int(l.n))
	l.n = uint16(pos)
	l.compact()
	return right
}

// canMerge reports whether the leaf would be at most half full after adding the entries of other.
func (l *leaf) canMerge(other *leaf) bool {
	return l.n+other.n <= leafEntries/2 && len(l.data)-int(l.garbage)+len(other.data)-int(other.garbage) <= leafBytes/2
}

// mergeNext appends the entries of the next leaf.
func (l *leaf) mergeNext(next *leaf) {
	if len(l.data)+len(next.data)-int(next.garbage) > leafBytes {
		l.compact()
	}
	l.move(next, 0, int(next.n))
}

// roundCapacity rounds size up to leafBytes if the allocator would use that much memory anyway.
func roundCapacity(size int) int {
	if size > leafBytes-leafBytes/8 && size < leafBytes {
		return leafBytes
	}
	return size
}

// move appends copies of the entries at positions [first, end) of another leaf.
func (l *leaf) move(from *leaf, first, end int) {
	if l.data == nil {
		size := 0
		for i := first; i < end; i++ {
			size += from.entrySize(i)
		}
		l.data = make([]byte, 0, roundCapacity(max(size, min(2*size, leafBytes)))) // expect it to grow as from did
	}
	at := int(l.n)
	l.n += uint16(end - first)
	copy(l.heads()[at:], from.heads()[first:end])
	for i := first; i < end; i++ {
		offset := len(l.data)
		l.offsets()[at] = uint32(offset)
		at++
		l.data = append(l.data, from.entry(i)[:from.entrySize(i)]...)
		binary.LittleEndian.PutUint32(l.data[offset+8:], from.mark(i))
	}
	l.maxMark = max(l.maxMark, from.maxMark)
}
