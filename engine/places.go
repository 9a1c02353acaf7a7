package engine

import "github.com/cairndb/cairn/engine/btree"

// Most of the time that a look-up in a large tree takes is waiting for memory: for the leaf, and
// then for the entry. So a transaction that knows which sub-keys come next has these brought near
// the processor while it works on the ones before, and a write keeps the place that its look-up has
// found, for the commit. A wrong place does no harm: see btree.Place.

// places are in trees of slots that are locked for writing.
type places struct {
	expected []btree.Place // see ExpectSubs
	next     int           // of them, the first that was not looked up yet
	last     btree.Place   // of the sub-key that was looked up last
}

// The leaf of a sub-key is fetched so many look-ups before its own, and so is its entry.
const (
	leafAhead  = 3
	entryAhead = 1
)

// ExpectSubs announces the sub-keys that are about to be looked up, and perhaps written, in this
// order: PrefetchKeys at most, of which the first 8 bytes are enough. It does nothing unless the
// slot is locked for writing.
func (t *Txn) ExpectSubs(slot uint16, id uint64, subs [][]byte) {
	if !t.mayWrite(slot) {
		return
	}
	p := &t.places
	p.expected, p.next = t.layersOf(valueID{slot, id}).live.LocateAll(p.expected[:0], subs), 0
	for i := range p.expected[:min(leafAhead, len(p.expected))] {
		p.expected[i].FetchLeaf()
	}
}

// find returns the place of a sub-key that is looked up in a tree.
func (p *places) find(live *btree.Tree, sub []byte) btree.Place {
	rest := p.expected[p.next:]
	if len(rest) > 1 && !rest[0].Of(sub) && rest[1].Of(sub) { // one was found in the write set
		rest, p.next = rest[1:], p.next+1
	}
	if len(rest) == 0 || !rest[0].Of(sub) {
		p.last = live.LocateFrom(p.last, sub)
		return p.last
	}
	if leafAhead < len(rest) {
		rest[leafAhead].FetchLeaf()
	}
	if entryAhead < len(rest) {
		rest[entryAhead].Fetch()
	}
	p.last = rest[0]
	p.next++
	return p.last
}

// reset forgets all places, which keep leaves in memory.
func (p *places) reset() {
	if cap(p.expected) > 0 && p.expected[:1][0].Known() {
		clear(p.expected[:cap(p.expected)])
	}
	p.expected, p.next, p.last = p.expected[:0], 0, btree.Place{}
}

// of returns the place of a sub-key that is written, if that was looked up last.
func (p *places) of(sub []byte) btree.Place {
	if p.last.Of(sub) {
		return p.last
	}
	return btree.Place{}
}

// commitAhead does the same for the writes of a commit, which take so little time each that it has
// to be further ahead of them. Under the commit mutex.
type commitAhead struct {
	trees   *subTrees
	ops     []*op // that go to trees
	located int   // how many of them have their places
	next    int   // the one that is written next
}

const (
	commitLeafAhead  = 6
	commitEntryAhead = 3
)

// begin is for all writes of a commit.
func (c *commitAhead) begin(trees *subTrees, ops []op) {
	*c = commitAhead{trees: trees, ops: c.ops[:0]}
	for i := range ops {
		if o := &ops[i]; o.inTrees && !o.superseded {
			c.ops = append(c.ops, o)
		}
	}
}

// step is called before each of the writes.
func (c *commitAhead) step() {
	if far := c.next + commitLeafAhead; far < len(c.ops) {
		for c.located <= far {
			c.locate()
		}
		if p := &c.ops[far].place; !p.Beside(&c.ops[far-1].place) && !p.Beside(&c.ops[far-2].place) {
			p.FetchLeaf()
		}
	}
	if near := c.next + commitEntryAhead; near < len(c.ops) {
		c.ops[near].place.Fetch()
	}
	c.next++
}

// locate finds the places that are missing among the next writes of one id.
func (c *commitAhead) locate() {
	var missing [btree.MaxLocated]*op
	var subs [btree.MaxLocated][]byte
	v, n := c.ops[c.located].trees(), 0
	for ; c.located < len(c.ops) && n < len(subs); c.located++ {
		o := c.ops[c.located]
		if o.place.Known() {
			continue
		}
		if o.trees() != v {
			break
		}
		missing[n], subs[n] = o, o.key[v.prefix():]
		n++
	}
	if n == 0 {
		return
	}
	var found [btree.MaxLocated]btree.Place
	for i, p := range c.trees.live(v).LocateAll(found[:0], subs[:n]) {
		missing[i].place = p
	}
}

func (c *commitAhead) end() {
	if clear(c.ops); cap(c.ops) > opsKeep {
		c.ops = nil
	}
}
