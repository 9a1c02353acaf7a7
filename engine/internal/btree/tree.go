// Package btree implements an in-memory ordered map of byte strings, designed for a database that
// holds millions of them.
//
// Each leaf stores many entries in one byte slice, so the garbage collector follows two pointers
// per fifty or so entries. Each entry has a mark, a number whose meaning is defined by the caller,
// and a cursor can skip the leaves that have no mark above a threshold. Clone takes a copy-on-write
// snapshot at the cost of copying the list of branches.
//
//	Tree      branches of up to 512 leaves each, or a single leaf
//	branch    leaves of up to 64 entries or 4 KiB each
//	leaf      heads (the first 8 bytes of each key, as integers), offsets, and entry data
//
// A lookup compares heads, which are contiguous in memory, and reads a key only if the heads are
// equal. Small trees use little memory, because their single leaf is sized to fit.
//
// The package depends only on the standard library.
package btree

import (
	"slices"
	"sync/atomic"
)

const (
	leafEntries  = 64
	leafBytes    = 4 << 10
	branchLeaves = 512
	// mergeThreshold is the number of entries below which a leaf is merged with a neighbour.
	mergeThreshold = leafEntries / 8
)

// Tree is an ordered map. The zero value is an empty tree, and a nil *Tree reads as empty.
// Concurrent reads are safe as long as there is no writer.
type Tree struct {
	only     *leaf // set, instead of branches, if the tree has never needed a second leaf
	count    int
	own      owner
	bytes    int64
	heads    []uint64 // head of each branch's first key
	branches []*branch
}

// owner identifies the tree that may modify a branch or leaf in place. Trees that were never cloned
// can all use the zero owner, because they share no leaves.
type owner uint64

var owners atomic.Uint64

func newOwner() owner { return owner(owners.Add(1)) }

type branch struct {
	own    owner
	heads  []uint64 // head of each leaf's first key
	leaves []*leaf  // never empty
}

// Len returns the number of entries.
func (t *Tree) Len() int {
	if t == nil {
		return 0
	}
	return t.count
}

// Bytes returns the approximate memory size of the entries.
func (t *Tree) Bytes() int64 {
	if t == nil {
		return 0
	}
	return t.bytes
}

// Clone returns a snapshot of the tree. It must not be called concurrently with writes.
func (t *Tree) Clone() *Tree {
	c := *t
	c.heads, c.branches = slices.Clone(t.heads), slices.Clone(t.branches)
	t.own, c.own = newOwner(), newOwner()
	return &c
}

// leafAt returns leaf i of branch at.
func (t *Tree) leafAt(at, i int) *leaf {
	if t.only != nil {
		return t.only
	}
	return t.branches[at].leaves[i]
}

// Get returns the value and mark of a key. The value is valid until the next write.
func (t *Tree) Get(key []byte) (value []byte, mark uint32, found bool) {
	return t.GetFrom(Hint{}, key)
}

// GetFrom is like Get, but uses a hint.
func (t *Tree) GetFrom(p Hint, key []byte) (value []byte, mark uint32, found bool) {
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

// Put sets the value and mark of a key. If the key is new or its mark already equals newMark, the
// mark is set to newMark. Otherwise it is set to updateMark. If the key existed, Put returns its
// previous mark.
func (t *Tree) Put(key, value []byte, newMark, updateMark uint32) (old uint32, replaced bool) {
	return t.PutFrom(Hint{}, key, value, newMark, updateMark)
}

// PutFrom is like Put, but uses a hint.
func (t *Tree) PutFrom(p Hint, key, value []byte, newMark, updateMark uint32) (old uint32, replaced bool) {
	head, mark := headOf(key), newMark
	size := entryHeader + len(key) + len(value)
	if t.append(head, size, key, value, newMark) {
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
			if old != newMark {
				mark = updateMark
			}
			if l.replace(pos, value, mark) {
				return old, true
			}
			t.cut(at, i, pos) // the new value does not fit in place
			continue
		}
		if l.hasSpace(size) { // fast path: the leaf's size does not change
			l.insert(pos, head, key, value, mark)
			t.count++
			if pos == 0 {
				t.updateHeads(at, i)
			}
			return old, replaced
		}
		t.bytes -= l.size()
		fits := l.fits(size)
		t.bytes += l.size()
		if !fits {
			t.ensureBranch()
			newIndex := t.newLeafIndex(at, i, pos)
			if newIndex < 0 {
				t.split(at, i, pos)
				continue
			}
			i, pos = newIndex, 0
			capacity := max(len(l.data), size)
			l = newLeaf(t.own, int(l.n))
			l.data = make([]byte, 0, capacity)
			t.insertLeaf(at, i, l)
		} else if l.n == l.capacity {
			l = t.exchange(at, i, l.widened())
		}
		t.bytes -= l.size()
		l.insert(pos, head, key, value, mark)
		t.bytes += l.size()
		t.count++
		t.updateHeads(at, i)
		t.splitBranchIfFull(at)
		return old, replaced
	}
}

// Delete removes a key and returns its mark.
func (t *Tree) Delete(key []byte) (old uint32, found bool) { return t.DeleteFrom(Hint{}, key) }

// DeleteFrom is like Delete, but uses a hint.
func (t *Tree) DeleteFrom(p Hint, key []byte) (old uint32, found bool) {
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

// DeleteRange removes the keys in [from, to), dropping entire leaves where possible. A nil to means
// no upper bound.
func (t *Tree) DeleteRange(from, to []byte) {
	for t.Len() > 0 {
		head := headOf(from)
		at, i := t.find(head, from)
		l := t.leafAt(at, i)
		pos, _ := l.find(head, from, 0)
		if pos == int(l.n) { // from is greater than all keys in the leaf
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

// cutRange removes the entries at positions [pos, end) of a leaf.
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
		t.updateHeads(at, i)
	}
}

// begin creates the first leaf, which is empty.
func (t *Tree) begin() {
	t.only = newLeaf(t.own, 1)
	t.bytes = t.only.size()
}

// ensureBranch moves a tree's single leaf, which it must own, into a branch, so that more leaves
// can be added.
func (t *Tree) ensureBranch() {
	if t.only == nil {
		return
	}
	head := t.only.heads()[0]
	t.branches = []*branch{{own: t.own, heads: []uint64{head}, leaves: []*leaf{t.only}}}
	t.heads, t.only = []uint64{head}, nil
}

// ownBranch returns a branch that t may modify, copying it if it is shared.
func (t *Tree) ownBranch(at int) *branch {
	b := t.branches[at]
	if b.own != t.own {
		b = &branch{own: t.own, heads: slices.Clone(b.heads), leaves: slices.Clone(b.leaves)}
		t.branches[at] = b
	}
	return b
}

// writable returns a leaf that t may modify, copying it and its branch if they are shared.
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

// ownedBy reports whether t may modify the leaf in place.
func (l *leaf) ownedBy(t *Tree) bool { return l.own == t.own && !l.borrowed }

// exchange replaces a leaf with l, which has the same entries, and returns l. t must own the
// branch.
func (t *Tree) exchange(at, i int, l *leaf) *leaf {
	t.bytes += l.size() - t.leafAt(at, i).size()
	if t.only != nil {
		t.only = l
	} else {
		t.branches[at].leaves[i] = l
	}
	return l
}

// updateHeads propagates the head of a leaf's first key to its branch and to the tree.
func (t *Tree) updateHeads(at, i int) {
	if t.only != nil {
		return
	}
	b := t.branches[at]
	b.heads[i] = b.leaves[i].heads()[0]
	t.heads[at] = b.heads[0]
}

// cut removes an entry from a leaf that t owns.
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
		t.updateHeads(at, i)
		if l.n < mergeThreshold && len(t.branches[at].leaves) > 1 {
			t.merge(at, i)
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

// merge merges a leaf with a neighbour if the result is at most half full.
func (t *Tree) merge(at, i int) {
	b := t.branches[at]
	left := max(i-1, 0)
	if !b.leaves[left].canMerge(b.leaves[left+1]) {
		return
	}
	into := t.writable(at, left)
	for into.capacity < into.n+b.leaves[left+1].n {
		into = t.exchange(at, left, into.widened())
	}
	t.bytes -= into.size()
	into.mergeNext(b.leaves[left+1])
	t.bytes += into.size()
	t.drop(at, left+1)
}

// newLeafIndex decides how to insert an entry at position pos of a full leaf. It returns the index
// at which to add a new leaf for the entry, or -1 if the leaf should be split. Inserts at either
// end of the tree, or directly after the newest entry, are assumed to be sequential; giving them a
// new leaf keeps leaves full.
func (t *Tree) newLeafIndex(at, i, pos int) int {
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

// split moves the second half of a leaf that t owns to a new leaf. If an insert at pos continues a
// sequential run, it splits at pos instead.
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
	t.updateHeads(at, i+1)
	t.splitBranchIfFull(at)
}

func (t *Tree) insertLeaf(at, i int, l *leaf) {
	b := t.branches[at]
	b.leaves = slices.Insert(b.leaves, i, l)
	b.heads = slices.Insert(b.heads, i, 0)
	t.bytes += l.size()
}

// splitBranchIfFull splits a branch that t owns in half if it is full. The last branch keeps all
// but one of its leaves, for the same reason as in newLeafIndex.
func (t *Tree) splitBranchIfFull(at int) {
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
