package btree

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// headOf returns the first 8 bytes of a key as an integer. Two heads are either equal or ordered
// like their keys.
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

// lastAtMost returns the index of the last of the sorted heads that is not greater than head, or 0
// if there is none.
func lastAtMost(heads []uint64, head uint64) (i int) {
	for n := len(heads); n > 1; n -= n >> 1 {
		i += step(n>>1, heads[i+n>>1], head)
	}
	return i
}

// step returns n if head <= wanted, and 0 otherwise. It is branch-free, because half of the
// branches would be mispredicted.
func step(n int, head, wanted uint64) int {
	_, greater := bits.Sub64(wanted, head, 0)
	return n & int(greater-1)
}

// locate returns the index of the last node whose first key is at most key, or 0 if there is none.
// first returns the first key of a node, and heads holds the heads of those keys.
func locate(heads []uint64, head uint64, key []byte, first func(i int) []byte) int {
	i := lastAtMost(heads, head)
	if i == 0 || heads[i] != head || bytes.Compare(first(i), key) <= 0 {
		return i
	}
	// Many nodes can have the same head if keys have long common prefixes.
	lo, hi := 0, i // node hi starts after key
	for lo < hi {
		if mid := int(uint(lo+hi) >> 1); heads[mid] < head || bytes.Compare(first(mid), key) <= 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return max(lo-1, 0)
}

// startsAtOrBefore reports whether the first key of leaf i is at most key.
func (b *branch) startsAtOrBefore(i int, head uint64, key []byte) bool {
	return b.heads[i] < head || b.heads[i] == head && b.firstKeyAtMost(i, key)
}

func (b *branch) firstKeyAtMost(i int, key []byte) bool {
	return bytes.Compare(b.leaves[i].key(0), key) <= 0
}

// find returns the branch and leaf index of the leaf that contains key, or would contain it.
func (t *Tree) find(head uint64, key []byte) (at, i int) {
	if t.only != nil {
		return 0, 0
	}
	// Check the ends first, because lists and streams are written there.
	at = len(t.branches) - 1
	b := t.branches[at]
	if i = len(b.leaves) - 1; b.startsAtOrBefore(i, head, key) {
		return at, i
	}
	if first := t.branches[0].heads; len(first) > 1 && head < first[1] {
		return 0, 0
	}
	at = locate(t.heads, head, key, func(i int) []byte { return t.branches[i].leaves[0].key(0) })
	b = t.branches[at]
	i = locate(b.heads, head, key, func(i int) []byte { return b.leaves[i].key(0) })
	Prefetch(b.leaves[i], leafLines) // otherwise the search would take the cache misses one by one
	return at, i
}

// Hint is the likely position of a key, for a caller that is about to read or write it. It is safe
// to use after the tree has changed. The zero Hint carries no information.
type Hint struct {
	leaf   *leaf
	head   uint64
	at     int32
	i, pos int16
}

// Known reports whether the hint carries any information.
func (p Hint) Known() bool { return p.leaf != nil }

// Matches reports whether the hint was computed for key, or for a key with the same first 8 bytes.
func (p *Hint) Matches(key []byte) bool { return p.leaf != nil && p.head == headOf(key) }

// SameLeaf reports whether two hints refer to the same leaf.
func (p *Hint) SameLeaf(other *Hint) bool { return p.leaf == other.leaf }

// LocateFrom returns a hint for a key that may be close to the hint near, and prefetches its leaf.
// If that leaf is adjacent to near's, it also prefetches all of its entries, because a queue is
// read leaf by leaf.
func (t *Tree) LocateFrom(near Hint, key []byte) Hint {
	if t == nil || t.count == 0 {
		return Hint{}
	}
	head := headOf(key)
	at, i := t.findFrom(near, head, key)
	l := t.leafAt(at, i)
	if off := i - int(near.i); near.leaf != nil && at == int(near.at) && (off == 1 || off == -1) {
		l.fetch()
	}
	return Hint{leaf: l, head: head, at: int32(at), i: int16(i)}
}

// MaxLocated is the maximum number of keys that LocateAll accepts.
const MaxLocated = 16

// LocateAll appends a hint for each key to dst. Only the first 8 bytes of each key are used. It
// interleaves the searches, so that their cache misses overlap, and leaves further prefetching to
// FetchLeaf and Fetch. It appends nothing if the tree has no branches.
func (t *Tree) LocateAll(dst []Hint, keys [][]byte) []Hint {
	if t == nil || len(t.branches) == 0 {
		return dst
	}
	var searches [MaxLocated]struct {
		heads []uint64 // heads of the branch that remain to be searched
		head  uint64
		at, i int
	}
	all, longest := searches[:len(keys)], 1
	first, last := t.branches[0], t.branches[len(t.branches)-1]
	second := first.heads[min(1, len(first.heads)-1)]
	for k := range all {
		s := &all[k]
		s.head = headOf(keys[k])
		if s.head < second { // typical of pushes on the left of a list
			s.heads = first.heads[:1]
			continue
		}
		if s.head > last.heads[len(last.heads)-1] {
			s.at, s.i, s.heads = len(t.branches)-1, len(last.heads)-1, last.heads
			continue
		}
		s.at = lastAtMost(t.heads, s.head)
		s.heads = t.branches[s.at].heads
		longest = max(longest, len(s.heads))
	}
	for half := 1 << bits.Len(uint(longest-1)) >> 1; half > 0; half >>= 1 {
		for k := range all {
			s := &all[k]
			next := min(s.i+half, len(s.heads)-1)
			s.i += step(next-s.i, s.heads[next], s.head)
		}
	}
	for k := range all {
		s := &all[k]
		dst = append(dst, Hint{leaf: t.branches[s.at].leaves[s.i], head: s.head, at: int32(s.at), i: int16(s.i)})
	}
	// A prefetch waits for address translation. Issuing them back to back overlaps those waits.
	for _, p := range dst[len(dst)-len(all):] {
		Prefetch(p.leaf, 1)
	}
	return dst
}

// FetchLeaf prefetches the hint's leaf into the CPU cache.
func (p *Hint) FetchLeaf() {
	if p.leaf != nil {
		Prefetch(p.leaf, leafLines)
	}
}

// Fetch prefetches the entry's data, or the memory where a new entry would be written. The leaf
// should already be in the CPU cache.
func (p *Hint) Fetch() {
	l := p.leaf
	if l == nil {
		return
	}
	pos := l.search(p.head, int(p.pos))
	p.pos = int16(pos)
	at := len(l.data)
	if heads := l.heads(); pos < len(heads) && heads[pos] == p.head {
		at = int(l.offsets()[pos])
	}
	if at < cap(l.data) {
		Prefetch(&l.data[:at+1][at], 2)
	}
}

// findFrom is like find, but uses a hint.
func (t *Tree) findFrom(p Hint, head uint64, key []byte) (at, i int) {
	if at, i = int(p.at), int(p.i); p.leaf != nil && at < len(t.branches) {
		b := t.branches[at]
		if i < len(b.leaves) && b.leaves[i] == p.leaf && b.startsAtOrBefore(i, head, key) && t.nextStartsAfter(at, i, head) {
			return at, i
		}
	}
	return t.find(head, key)
}

// nextStartsAfter reports whether the next leaf starts with a greater head, or there is no next
// leaf.
func (t *Tree) nextStartsAfter(at, i int, head uint64) bool {
	if heads := t.branches[at].heads; i+1 < len(heads) {
		return head < heads[i+1]
	}
	return at+1 == len(t.heads) || head < t.heads[at+1]
}

// Prefetch prefetches the leaf of a single-leaf tree. If entries is true, it prefetches the leaf's
// first entries instead, and the leaf should already be in the CPU cache. For other trees, use
// LocateAll.
func (t *Tree) Prefetch(entries bool) {
	switch {
	case t == nil || t.only == nil:
	case !entries:
		Prefetch(t.only, 1)
	case len(t.only.data) > 0:
		Prefetch(&t.only.data[0], 1)
	}
}
