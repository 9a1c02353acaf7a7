package btree

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// headOf returns the first 8 bytes of a key as a number: heads compare as the keys do, or are
// equal.
func headOf(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var h uint64
	for i, c := range key {
		h |= uint64(c) << (56 - 8*i)
	}
	return h
}

// lastFrom returns the last of several ordered heads that is not greater than a head, at least 0.
func lastFrom(heads []uint64, head uint64) (i int) {
	for n := len(heads); n > 1; n -= n >> 1 {
		i += step(n>>1, heads[i+n>>1], head)
	}
	return i
}

// step is n if a head is not greater than the wanted one, else 0. It has no branch, because the
// processor would guess every second one wrong.
func step(n int, head, wanted uint64) int {
	_, greater := bits.Sub64(wanted, head, 0)
	return n & int(greater-1)
}

// locate returns the last of several ordered nodes that begins with a key or one before it, at
// least 0. heads are those of the first keys, which first returns.
func locate(heads []uint64, head uint64, key []byte, first func(i int) []byte) int {
	i := lastFrom(heads, head)
	if i == 0 || heads[i] != head || bytes.Compare(first(i), key) <= 0 {
		return i
	}
	// Many may begin with one head: where keys have long beginnings in common.
	lo, hi := 0, i // hi begins behind the key
	for lo < hi {
		if mid := int(uint(lo+hi) >> 1); heads[mid] < head || bytes.Compare(first(mid), key) <= 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return max(lo-1, 0)
}

// reaches reports whether a leaf begins with a key or before it.
func (b *branch) reaches(i int, head uint64, key []byte) bool {
	return b.heads[i] < head || b.heads[i] == head && b.reachesKey(i, key)
}

func (b *branch) reachesKey(i int, key []byte) bool {
	return bytes.Compare(b.leaves[i].key(0), key) <= 0
}

// find returns the place of the leaf that a key is in or belongs to.
func (t *Tree) find(head uint64, key []byte) (at, i int) {
	if t.only != nil {
		return 0, 0
	}
	// The ends come first, because lists and streams are written there.
	at = len(t.branches) - 1
	b := t.branches[at]
	if i = len(b.leaves) - 1; b.reaches(i, head, key) {
		return at, i
	}
	if first := t.branches[0].heads; len(first) > 1 && head < first[1] {
		return 0, 0
	}
	at = locate(t.heads, head, key, func(i int) []byte { return t.branches[i].leaves[0].key(0) })
	b = t.branches[at]
	i = locate(b.heads, head, key, func(i int) []byte { return b.leaves[i].key(0) })
	Prefetch(b.leaves[i], leafLines) // all at once: the search in it would wait for one after another
	return at, i
}

// Place is where a key is or belongs, as a hint for a caller that is about to look the key up or to
// write it. The tree may have changed since; the zero Place says nothing.
type Place struct {
	leaf   *leaf
	head   uint64
	at     int32
	i, pos int16
}

// Known reports whether the place says anything.
func (p Place) Known() bool { return p.leaf != nil }

// Of reports whether the place was found for a key, or for one that begins with the same 8 bytes.
func (p *Place) Of(key []byte) bool { return p.leaf != nil && p.head == headOf(key) }

// Beside reports whether two places are in one leaf.
func (p *Place) Beside(other *Place) bool { return p.leaf == other.leaf }

// LocateFrom returns the place of a key that may be near another place, and has its leaf brought
// near the processor: with all entries if the leaf is the other one's neighbour, because a queue is
// read leaf by leaf.
func (t *Tree) LocateFrom(near Place, key []byte) Place {
	if t == nil || t.count == 0 {
		return Place{}
	}
	head := headOf(key)
	at, i := t.findFrom(near, head, key)
	l := t.leafAt(at, i)
	if off := i - int(near.i); near.leaf != nil && at == int(near.at) && (off == 1 || off == -1) {
		l.fetch()
	}
	return Place{leaf: l, head: head, at: int32(at), i: int16(i)}
}

// MaxLocated is how many keys LocateAll takes.
const MaxLocated = 16

// LocateAll appends the likely places of some keys, of which the first 8 bytes are enough. It takes
// each step of the search for all keys, so that their waits for memory overlap, and leaves the rest
// to FetchLeaf and Fetch. A tree of one leaf has no places to find.
func (t *Tree) LocateAll(dst []Place, keys [][]byte) []Place {
	if t == nil || len(t.branches) == 0 {
		return dst
	}
	var searches [MaxLocated]struct {
		heads []uint64 // what is left of the branch's
		head  uint64
		at, i int
	}
	all, most := searches[:len(keys)], 1
	first, last := t.branches[0], t.branches[len(t.branches)-1]
	second := first.heads[min(1, len(first.heads)-1)]
	for k := range all {
		s := &all[k]
		s.head = headOf(keys[k])
		if s.head < second { // as what is pushed at the left
			s.heads = first.heads[:1]
			continue
		}
		if s.head > last.heads[len(last.heads)-1] {
			s.at, s.i, s.heads = len(t.branches)-1, len(last.heads)-1, last.heads
			continue
		}
		s.at = lastFrom(t.heads, s.head)
		s.heads = t.branches[s.at].heads
		most = max(most, len(s.heads))
	}
	for half := 1 << bits.Len(uint(most-1)) >> 1; half > 0; half >>= 1 {
		for k := range all {
			s := &all[k]
			next := min(s.i+half, len(s.heads)-1)
			s.i += step(next-s.i, s.heads[next], s.head)
		}
	}
	for k := range all {
		s := &all[k]
		dst = append(dst, Place{leaf: t.branches[s.at].leaves[s.i], head: s.head, at: int32(s.at), i: int16(s.i)})
	}
	// A prefetch waits for the address of its page: in a row, these waits overlap.
	for _, p := range dst[len(dst)-len(all):] {
		Prefetch(p.leaf, 1)
	}
	return dst
}

// FetchLeaf has the place's leaf brought near the processor.
func (p *Place) FetchLeaf() {
	if p.leaf != nil {
		Prefetch(p.leaf, leafLines)
	}
}

// Fetch does the same for the entry's bytes, or for where those of a new one go. The leaf should
// have come by now.
func (p *Place) Fetch() {
	l := p.leaf
	if l == nil {
		return
	}
	pos := l.search(p.head, int(p.pos))
	p.pos = int16(pos)
	at := len(l.data)
	if heads := l.heads(); pos < len(heads) && heads[pos] == p.head {
		at = int(l.places()[pos])
	}
	if at < cap(l.data) {
		Prefetch(&l.data[:at+1][at], 2)
	}
}

// findFrom is find for a key with a place.
func (t *Tree) findFrom(p Place, head uint64, key []byte) (at, i int) {
	if at, i = int(p.at), int(p.i); p.leaf != nil && at < len(t.branches) {
		b := t.branches[at]
		if i < len(b.leaves) && b.leaves[i] == p.leaf && b.reaches(i, head, key) && t.endsBehind(at, i, head) {
			return at, i
		}
	}
	return t.find(head, key)
}

// endsBehind reports whether the leaf that follows begins with a greater head, or there is none.
func (t *Tree) endsBehind(at, i int, head uint64) bool {
	if heads := t.branches[at].heads; i+1 < len(heads) {
		return head < heads[i+1]
	}
	return at+1 == len(t.heads) || head < t.heads[at+1]
}

// Prefetch brings the leaf of a tree that has only one near the processor, or, once it is there,
// the first of its entries. Other trees have LocateAll.
func (t *Tree) Prefetch(entries bool) {
	switch {
	case t == nil || t.only == nil:
	case !entries:
		Prefetch(t.only, 1)
	case len(t.only.data) > 0:
		Prefetch(&t.only.data[0], 1)
	}
}
