// Package btree is an ordered map of byte strings that a database keeps millions of in memory.
//
// Entries lie in leaves, many to a slice of bytes, so that the garbage collector follows two
// pointers for some fifty of them. Each entry has a mark, a number whose meaning is the caller's,
// and a walk can be had over only those leaves in which a mark is large enough. Clone takes a
// snapshot at the price of a list: what the two trees share is copied when one of them is written
// to.
//
//	Tree      branches, each with up to 512 leaves; or a single leaf
//	branch    leaves, each with up to 64 entries or 4 KiB
//	leaf      heads (the first 8 bytes of each key, as numbers), places, and the entries' bytes
//
// A look-up compares heads, which lie side by side, and reads a key only where heads are equal.
// Trees of a few entries take little: their leaf is as large as they are.
//
// It depends on nothing but the standard library.
package btree

import (
	"slices"
	"sync/atomic"
)

const (
	leafEntries  = 64
	leafBytes    = 4 << 10
	branchLeaves = 512
	// lonely is the number of entries below which a leaf joins a neighbour.
	lonely = leafEntries / 8
)

// Tree is the map. Its zero value is empty and ready; nil reads as an empty one. Any number of
// goroutines may read it while none writes.
type Tree struct {
	only     *leaf // of a tree that has never needed a second one: it has no branches
	count    int
	own      owner
	bytes    int64
	heads    []uint64 // of the branches' first keys
	branches []*branch
}

// owner tells whose a branch or leaf is: only the tree with the same owner may change it. Trees
// that were never cloned may have the zero owner in common, since they have no leaves in common.
type owner uint64

var owners atomic.Uint64

func newOwner() owner { return owner(owners.Add(1)) }

type branch struct {
	own    owner
	heads  []uint64 // of the leaves' first keys
	leaves []*leaf  // at least one
}

// Len is the number of entries, Bytes about what they take in memory.
func (t *Tree) Len() int {
	if t == nil {
		return 0
	}
	return t.count
}

// Bytes: see Len.
func (t *Tree) Bytes() int64 {
	if t == nil {
		return 0
	}
	return t.bytes
}

// Clone returns a snapshot of the tree. No one may write to either meanwhile.
func (t *Tree) Clone() *Tree {
	c := *t
	c.heads, c.branches = slices.Clone(t.heads), slices.Clone(t.branches)
	t.own, c.own = newOwner(), newOwner()
	return &c
}

// leafAt returns a leaf by its place: the branch, and which of that one's leaves.
func (t *Tree) leafAt(at, i int) *leaf {
	if t.only != nil {
		return t.only
	}
	return t.branches[at].leaves[i]
}

// Get returns the value and the mark of a key. The value is valid until the next write.
func (t *Tree) Get(key []byte) (value []byte, mark uint32, found bool) {
	return t.GetFrom(Place{}, key)
}

// GetFrom is Get for a key with a place.
func (t *Tree) GetFrom(p Place, key []byte) (value []byte, mark uint32, found bool) {
	if t == nil || t.count == 0 {
		return nil, 0, false
	}
	head := headOf(key)
	l := t.leafAt(t.findFrom(p, head, key))
	pos, found := l.find(head, key, int(p.pos))
	if !found {
		return nil, 0, false
	}
	return l.value(pos), l.mark(pos), true
}

// Put gives a key a value and a mark: fresh if the key was not there or is marked so already, and
// else again. It returns the mark that the key had, if it was there.
func (t *Tree) Put(key, value []byte, fresh, again uint32) (old uint32, replaced bool) {
	return t.PutFrom(Place{}, key, value, fresh, again)
}

// PutFrom is Put for a key with a place.
func (t *Tree) PutFrom(p Place, key, value []byte, fresh, again uint32) (old uint32, replaced bool) {
	head, mark := headOf(key), fresh
	size := entryHeader + len(key) + len(value)
	if t.append(head, size, key, value, fresh) {
		return 0, false
	}
	for {
		if t.count == 0 {
			t.begin()
		}
		at, i := t.findFrom(p, head, key)
		l := t.writable(at, i)
		pos, found := l.find(head, key, int(p.pos))
		if found {
			old, replaced = l.mark(pos), true
			if old != fresh {
				mark = again
			}
			if l.replace(pos, value, mark) {
				return old, true
			}
			t.cut(at, i, pos) // there is no room for it where it was
			continue
		}
		if l.hasRoom(size) { // as for most entries: no size changes
			l.insert(pos, head, key, value, mark)
			t.count++
			if pos == 0 {
				t.noteFirst(at, i)
			}
			return old, replaced
		}
		t.bytes -= l.size()
		fits := l.fits(size)
		t.bytes += l.size()
		if !fits {
			t.branchOut()
			beside := t.beside(at, i, pos)
			if beside < 0 {
				t.split(at, i, pos)
				continue
			}
			i, pos = beside, 0
			room := max(len(l.data), size)
			l = newLeaf(t.own, int(l.n))
			l.data = make([]byte, 0, room)
			t.insertLeaf(at, i, l)
		} else if l.n == l.room {
			l = t.exchange(at, i, l.widened())
		}
		t.bytes -= l.size()
		l.insert(pos, head, key, value, mark)
		t.bytes += l.size()
		t.count++
		t.noteFirst(at, i)
		t.boundBranch(at)
		return old, replaced
	}
}

// Delete removes a key, and returns the mark that it had.
func (t *Tree) Delete(key []byte) (old uint32, found bool) { return t.DeleteFrom(Place{}, key) }

// DeleteFrom is Delete for a key with a place.
func (t *Tree) DeleteFrom(p Place, key []byte) (old uint32, found bool) {
	if t == nil || t.count == 0 {
		return 0, false
	}
	head := headOf(key)
	at, i := t.findFrom(p, head, key)
	pos, found := t.leafAt(at, i).find(head, key, int(p.pos))
	if !found {
		return 0, false
	}
	old = t.writable(at, i).mark(pos)
	t.cut(at, i, pos)
	return old, true
}

// DeleteRange removes the keys from one to another (exclusive, nil for the end), whole leaves at
// once.
func (t *Tree) DeleteRange(from, to []byte) {
	for t.Len() > 0 {
		head := headOf(from)
		at, i := t.find(head, from)
		l := t.leafAt(at, i)
		pos, _ := l.find(head, from, 0)
		if pos == int(l.n) { // the key belongs behind all of the leaf
			c := Cursor{t: t, at: at, i: i}
			if !c.nextLeaf() {
				return
			}
			at, i, l, pos = c.at, c.i, c.leaf, 0
		}
		n := int(l.n)
		end := n
		if to != nil {
			end, _ = l.find(headOf(to), to, 0)
		}
		if end <= pos {
			return
		}
		t.cutRange(at, i, pos, end)
		if end < n {
			return
		}
	}
}

// cutRange removes the entries of a leaf from one place to another (exclusive).
func (t *Tree) cutRange(at, i, pos, end int) {
	t.count -= end - pos
	switch l := t.leafAt(at, i); {
	case t.count == 0:
		*t = Tree{own: t.own}
	case end-pos == int(l.n):
		t.ownBranch(at)
		t.drop(at, i)
	default:
		t.writable(at, i).removeRange(pos, end)
		t.noteFirst(at, i)
	}
}

// begin makes a first, empty leaf.
func (t *Tree) begin() {
	t.only = newLeaf(t.own, 1)
	t.bytes = t.only.size()
}

// branchOut gives a single leaf, which is the tree's own, a branch, so that there may be others.
func (t *Tree) branchOut() {
	if t.only == nil {
		return
	}
	head := t.only.heads()[0]
	t.branches = []*branch{{own: t.own, heads: []uint64{head}, leaves: []*leaf{t.only}}}
	t.heads, t.only = []uint64{head}, nil
}

// ownBranch returns a branch as the tree's own.
func (t *Tree) ownBranch(at int) *branch {
	b := t.branches[at]
	if b.own != t.own {
		b = &branch{own: t.own, heads: slices.Clone(b.heads), leaves: slices.Clone(b.leaves)}
		t.branches[at] = b
	}
	return b
}

// writable returns a leaf as the tree's own, and makes its branch that, too.
func (t *Tree) writable(at, i int) *leaf {
	if t.only == nil {
		t.ownBranch(at)
	}
	l := t.leafAt(at, i)
	if !l.ownedBy(t) {
		l = t.exchange(at, i, l.clone(t.own))
	}
	return l
}

// ownedBy reports whether a tree may write to the leaf as it is.
func (l *leaf) ownedBy(t *Tree) bool { return l.own == t.own && !l.borrowed }

// exchange puts another leaf, which is returned, in the place of one with the same entries. The
// branch is the tree's own.
func (t *Tree) exchange(at, i int, l *leaf) *leaf {
	t.bytes += l.size() - t.leafAt(at, i).size()
	if t.only != nil {
		t.only = l
	} else {
		t.branches[at].leaves[i] = l
	}
	return l
}

// noteFirst brings the first key of a leaf to where it is looked for.
func (t *Tree) noteFirst(at, i int) {
	if t.only != nil {
		return
	}
	b := t.branches[at]
	b.heads[i] = b.leaves[i].heads()[0]
	t.heads[at] = b.heads[0]
}

// cut removes an entry of a leaf that is the tree's own.
func (t *Tree) cut(at, i, pos int) {
	l := t.leafAt(at, i)
	l.remove(pos)
	t.count--
	switch {
	case t.count == 0:
		*t = Tree{own: t.own}
	case t.only != nil:
	case l.n == 0:
		t.drop(at, i)
	default:
		t.noteFirst(at, i)
		if l.n < lonely && len(t.branches[at].leaves) > 1 {
			t.join(at, i)
		}
	}
}

// drop removes a leaf.
func (t *Tree) drop(at, i int) {
	b := t.branches[at]
	t.bytes -= b.leaves[i].size()
	b.heads = slices.Delete(b.heads, i, i+1)
	b.leaves = slices.Delete(b.leaves, i, i+1)
	if len(b.leaves) == 0 {
		t.heads = slices.Delete(t.heads, at, at+1)
		t.branches = slices.Delete(t.branches, at, at+1)
		return
	}
	t.heads[at] = b.heads[0]
}

// join moves the entries of a leaf to a neighbour if there is much room.
func (t *Tree) join(at, i int) {
	b := t.branches[at]
	left := max(i-1, 0)
	if !b.leaves[left].mayTake(b.leaves[left+1]) {
		return
	}
	into := t.writable(at, left)
	for into.room < into.n+b.leaves[left+1].n {
		into = t.exchange(at, left, into.widened())
	}
	t.bytes -= into.size()
	into.take(b.leaves[left+1])
	t.bytes += into.size()
	t.drop(at, left+1)
}

// beside returns where a leaf of its own goes for an entry that has no room at a place in a leaf,
// or -1 if the leaf is to be split. At the tree's ends, and behind the entry that came last,
// entries come one behind the other: leaves stay full that way.
func (t *Tree) beside(at, i, pos int) int {
	b := t.branches[at]
	l := b.leaves[i]
	n := int(l.n)
	switch {
	case pos == n && (n == 1 || at == len(t.branches)-1 && i == len(b.leaves)-1 || l.newest(n-1)):
		return i + 1
	case pos == 0 && (n == 1 || at == 0 && i == 0):
		return i
	}
	return -1
}

// split moves the second half of a leaf, which is the tree's own, to a new one: or what stands
// behind a place for an entry, if that continues a run.
func (t *Tree) split(at, i, pos int) {
	l := t.branches[at].leaves[i]
	l.fetch()
	t.bytes -= l.size()
	if pos == 0 || pos == int(l.n) || !l.newest(pos-1) {
		pos = l.middle()
	}
	right := l.split(pos)
	t.bytes += l.size()
	t.insertLeaf(at, i+1, right)
	t.noteFirst(at, i+1)
	t.boundBranch(at)
}

func (t *Tree) insertLeaf(at, i int, l *leaf) {
	b := t.branches[at]
	b.leaves = slices.Insert(b.leaves, i, l)
	b.heads = slices.Insert(b.heads, i, 0)
	t.bytes += l.size()
}

// boundBranch halves a branch, which is the tree's own, when it is full. The last one keeps most of
// its leaves, as beside does.
func (t *Tree) boundBranch(at int) {
	if t.only != nil {
		return
	}
	b := t.branches[at]
	n := len(b.leaves)
	if n < branchLeaves {
		return
	}
	half := n / 2
	if at == len(t.branches)-1 {
		half = n - 1
	}
	right := &branch{own: t.own, heads: slices.Clone(b.heads[half:]), leaves: slices.Clone(b.leaves[half:])}
	clear(b.leaves[half:])
	b.heads, b.leaves = b.heads[:half], b.leaves[:half]
	t.branches = slices.Insert(t.branches, at+1, right)
	t.heads = slices.Insert(t.heads, at+1, right.heads[0])
}
