package subtree

import (
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// A lookup in a large tree is dominated by CPU cache misses, first for the leaf and then for the
// entry. A transaction that knows its next sub-keys therefore prefetches them while it processes
// the preceding ones, and a write keeps the position found by its lookup as a hint for the commit.
// A stale hint is harmless; see btree.Hint.

// Hints holds positions in trees. A position is dereferenced only under the lock of its slot.
type Hints struct {
	id       ValueID      // owner of the expected sub-keys
	expected []btree.Hint // see Expect
	next     int          // index of the first expected sub-key not yet looked up
	last     btree.Hint   // position of the last sub-key looked up
}

// A sub-key's leaf and entry are prefetched this many lookups in advance.
const (
	leafAhead  = 3
	entryAhead = 1
)

// Expect locates the sub-keys that are about to be looked up, in this order, and prefetches the
// first leaves.
func (p *Hints) Expect(v ValueID, l *Layers, subs [][]byte) {
	p.id, p.expected, p.next = v, l.live.LocateAll(p.expected[:0], subs), 0
	for i := range p.expected[:min(leafAhead, len(p.expected))] {
		p.expected[i].FetchLeaf()
	}
}

// Find returns the position of a sub-key in the live tree, and keeps it for a write. The slot must
// be write-locked.
func (p *Hints) Find(v ValueID, l *Layers, sub []byte) btree.Hint {
	at := p.Expected(v, sub)
	if !at.Known() {
		at = l.live.LocateFrom(p.last, sub)
	}
	p.last = at
	return at
}

// Expected returns the position of a sub-key if it is the next expected one, and prefetches for the
// lookups that follow.
func (p *Hints) Expected(v ValueID, sub []byte) btree.Hint {
	if v != p.id {
		return btree.Hint{}
	}
	rest := p.expected[p.next:]
	// Skip an expected sub-key whose lookup was served from the write set.
	if len(rest) > 1 && !rest[0].Matches(sub) && rest[1].Matches(sub) {
		rest, p.next = rest[1:], p.next+1
	}
	if len(rest) == 0 || !rest[0].Matches(sub) {
		return btree.Hint{}
	}
	if leafAhead < len(rest) {
		rest[leafAhead].FetchLeaf()
	}
	if entryAhead < len(rest) {
		rest[entryAhead].Fetch()
	}
	p.next++
	return rest[0]
}

// Reset clears all hints, because they pin leaves in memory.
func (p *Hints) Reset() {
	if cap(p.expected) > 0 && p.expected[:1][0].Known() {
		clear(p.expected[:cap(p.expected)])
	}
	p.expected, p.next, p.last = p.expected[:0], 0, btree.Hint{}
}

// Of returns the position of a sub-key that is being written, if it was the last one looked up.
func (p *Hints) Of(sub []byte) btree.Hint {
	if p.last.Matches(sub) {
		return p.last
	}
	return btree.Hint{}
}

// CommitPrefetcher prefetches tree nodes for the writes of a commit. Each write is so fast that it
// must prefetch further ahead than Hints. The publish lock must be held.
type CommitPrefetcher struct {
	trees   *Set
	ops     []*writeset.Op // ops that go to trees
	located int            // number of ops whose position is known
	next    int            // index of the next op to apply
}

const (
	commitLeafAhead  = 6
	commitEntryAhead = 3
)

// Begin prepares for the writes of a commit.
func (c *CommitPrefetcher) Begin(trees *Set, ops []writeset.Op) {
	*c = CommitPrefetcher{trees: trees, ops: c.ops[:0]}
	for i := range ops {
		if o := &ops[i]; o.InTrees && !o.Superseded {
			c.ops = append(c.ops, o)
		}
	}
}

// Step is called before each of the writes.
func (c *CommitPrefetcher) Step() {
	if c.next%btree.MaxLocated == 0 {
		c.prefetchIndexes()
	}
	if far := c.next + commitLeafAhead; far < len(c.ops) {
		for c.located <= far {
			c.locate()
		}
		if p := &c.ops[far].Hint; !p.SameLeaf(&c.ops[far-1].Hint) && !p.SameLeaf(&c.ops[far-2].Hint) {
			p.FetchLeaf()
		}
	}
	if near := c.next + commitEntryAhead; near < len(c.ops) {
		c.ops[near].Hint.Fetch()
	}
	c.next++
}

// prefetchIndexes prefetches the expiry indexes that the next steps locate writes in. Unlike a
// collection, an index is not read before it is written.
func (c *CommitPrefetcher) prefetchIndexes() {
	var ids [btree.MaxLocated]ValueID
	n, ahead := 0, c.ops[min(c.next+commitLeafAhead, len(c.ops)):]
	for _, o := range ahead[:min(len(ahead), len(ids))] {
		if o.IsPoint(keys.KindExpiry) && (n == 0 || ids[n-1].Slot != o.Slot) {
			ids[n] = ExpiryIndex(o.Slot)
			n++
		}
	}
	if n > 1 {
		c.trees.Prefetch(ids[:n])
	}
}

// locate finds the missing positions of the next writes to one id.
func (c *CommitPrefetcher) locate() {
	var missing [btree.MaxLocated]*writeset.Op
	var subs [btree.MaxLocated][]byte
	v, n := OwnerOf(c.ops[c.located]), 0
	for ; c.located < len(c.ops) && n < len(subs); c.located++ {
		o := c.ops[c.located]
		if o.Hint.Known() {
			continue
		}
		if OwnerOf(o) != v {
			break
		}
		missing[n], subs[n] = o, o.Key[v.PrefixLen():]
		n++
	}
	if n == 0 {
		return
	}
	var found [btree.MaxLocated]btree.Hint
	for i, p := range c.trees.live(v).LocateAll(found[:0], subs[:n]) {
		missing[i].Hint = p
	}
}

// End releases the references to the commit's writes.
func (c *CommitPrefetcher) End() {
	if clear(c.ops); cap(c.ops) > writeset.MaxRetainedOps {
		c.ops = nil
	}
}

// Prefetch loads the trees of up to btree.MaxLocated ids into the CPU cache. It needs no slot lock.
func (t *Set) Prefetch(ids []ValueID) {
	var trees [btree.MaxLocated]*Trees
	n := 0
	for _, v := range ids {
		if x := t.of(v); x != nil {
			btree.Prefetch(x, 4)
			trees[n] = x
			n++
		}
	}
	for step := range 3 { // the tree, its leaf, the entries
		for _, x := range trees[:n] {
			if !x.mu.TryLock() {
				continue
			}
			if step > 0 {
				x.live.Prefetch(step == 2)
			} else if x.live != nil {
				btree.Prefetch(x.live, 1)
			}
			x.mu.Unlock()
		}
	}
}
