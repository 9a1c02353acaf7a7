package engine

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/btree"
)

// subWalk goes over the sub-keys of an id from one to another (exclusive) as a transaction sees
// them: what it has written itself, what memory has of them, and what Pebble has, each of which
// hides what those behind it say of the same sub-key. Pebble is not asked for a collection that is
// whole in memory.
type subWalk struct {
	valueID
	from, to []byte // nil: the end
	reverse  bool
	sources  [6]subSource
	n        int // of them
	at       int // the one that has the sub-key
	ranges   []*op
	kept     *keptIter // whose iterator is used, nil for none
	leaper   *leaper   // moves the iterator, nil if Pebble is not asked
	busy     bool
	keeps    bool // see keepOwn
}

// subSource is one of the things that a walk goes over.
type subSource struct {
	ops    []op // of the transaction, and which of them, by key
	list   []int32
	pos    int
	tree   btree.Cursor
	store  *pebble.Iterator // or nil
	hides  bool             // what is there does not exist
	isTree bool
	ok     bool
	key    []byte // the sub-key that it stands at, if ok
}

// openWalk begins a walk.
func (t *Txn) openWalk(v valueID, r SubRange, reverse bool) (w *subWalk, err error) {
	if w = &t.walk; w.busy {
		w.keepOwn()
		w = &subWalk{}
	}
	*w = subWalk{valueID: v, from: r.From, to: r.To, reverse: reverse, busy: true}
	if !t.detached {
		w.addOwn(t, r)
	}
	if t.hidden(v.slot) {
		return w, nil
	}
	l := t.layersOf(v)
	w.addLayers(l)
	if l.complete() {
		return w, nil
	}
	return w, w.addStore(t, r, l)
}

func (w *subWalk) addLayers(l *layers) {
	w.addTree(l.live, false)
	if !l.whole {
		w.addTree(l.gone, true)
		w.addTree(l.oldLive, false)
	}
	if !l.complete() {
		w.addTree(l.oldGone, true)
	}
}

func (w *subWalk) addOwn(t *Txn, r SubRange) {
	if len(t.set.ops) == 0 {
		return
	}
	lower, upper := r.bounds(w.valueID)
	if list := t.writesIn(w.slot, subScope(lower, upper), lower, upper); len(list) > 0 {
		w.sources[w.n] = subSource{ops: t.set.ops, list: list}
		w.n++
		if w != &t.walk {
			w.keepOwn()
		}
	}
	w.ranges = t.rangesIn(lower, upper)
}

// keepOwn has a walk keep the transaction's own writes for itself: the transaction's list of them
// may be used for other walks in the midst of this one.
func (w *subWalk) keepOwn() {
	if s := &w.sources[0]; w.n > 0 && s.list != nil && !w.keeps {
		s.list, w.keeps = slices.Clone(s.list), true
	}
}

func (w *subWalk) addTree(tree *btree.Tree, hides bool) {
	if tree == nil || tree.Len() == 0 {
		return
	}
	w.sources[w.n] = subSource{tree: tree.Cursor(), isTree: true, hides: hides}
	w.n++
}

func (w *subWalk) addStore(t *Txn, r SubRange, l *layers) (err error) {
	lower, upper := r.bounds(w.valueID)
	it := (*pebble.Iterator)(nil)
	switch {
	case t.detached:
		if it, err = t.walkDetached(lower, upper); err == nil {
			w.kept = &t.walks
		}
	case w == &t.walk:
		if it, err = t.walks.open(t.s, w.slot, nil); err == nil {
			w.kept = &t.walks
		}
	case t.s.closed.Load():
		err = ErrClosed
	default:
		it, err = t.s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		err = storeErrorOrNil(err)
	}
	if err != nil {
		w.busy = false
		return err
	}
	w.leaper = &leaper{lower: lower, upper: upper, reverse: w.reverse, layers: *l}
	w.sources[w.n] = subSource{store: it}
	w.n++
	return nil
}

// only returns the tree that a walk goes over if it goes over nothing else; nil if there is nothing
// at all.
func (w *subWalk) only() (tree *btree.Tree, only bool) {
	switch s := &w.sources[0]; {
	case w.n == 0:
		return nil, true
	case w.n > 1 || !s.isTree || s.hides || len(w.ranges) > 0:
		return nil, false
	default:
		return s.tree.Tree(), true
	}
}

// store returns the source that is Pebble, nil if there is none.
func (w *subWalk) store() *subSource {
	if w.n > 0 && w.sources[w.n-1].store != nil {
		return &w.sources[w.n-1]
	}
	return nil
}

// begin goes to the first sub-key in the direction of the walk.
func (w *subWalk) begin() bool {
	for i := range w.sources[:w.n] {
		if w.reverse {
			w.sources[i].last(w)
		} else {
			w.sources[i].first(w)
		}
	}
	return w.align()
}

// next goes to the next sub-key in the direction of the walk.
func (w *subWalk) next() bool {
	if w.n > 1 {
		w.leave(w.at)
	}
	w.sources[w.at].step(w, false)
	return w.align()
}

// leave has all other sources go on that stand where one does, and reports whether there were any.
func (w *subWalk) leave(at int) (some bool) {
	key := w.sources[at].key
	for i := range w.sources[:w.n] {
		if s := &w.sources[i]; i != at && s.ok && bytes.Equal(s.key, key) {
			s.step(w, w.sources[at].hides)
			some = true
		}
	}
	return some
}

// first returns the source that stands furthest back, the uppermost of equals; -1 if all have
// ended. Those that hide count only if hiding is set.
func (w *subWalk) first(hiding bool) int {
	first := -1
	for i := range w.sources[:w.n] {
		s := &w.sources[i]
		if !s.ok || s.hides && !hiding {
			continue
		}
		if first >= 0 {
			if c := bytes.Compare(s.key, w.sources[first].key); c == 0 || (c > 0) != w.reverse {
				continue
			}
		}
		first = i
	}
	return first
}

// catchUp brings a tree of deletions to the next sub-key that it may have to hide.
func (w *subWalk) catchUp(s *subSource) {
	switch next := w.first(false); {
	case next < 0:
		s.ok = false
	case w.reverse:
		s.seekLT(w, append(slices.Clip(w.sources[next].key), 0))
	default:
		s.seekGE(w, w.sources[next].key)
	}
}

// align finds the source with the first sub-key that exists.
func (w *subWalk) align() bool {
	for {
		first := w.first(true)
		if first < 0 {
			return false
		}
		w.at = first
		s := &w.sources[first]
		if s.list == nil && len(w.ranges) > 0 {
			if o := covering(w.ranges, w.whole(s.key)); o != nil {
				w.passRange(o)
				continue
			}
		}
		if !s.hides && (s.list == nil || s.ops[s.list[s.pos]].kind == opSet) {
			return true
		}
		if w.leave(first) || !s.hides {
			s.step(w, false)
		} else {
			w.catchUp(s)
		}
	}
}

// whole returns the stored key of a sub-key.
func (w *subWalk) whole(sub []byte) []byte { return w.appendKey(nil, sub) }

// passRange has what the transaction did not write itself leave a range that it has deleted.
func (w *subWalk) passRange(o *op) {
	for i := range w.sources[:w.n] {
		s := &w.sources[i]
		if s.list != nil || !s.ok || covering([]*op{o}, w.whole(s.key)) == nil {
			continue
		}
		switch {
		case w.reverse:
			s.seekLT(w, o.key[subPrefix:])
		case !bytes.HasPrefix(o.val, o.key[:subPrefix]):
			s.ok = false
		default:
			s.seekGE(w, o.val[subPrefix:])
		}
	}
}

func (w *subWalk) key() []byte { return w.sources[w.at].key }

// mark is that of the sub-key in its tree, 0 if it is Pebble's.
func (w *subWalk) mark() uint32 {
	if s := &w.sources[w.at]; s.isTree {
		return s.tree.Mark()
	}
	return 0
}

func (w *subWalk) value() ([]byte, error) {
	s := &w.sources[w.at]
	switch {
	case s.list != nil:
		return s.ops[s.list[s.pos]].val, nil
	case s.isTree:
		return s.tree.Value(), nil
	}
	v, err := s.store.ValueAndErr()
	if err != nil {
		return nil, storeError(err)
	}
	return v, nil
}

// close reports what went wrong while iterating.
func (w *subWalk) close() error {
	w.busy = false
	s := w.store()
	switch {
	case s == nil:
		return nil
	case w.kept == nil:
		return storeErrorOrNil(s.store.Close())
	case w.kept.it == nil:
		return nil // paused, and not taken up again
	}
	err := storeErrorOrNil(w.kept.it.Error())
	if err != nil {
		w.kept.close()
	}
	return err
}

func (s *subSource) first(w *subWalk) {
	switch {
	case s.list != nil:
		s.pos = 0
		s.found(w, true)
	case s.store != nil:
		s.found(w, w.leaper.begin(s.store))
	case len(w.from) > 0:
		s.found(w, s.tree.SeekGE(w.from))
	default:
		s.found(w, s.tree.First())
	}
}

func (s *subSource) last(w *subWalk) {
	switch {
	case s.list != nil:
		s.pos = len(s.list) - 1
		s.found(w, true)
	case s.store != nil:
		s.found(w, w.leaper.begin(s.store))
	case w.to != nil:
		s.found(w, s.tree.SeekLT(w.to))
	default:
		s.found(w, s.tree.Last())
	}
}

// step goes on in the direction of the walk; hidden tells that a tree of deletions has the sub-key.
func (s *subSource) step(w *subWalk, hidden bool) {
	switch {
	case s.list != nil && w.reverse:
		s.pos--
		s.found(w, s.pos >= 0)
	case s.list != nil:
		s.pos++
		s.found(w, s.pos < len(s.list))
	case s.isTree && w.reverse:
		s.found(w, s.tree.Prev())
	case s.isTree:
		s.found(w, s.tree.Next())
	default:
		s.found(w, w.leaper.step(s.store, hidden))
	}
}

// seekGE and seekLT are for what is no list, and go in the direction of the walk.
func (s *subSource) seekGE(w *subWalk, sub []byte) {
	if s.isTree {
		s.found(w, s.tree.SeekGE(sub))
	} else {
		s.found(w, w.leaper.seek(s.store, w.whole(sub)))
	}
}

func (s *subSource) seekLT(w *subWalk, sub []byte) {
	if s.isTree {
		s.found(w, s.tree.SeekLT(sub))
	} else {
		s.found(w, w.leaper.seek(s.store, w.whole(sub)))
	}
}

// found notes the sub-key that the source has come to, unless it lies outside of the walk.
func (s *subSource) found(w *subWalk, ok bool) {
	if s.ok = ok; !ok {
		return
	}
	switch {
	case s.list != nil:
		s.key = s.ops[s.list[s.pos]].key[subPrefix:]
	case s.store != nil:
		s.key = s.store.Key()[w.prefix():]
	default:
		s.key = s.tree.Key()
		if w.reverse {
			s.ok = bytes.Compare(s.key, w.from) >= 0
		} else {
			s.ok = w.to == nil || bytes.Compare(s.key, w.to) < 0
		}
	}
}

// hidden reports whether the transaction sees nothing of a slot but what it has written.
func (t *Txn) hidden(slot uint16) bool {
	return !t.detached && (t.set.flush > 0 || t.s.slots[slot].arrival != nil)
}

// layersOf returns what memory has of an id's sub-keys.
func (t *Txn) layersOf(v valueID) *layers {
	if t.detached {
		if i := slices.IndexFunc(t.frozen, func(f frozenID) bool { return f.valueID == v }); i >= 0 {
			return &t.frozen[i].layers
		}
		return &layers{} // met for the first time: it cannot be
	}
	if !t.latestOK || t.latest.valueID != v {
		t.latest, t.latestOK = frozenID{v, layers{whole: true}}, true
		if !t.gave(v) {
			t.latest.layers = t.s.records.trees.layers(v)
		}
	}
	t.meet(v)
	return &t.latest.layers
}

// gave reports whether the transaction has given the id, and has committed nothing of it: no
// sub-keys exist but those in its write set.
func (t *Txn) gave(v valueID) bool {
	ts := t.touched.peek(v.slot)
	return ts != nil && ts.firstID != 0 && v.id >= ts.firstID
}

// frozenID are an id's sub-keys as they were when they were asked for.
type frozenID struct {
	valueID
	layers
}

// meet notes an id whose sub-keys the command may ask for.
func (t *Txn) meet(v valueID) {
	if n := len(t.met); n == 0 || t.met[n-1] != v {
		t.met = append(t.met, v)
	}
}

// forgetLayers has the next command ask anew: others may write when its locks are given up. Write
// locks are kept, and so is what was found under one.
func (t *Txn) forgetLayers() {
	if t.latestOK {
		t.latest, t.latestOK = frozenID{}, false
	}
	t.met = t.met[:0]
}
