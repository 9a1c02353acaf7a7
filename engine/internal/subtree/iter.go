package subtree

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// Iter iterates over the sub-keys of an id in [from, to), as a transaction sees them. It merges
// the transaction's own writes, the in-memory layers and Pebble, in that order of precedence.
// Pebble is skipped for a resident collection.
//
// Set the exported fields, add the sources in their order of precedence, and call First.
type Iter struct {
	ValueID
	From, To []byte // nil means unbounded
	Reverse  bool

	sources   [7]subSource
	n         int // number of sources
	at        int // source of the current sub-key
	ranges    []*writeset.Op
	skipper   *gapSkipper // positions the Pebble iterator; nil if Pebble is skipped
	ownCloned bool        // see CloneWrites
}

// AddWrites adds the transaction's own writes. list indexes the point writes among ops in key
// order, packed is a new cursor or nil, and ranges holds the range deletions.
func (w *Iter) AddWrites(ops []writeset.Op, list []int32, packed *writeset.Cursor, ranges []*writeset.Op) {
	if len(list) > 0 {
		w.sources[w.n] = subSource{ops: ops, list: list}
		w.n++
	}
	if packed != nil {
		w.sources[w.n] = subSource{packed: packed}
		w.n++
	}
	w.ranges = ranges
}

// AddStore adds an iterator over the stored keys in [lower, upper). l must be the layers that were
// added. The caller closes it.
func (w *Iter) AddStore(it *lsm.Iter, lower, upper []byte, l *Layers) {
	w.skipper = &gapSkipper{lower: lower, upper: upper, reverse: w.Reverse, Layers: *l}
	w.sources[w.n] = subSource{store: it}
	w.n++
}

// HasSources reports whether the iterator refers to any writes, trees or Pebble iterator.
func (w *Iter) HasSources() bool { return w.n > 0 }

// subSource is one input of an Iter.
type subSource struct {
	ops          []writeset.Op // the transaction's ops; list indexes them in key order
	list         []int32
	pos          int
	packed       *writeset.Cursor // or nil
	tree         btree.Cursor
	store        *lsm.Iter // or nil
	isTombstones bool      // the entries are tombstones
	isTree       bool
	ok           bool
	key          []byte // current sub-key, if ok
}

// write returns the current op, or nil if the source is not the transaction's own writes.
func (s *subSource) write() *writeset.Op {
	switch {
	case s.list != nil:
		return &s.ops[s.list[s.pos]]
	case s.packed != nil:
		return s.packed.Op()
	}
	return nil
}

// AddLayers adds the in-memory layers.
func (w *Iter) AddLayers(l *Layers) {
	w.addTree(l.live, false)
	if !l.resident {
		w.addTree(l.tombstones, true)
		w.addTree(l.oldLive, false)
	}
	if !l.Complete() {
		w.addTree(l.oldTombstones, true)
	}
}

// CloneWrites gives the iterator a private copy of the list of the transaction's writes, because
// a nested iteration may reuse the transaction's list.
func (w *Iter) CloneWrites() {
	if s := &w.sources[0]; w.n > 0 && s.list != nil && !w.ownCloned {
		s.list, w.ownCloned = slices.Clone(s.list), true
	}
}

func (w *Iter) addTree(tree *btree.Tree, isTombstones bool) {
	if tree == nil || tree.Len() == 0 {
		return
	}
	w.sources[w.n] = subSource{tree: tree.Cursor(), isTree: true, isTombstones: isTombstones}
	w.n++
}

// Only reports whether the iterator has no input other than one tree, and returns that tree. The
// tree is nil if there are no inputs at all.
func (w *Iter) Only() (tree *btree.Tree, only bool) {
	switch s := &w.sources[0]; {
	case w.n == 0:
		return nil, true
	case w.n > 1 || !s.isTree || s.isTombstones || len(w.ranges) > 0:
		return nil, false
	default:
		return s.tree.Tree(), true
	}
}

// Store returns the Pebble iterator, or nil if there is none or it is suspended.
func (w *Iter) Store() *lsm.Iter {
	if w.n == 0 {
		return nil
	}
	return w.sources[w.n-1].store
}

// Suspend releases the Pebble iterator, which must exist, and remembers its position.
func (w *Iter) Suspend() {
	s := &w.sources[w.n-1]
	if s.store = nil; s.ok {
		s.key = bytes.Clone(s.key)
	}
}

// Resume continues after Suspend, with an iterator over a snapshot that contains the position.
func (w *Iter) Resume(it *lsm.Iter) {
	s := &w.sources[w.n-1]
	switch s.store = it; {
	case s.ok && w.Reverse:
		s.seekLT(w, append(s.key, 0))
	case s.ok:
		s.seekGE(w, s.key)
	}
}

// FoundGaps ends an iteration that has read Pebble without an error, and reports whether it has
// found gaps for Set.AddGaps.
func (w *Iter) FoundGaps() bool {
	s := &w.sources[w.n-1]
	w.skipper.endRun(s.store, s.ok)
	// Ranges that the transaction has deleted look like gaps, but may be rolled back.
	return len(w.skipper.found) > 0 && len(w.ranges) == 0
}

// First moves to the first sub-key in iteration order.
func (w *Iter) First() bool {
	for i := range w.sources[:w.n] {
		if w.Reverse {
			w.sources[i].last(w)
		} else {
			w.sources[i].first(w)
		}
	}
	return w.align()
}

// Next moves to the next sub-key in iteration order.
func (w *Iter) Next() bool {
	if w.n > 1 {
		w.skipShadowed(w.at)
	}
	w.sources[w.at].step(w, false)
	return w.align()
}

// skipShadowed advances all other sources that are at the same sub-key as source at, and reports
// whether there were any.
func (w *Iter) skipShadowed(at int) (some bool) {
	key := w.sources[at].key
	for i := range w.sources[:w.n] {
		if s := &w.sources[i]; i != at && s.ok && bytes.Equal(s.key, key) {
			s.step(w, w.sources[at].isTombstones)
			some = true
		}
	}
	return some
}

// frontSource returns the source whose sub-key is first in iteration order, preferring the upper
// source in a tie, or -1 if all are exhausted. Tombstone sources are considered only if
// withTombstones is set.
func (w *Iter) frontSource(withTombstones bool) int {
	first := -1
	for i := range w.sources[:w.n] {
		s := &w.sources[i]
		if !s.ok || s.isTombstones && !withTombstones {
			continue
		}
		if first >= 0 {
			if c := bytes.Compare(s.key, w.sources[first].key); c == 0 || (c > 0) != w.Reverse {
				continue
			}
		}
		first = i
	}
	return first
}

// catchUp advances a tombstone source to the next sub-key that it could shadow.
func (w *Iter) catchUp(s *subSource) {
	switch next := w.frontSource(false); {
	case next < 0:
		s.ok = false
	case w.Reverse:
		s.seekLT(w, append(slices.Clip(w.sources[next].key), 0))
	default:
		s.seekGE(w, w.sources[next].key)
	}
}

// align selects the source of the first live sub-key.
func (w *Iter) align() bool {
	for {
		first := w.frontSource(true)
		if first < 0 {
			return false
		}
		w.at = first
		s := &w.sources[first]
		own := s.write()
		if own == nil && len(w.ranges) > 0 {
			if o := covering(w.ranges, w.storedKey(s.key)); o != nil {
				w.skipRange(o)
				continue
			}
		}
		if !s.isTombstones && (own == nil || own.Kind == writeset.OpSet) {
			return true
		}
		if w.skipShadowed(first) || !s.isTombstones {
			s.step(w, false)
		} else {
			w.catchUp(s)
		}
	}
}

// storedKey returns the stored key of a sub-key.
func (w *Iter) storedKey(sub []byte) []byte { return w.AppendKey(nil, sub) }

// skipRange moves all sources, except the transaction's own writes, past a range that the
// transaction has deleted.
func (w *Iter) skipRange(o *writeset.Op) {
	for i := range w.sources[:w.n] {
		s := &w.sources[i]
		if !s.ok || s.write() != nil || covering([]*writeset.Op{o}, w.storedKey(s.key)) == nil {
			continue
		}
		switch {
		case w.Reverse:
			s.seekLT(w, o.Key[SubPrefixLen:])
		case !bytes.HasPrefix(o.Val, o.Key[:SubPrefixLen]):
			s.ok = false
		default:
			s.seekGE(w, o.Val[SubPrefixLen:])
		}
	}
}

// Key returns the current sub-key, which is valid until the iterator moves or Value is called.
func (w *Iter) Key() []byte { return w.sources[w.at].key }

// mark returns the current sub-key's mark in its tree, or 0 if it is not from a tree.
func (w *Iter) mark() uint32 {
	if s := &w.sources[w.at]; s.isTree {
		return s.tree.Mark()
	}
	return 0
}

// Value returns the current value, which is valid until the iterator moves.
func (w *Iter) Value() ([]byte, error) {
	s := &w.sources[w.at]
	switch {
	case s.isTree:
		return s.tree.Value(), nil
	case s.write() != nil:
		return s.write().Val, nil
	}
	direct := s.store.Direct
	v, err := s.store.Value()
	if err != nil || s.store.Direct != direct { // the key has moved to another buffer
		s.found(w, err == nil)
	}
	return v, err
}

// Summary describes the current value if Value would read it from a blob file.
func (w *Iter) Summary() keys.Summary {
	if store := w.sources[w.at].store; store != nil {
		return store.Summary()
	}
	return keys.Summary{}
}

func (s *subSource) first(w *Iter) {
	switch {
	case s.list != nil:
		s.pos = 0
		s.found(w, true)
	case s.packed != nil:
		s.found(w, s.packed.Next())
	case s.store != nil:
		s.found(w, w.skipper.begin(s.store))
	case len(w.From) > 0:
		s.found(w, s.tree.SeekGE(w.From))
	default:
		s.found(w, s.tree.First())
	}
}

func (s *subSource) last(w *Iter) {
	switch {
	case s.list != nil:
		s.pos = len(s.list) - 1
		s.found(w, true)
	case s.packed != nil:
		s.packed.Reverse()
		s.found(w, s.packed.Next())
	case s.store != nil:
		s.found(w, w.skipper.begin(s.store))
	case w.To != nil:
		s.found(w, s.tree.SeekLT(w.To))
	default:
		s.found(w, s.tree.Last())
	}
}

// step advances in iteration order. hidden specifies whether a tombstone source shadows the current
// sub-key.
func (s *subSource) step(w *Iter, hidden bool) {
	switch {
	case s.list != nil && w.Reverse:
		s.pos--
		s.found(w, s.pos >= 0)
	case s.list != nil:
		s.pos++
		s.found(w, s.pos < len(s.list))
	case s.isTree && w.Reverse:
		s.found(w, s.tree.Prev())
	case s.isTree:
		s.found(w, s.tree.Next())
	case s.packed != nil:
		s.found(w, s.packed.Next())
	default:
		s.found(w, w.skipper.step(s.store, hidden))
	}
}

// seekGE and seekLT reposition a tree or Pebble source. They must move in iteration order.
func (s *subSource) seekGE(w *Iter, sub []byte) {
	if s.isTree {
		s.found(w, s.tree.SeekGE(sub))
	} else {
		s.found(w, w.skipper.seek(s.store, w.storedKey(sub)))
	}
}

func (s *subSource) seekLT(w *Iter, sub []byte) {
	if s.isTree {
		s.found(w, s.tree.SeekLT(sub))
	} else {
		s.found(w, w.skipper.seek(s.store, w.storedKey(sub)))
	}
}

// found records the source's new position, and marks the source exhausted if that is out of bounds.
func (s *subSource) found(w *Iter, ok bool) {
	if s.ok = ok; !ok {
		return
	}
	switch {
	case s.write() != nil:
		s.key = s.write().Key[SubPrefixLen:]
	case s.store != nil:
		s.key = s.store.Key()[w.PrefixLen():]
	default:
		s.key = s.tree.Key()
		if w.Reverse {
			s.ok = bytes.Compare(s.key, w.From) >= 0
		} else {
			s.ok = w.To == nil || bytes.Compare(s.key, w.To) < 0
		}
	}
}

// covering returns the range deletion that contains key, or nil.
func covering(ranges []*writeset.Op, key []byte) *writeset.Op {
	i := slices.IndexFunc(ranges, func(o *writeset.Op) bool { return bytes.Compare(o.Key, key) <= 0 && bytes.Compare(key, o.Val) < 0 })
	if i < 0 {
		return nil
	}
	return ranges[i]
}
