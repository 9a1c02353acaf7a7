package engine

import (
	"sync"

	"github.com/cairndb/cairn/engine/btree"
)

// A collection that was read from Pebble again and again is brought to memory as a whole: walks
// over it have then cost as much as that does. A walk that passes what was deleted long ago costs
// as much as if it were there.

const (
	// loadFrom is how many sub-keys walks have to have passed before a load is tried.
	loadFrom = 1024
	// loadShare is the part of the trees' room that a collection may take, one in so many.
	loadShare = 8
	paidCells = 1024
)

// paid is what walks have passed in Pebble, by id; those that share a cell take it from each other.
type paid struct {
	mu    sync.Mutex
	cells [paidCells]struct {
		valueID
		passed int
		price  int // to be passed before the next try
	}
}

// add notes that so much was passed of an id, and returns how many sub-keys may be read for that, 0
// for none yet.
func (p *paid) add(v valueID, passed int) (worth int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := &p.cells[(uint64(v.slot)<<32+v.id)*0x9e3779b97f4a7c15>>(64-10)]
	if c.valueID != v {
		c.valueID, c.passed, c.price = v, 0, loadFrom
	}
	if c.passed += passed; c.passed < c.price {
		return 0
	}
	worth = c.passed
	c.passed, c.price = 0, 2*c.price
	return worth
}

// notePassed notes what a walk has passed in Pebble, and brings the collection to memory when that
// is worth it. Under the slot's lock; the transaction is in no other walk.
func (s *Store) notePassed(t *Txn, v valueID, passed int) {
	const few = 16 // for which it is not worth to keep books
	if passed < few || t.detached || t.between != nil || t.set.flush > 0 || s.o.ReadOnly {
		return
	}
	if worth := s.records.paid.add(v, passed); worth > 0 {
		s.load(t, v, worth)
	}
}

// load makes an id whole in memory if it has no more than so many sub-keys. An error is left to the
// next reader.
func (s *Store) load(t *Txn, v valueID, most int) {
	tree := &btree.Tree{}
	w := &subWalk{valueID: v, busy: true}
	l := t.layersOf(v)
	if w.addLayers(l); l.complete() || w.addStore(t, SubRange{}, l) != nil {
		return
	}
	limit, n := s.records.trees.limit/loadShare, 0
	ok := w.begin()
	for ; ok && n <= most && tree.Bytes() <= limit; ok = w.next() {
		value, err := w.value()
		if err != nil {
			break
		}
		m := w.mark()
		tree.Put(w.key(), value, m, m)
		n++
	}
	if w.close() != nil || ok {
		return
	}
	s.commitMu.Lock()
	s.records.trees.makeWhole(v, tree)
	s.commitMu.Unlock()
	s.trimTrees() // there may be no drain for long
	t.latestOK = false
}

// makeWhole gives the trees of an id all of its sub-keys. Under the slot's lock and the commit
// mutex.
func (t *subTrees) makeWhole(v valueID, live *btree.Tree) {
	x := t.of(v)
	if x == nil {
		x = t.add(v, false)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.layers.whole {
		return // somebody else was quicker
	}
	x.layers.whole, x.live, x.gaps = true, live, nil
	t.bytes.Add(x.resize())
}
