package btree

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
	"unsafe"
)

// leaf holds entries that lie side by side. Bytes of an entry that has gone stay until room is
// needed.
//
// In the same piece of memory, behind the leaf, lie the heads of its entries and then their places
// in data: as many as there is room for. So a search waits for memory once, and a leaf of one entry
// takes 64 bytes.
type leaf struct {
	own      owner
	data     []byte
	gone     int32  // bytes of data that belong to no entry
	borrowed bool   // data is another leaf's, and all entries are marked with latest
	latest   uint32 // no mark is greater
	n, room  uint16 // entries, and how many there is room for
}

// A leaf has room for 1, 4, 16 or 64 entries.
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
	// perEntry is what a leaf has beside data for each entry that there is room for.
	perEntry = 8 + 4
	// leafLines is how many lines of memory a leaf takes at most, without its data.
	leafLines = (int(unsafe.Sizeof(leaf64{})) + 63) / 64
)

// newLeaf returns an empty leaf with room for at least so many entries.
func newLeaf(own owner, entries int) (l *leaf) {
	room := uint16(leafEntries)
	switch {
	case entries <= 1:
		l, room = &new(leaf1).leaf, 1
	case entries <= 4:
		l, room = &new(leaf4).leaf, 4
	case entries <= 16:
		l, room = &new(leaf16).leaf, 16
	default:
		l = &new(leaf64).leaf
	}
	l.own, l.room = own, room
	return l
}

// heads are those of the entries. The array that it is a part of may end earlier than its type
// says, which the race detector's build would object to.
//
//go:nocheckptr
func (l *leaf) heads() []uint64 {
	return (*[leafEntries]uint64)(unsafe.Add(unsafe.Pointer(l), headsAt))[:l.n]
}

// places are those of the entries in data: see heads.
//
//go:nocheckptr
func (l *leaf) places() []uint32 {
	return (*[leafEntries]uint32)(unsafe.Add(unsafe.Pointer(l), headsAt+8*uintptr(l.room)))[:l.n]
}

// entryHeader is what stands before the key: its length (4), that of the value (4), the mark (4).
const entryHeader = 12

func (l *leaf) size() int64 {
	return int64(headsAt) + perEntry*int64(l.room) + int64(cap(l.data))
}

func (l *leaf) entry(pos int) []byte { return l.data[l.places()[pos]:] }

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
		return l.latest
	}
	return binary.LittleEndian.Uint32(l.entry(pos)[8:])
}

// markAll gives all entries one mark.
func (l *leaf) markAll(mark uint32) {
	l.latest = mark
	if l.borrowed {
		return
	}
	for _, at := range l.places() {
		binary.LittleEndian.PutUint32(l.data[at+8:], mark)
	}
}

func (l *leaf) entrySize(pos int) int {
	e := l.entry(pos)
	return entryHeader + int(binary.LittleEndian.Uint32(e)) + int(binary.LittleEndian.Uint32(e[4:]))
}

// search returns the place of the first head that is not less than one. It looks at a guess first.
func (l *leaf) search(head uint64, guess int) int {
	heads := l.heads()
	if guess > len(heads) || guess > 0 && heads[guess-1] >= head {
		guess = 0
	}
	if guess < len(heads) && heads[guess] < head {
		guess = lastFrom(heads, head-1) + 1
	}
	return guess
}

// find returns the place of a key, or where it could go, which may be guessed.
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

// hasRoom reports whether the leaf takes another entry of a size as it is.
func (l *leaf) hasRoom(size int) bool {
	return l.n < l.room && len(l.data)+size <= min(cap(l.data), leafBytes)
}

// fits reports whether another entry of a size has room, and makes the room if it has to.
func (l *leaf) fits(size int) bool {
	n := l.n
	switch {
	case n == 0:
		return true
	case n >= leafEntries || len(l.data)-int(l.gone)+size > leafBytes:
		return false
	case len(l.data)+size > min(cap(l.data), leafBytes) && 4*int(l.gone) >= len(l.data), len(l.data)+size > leafBytes:
		l.pack()
	}
	return true
}

// spares are buffers for pack, so that it neither allocates nor clears one.
var spares = sync.Pool{New: func() any { return new([leafBytes]byte) }}

// pack drops what has gone from data. A leaf of the usual size changes its buffer for a spare one,
// others keep theirs unless that has been much larger.
func (l *leaf) pack() {
	spare := spares.Get().(*[leafBytes]byte)
	data, old := spare[:0], l.data
	places := l.places()
	for i := range places {
		e := l.entry(i)[:l.entrySize(i)]
		places[i] = uint32(len(data))
		data = append(data, e...)
	}
	switch {
	case len(data) > leafBytes: // append has allocated
	case cap(old) == leafBytes:
		spare = (*[leafBytes]byte)(old[:leafBytes])
	case cap(old) <= 2*leafBytes:
		data = append(old[:0], data...)
	default:
		data = slices.Clone(data)
	}
	l.data, l.gone = data, 0
	spares.Put(spare)
}

// fetch has all entries brought near the processor at once, for who is about to move them.
func (l *leaf) fetch() {
	if n := min(len(l.data), leafBytes); n > 0 {
		Prefetch(&l.data[0], (n+63)/64)
	}
}

func (l *leaf) insert(pos int, head uint64, key, value []byte, mark uint32) {
	l.n++
	heads, places := l.heads(), l.places()
	copy(heads[pos+1:], heads[pos:])
	copy(places[pos+1:], places[pos:])
	heads[pos], places[pos] = head, uint32(len(l.data))
	at, size := len(l.data), entryHeader+len(key)+len(value)
	l.data = slices.Grow(l.data, size)[:at+size]
	e := l.data[at:]
	binary.LittleEndian.PutUint32(e, uint32(len(key)))
	binary.LittleEndian.PutUint32(e[4:], uint32(len(value)))
	binary.LittleEndian.PutUint32(e[8:], mark)
	copy(e[entryHeader+copy(e[entryHeader:], key):], value)
	l.latest = max(l.latest, mark)
}

// replace gives an entry another value if that is not longer.
func (l *leaf) replace(pos int, value []byte, mark uint32) bool {
	e, old := l.entry(pos), l.value(pos)
	if len(value) > len(old) {
		return false
	}
	copy(old, value)
	binary.LittleEndian.PutUint32(e[4:], uint32(len(value)))
	binary.LittleEndian.PutUint32(e[8:], mark)
	l.gone += int32(len(old) - len(value))
	l.latest = max(l.latest, mark)
	return true
}

func (l *leaf) remove(pos int) { l.removeRange(pos, pos+1) }

// removeRange removes the entries from one place to another (exclusive).
func (l *leaf) removeRange(pos, end int) {
	for i := pos; i < end; i++ {
		l.gone += int32(l.entrySize(i))
	}
	heads, places := l.heads(), l.places()
	copy(heads[pos:], heads[end:])
	copy(places[pos:], places[end:])
	l.n -= uint16(end - pos)
}

func (l *leaf) clone(own owner) *leaf {
	c := l.copied(own, int(l.room), slices.Clone(l.data))
	if l.borrowed {
		c.markAll(l.latest)
	}
	return c
}

// lend returns a leaf with the same entries, which takes little memory: nobody may write to this
// one any more.
func (l *leaf) lend(own owner) *leaf {
	c := l.copied(own, int(l.room), l.data)
	c.borrowed = true
	return c
}

// widened returns the leaf with more room, in place of itself.
func (l *leaf) widened() *leaf { return l.copied(l.own, 4*int(l.room), l.data) }

func (l *leaf) copied(own owner, room int, data []byte) *leaf {
	c := newLeaf(own, room)
	c.data, c.gone, c.latest, c.n = data, l.gone, l.latest, l.n
	copy(c.heads(), l.heads())
	copy(c.places(), l.places())
	return c
}

// newest reports whether an entry came last, as far as the leaf knows.
func (l *leaf) newest(pos int) bool {
	return int(l.places()[pos])+l.entrySize(pos) == len(l.data)
}

// middle returns the place before which about half of the bytes are; neither part is empty.
func (l *leaf) middle() int {
	half, i := (len(l.data)-int(l.gone))/2, 0
	for ; half > 0 && i < int(l.n); i++ {
		half -= l.entrySize(i)
	}
	return min(max(i, 1), int(l.n)-1)
}

// split moves the entries from a place on to a new leaf, which is returned.
func (l *leaf) split(pos int) *leaf {
	right := newLeaf(l.own, int(l.room))
	right.move(l, pos, int(l.n))
	l.n = uint16(pos)
	l.pack()
	return right
}

// mayTake reports whether the leaf would be at most half full with the entries of another one.
func (l *leaf) mayTake(other *leaf) bool {
	return l.n+other.n <= leafEntries/2 && len(l.data)-int(l.gone)+len(other.data)-int(other.gone) <= leafBytes/2
}

// take appends the entries of the leaf that follows.
func (l *leaf) take(next *leaf) {
	if len(l.data)+len(next.data)-int(next.gone) > leafBytes {
		l.pack()
	}
	l.move(next, 0, int(next.n))
}

// roomFor rounds up to leafBytes what Go would take as much memory for.
func roomFor(size int) int {
	if size > leafBytes-leafBytes/8 && size < leafBytes {
		return leafBytes
	}
	return size
}

// move appends copies of some entries of another leaf.
func (l *leaf) move(from *leaf, first, end int) {
	if l.data == nil {
		size := 0
		for i := first; i < end; i++ {
			size += from.entrySize(i)
		}
		l.data = make([]byte, 0, roomFor(max(size, min(2*size, leafBytes)))) // it will grow as from did
	}
	at := int(l.n)
	l.n += uint16(end - first)
	copy(l.heads()[at:], from.heads()[first:end])
	for i := first; i < end; i++ {
		place := len(l.data)
		l.places()[at] = uint32(place)
		at++
		l.data = append(l.data, from.entry(i)[:from.entrySize(i)]...)
		binary.LittleEndian.PutUint32(l.data[place+8:], from.mark(i))
	}
	l.latest = max(l.latest, from.latest)
}
