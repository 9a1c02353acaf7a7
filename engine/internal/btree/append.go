package btree

import "bytes"

// append is the fast path for sequential inserts. It adds a key that is greater than all others if
// the last leaf has capacity, and reports whether it did.
func (t *Tree) append(head uint64, size int, key, value []byte, mark uint32) bool {
	l := t.lastLeaf(head)
	if l == nil || !l.ownedBy(t) || !l.hasSpace(size) || !l.endsBefore(head, key) {
		return false
	}
	l.insert(int(l.n), head, key, value, mark)
	t.count++
	return true
}

// lastLeaf returns the leaf with the greatest keys. It returns nil if there is none, or if that
// leaf starts after head.
func (t *Tree) lastLeaf(head uint64) *leaf {
	if t.count == 0 || t.only != nil {
		return t.only
	}
	b := t.branches[len(t.branches)-1]
	last := len(b.leaves) - 1
	if b.heads[last] > head {
		return nil
	}
	return b.leaves[last]
}

// endsBefore reports whether all keys in the leaf are less than key.
func (l *leaf) endsBefore(head uint64, key []byte) bool {
	last := l.heads()[l.n-1]
	return last < head || last == head && bytes.Compare(l.key(int(l.n)-1), key) < 0
}

// Join moves all entries of other into t and sets their mark. other must not be used afterwards. If
// its keys are all greater than those of t, entire branches are moved without copying.
func (t *Tree) Join(other *Tree, mark uint32) {
	if other.Len() == 0 {
		return
	}
	c := other.Cursor()
	c.First()
	last := t.lastLeaf(c.leaf.heads()[0])
	switch {
	case t.count == 0:
		own := t.own
		*t = *other
		t.own = own
	case last != nil && last.endsBefore(c.leaf.heads()[0], c.Key()):
		t.ensureBranch()
		other.ensureBranch()
		t.heads = append(t.heads, other.heads...)
		t.branches = append(t.branches, other.branches...)
		t.count += other.count
		t.bytes += other.bytes
	default:
		for ok := true; ok; ok = c.Next() {
			t.Put(c.Key(), c.Value(), mark, mark)
		}
		return
	}
	for {
		c.leaf.markAll(mark)
		if !c.nextLeaf() {
			return
		}
	}
}

// TakeLeaf appends the entries of the current leaf of c, a cursor over another tree. They must be
// greater than all keys in t, and the other tree must never be written to again. The leaf's data is
// shared until one of its entries is modified.
func (t *Tree) TakeLeaf(c *Cursor) {
	l := c.leaf.lend(t.own)
	if t.count == 0 {
		*t = Tree{own: t.own, only: l, count: int(l.n), bytes: l.size()}
		return
	}
	t.ensureBranch()
	at := len(t.branches) - 1
	i := len(t.ownBranch(at).leaves)
	t.insertLeaf(at, i, l)
	t.count += int(l.n)
	t.updateHeads(at, i)
	t.splitBranchIfFull(at)
}

// NextLeaf moves to the first entry of the next leaf and reports whether there is one.
func (c *Cursor) NextLeaf() bool { return c.nextLeaf() }

// EachInLeaf calls fn for each entry of the current leaf.
func (c *Cursor) EachInLeaf(fn func(key, value []byte)) {
	for pos := range int(c.leaf.n) {
		fn(c.leaf.pair(pos))
	}
}
