package engine

import (
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
)

// A transaction reuses its Pebble iterators until it ends, because opening one costs more than most
// reads, and a pipeline of commands is one transaction. An iterator sees Pebble as of its creation,
// so it is valid for a slot until the next commit to that slot. The slot's offset, which the slot's
// lock guards, shows whether there was one. The transaction's own writes do not reach Pebble before
// it ends.

// cachedIter is a Pebble iterator that a transaction reuses.
type cachedIter struct {
	it *pebble.Iterator
	at Offset // the iterator was opened after all commits up to this offset
	// saves is the record cache's save count when the iterator was opened. The iterator does not
	// see records that were saved later, and the cache may have evicted them.
	saves uint64
}

// open returns an iterator that is valid for the slot, reopening it if necessary. The slot's lock
// must be held.
func (k *cachedIter) open(s *Store, slot uint16, o *pebble.IterOptions) (it *pebble.Iterator, err error) {
	if s.closed.Load() {
		return nil, ErrClosed
	}
	if k.it != nil && s.slots[slot].offset <= k.at && s.worldOffset <= k.at && s.records.SaveCount() == k.saves {
		return k.it, nil
	}
	k.close()
	at, saves := s.published.Load(), s.records.SaveCount()
	if it, err = s.db.NewIter(o); err != nil {
		return nil, storeerr.Wrap(err)
	}
	*k = cachedIter{it: it, at: at, saves: saves}
	return it, nil
}

// close ignores errors, because the read that encountered one has already returned it.
func (k *cachedIter) close() {
	if k.it != nil {
		_ = k.it.Close()
		*k = cachedIter{}
	}
}

// subIter is an iterator over sub-keys, and the owner of its Pebble iterator.
type subIter struct {
	subtree.Iter
	t      *Txn
	store  lsm.Iter
	own    *pebble.Iterator // nil unless the iteration is nested; otherwise it uses Txn.rangeIter
	busy   bool
	entire bool // see SubRange
	// skipped is set once the iteration has passed a separated value without reading it.
	skipped bool
}

// openSubIter returns an unpositioned iterator.
func (t *Txn) openSubIter(v subtree.ValueID, r SubRange, reverse bool) (w *subIter, err error) {
	if t.Interrupted() {
		return nil, errInterrupted
	}
	if err := t.lockForRead(v.Slot); err != nil {
		return nil, err
	}
	if w = &t.iter; w.busy {
		w.CloneWrites()
		w = &subIter{}
	}
	*w = subIter{ValueID: v, From: r.From, To: r.To, Reverse: reverse, busy: true, entire: r.Entire}
	if !t.detached {
		w.addOwn(t)
	}
	if t.hidden(v.Slot) {
		if t.readsImport(v.Slot) {
			return w, w.addStore(t, &subtree.Layers{})
		}
		return w, nil
	}
	l := t.layersOf(v)
	w.AddLayers(l)
	if l.Complete() {
		return w, nil
	}
	return w, w.addStore(t, l)
}

func (w *subIter) addOwn(t *Txn) {
	if t.set.Len() == 0 {
		return
	}
	lower, upper := w.Bounds(w.From, w.To)
	list := t.set.WritesIn(w.Slot, subScope(lower, upper), lower, upper)
	w.AddWrites(t.set.Ops(), list, t.set.PackedIn(lower, upper), t.set.RangesIn(lower, upper))
	if w != &t.iter {
		w.CloneWrites()
	}
}

func (w *subIter) addStore(t *Txn, l *subtree.Layers) error {
	if !t.detached && t.s.closed.Load() {
		w.busy = false
		return ErrClosed
	}
	lower, upper := w.Bounds(w.From, w.To)
	w.t, w.store = t, lsm.Iter{Open: w.openPebble}
	// The table files may be newer than a detached transaction's snapshot.
	if !t.detached && keys.Kind(lower[2]) == keys.KindSub && t.s.exceedsBlockCache() && !t.hidden(w.Slot) {
		if w.store.Direct = t.tableReader().OpenRange(t.s.tables, w.Slot); w.store.Direct != nil {
			w.store.Direct.Entire = w.entire
		}
	}
	w.AddStore(&w.store, lower, upper, l)
	return nil
}

// openPebble implements lsm.Iter.Open. Whatever was drained since the iteration began is shadowed
// by its layers.
func (w *subIter) openPebble() (it *pebble.Iterator, err error) {
	switch t := w.t; {
	case t.interrupt():
		return nil, errInterrupted
	case t.detached && w == &t.iter:
		return t.detachedIter(w.Bounds(w.From, w.To))
	case t.detached:
		w.own, err = t.snap.NewIter(nil)
	case w == &t.iter:
		return t.rangeIter.open(t.s, w.Slot, nil)
	default:
		w.own, err = t.s.db.NewIter(nil)
	}
	return w.own, storeerr.Wrap(err)
}

// close ends the iteration and returns any error that it encountered.
func (w *subIter) close() error {
	w.busy = false
	if w.Store() == nil {
		return nil
	}
	if w.store.Direct != nil {
		w.t.noteTableReads()
	}
	err := w.store.Error()
	w.store.Close()
	if w.own != nil {
		return cmp.Or(err, storeerr.Wrap(w.own.Close()))
	}
	if err != nil && w == &w.t.iter {
		w.t.rangeIter.close()
	}
	return err
}

// hidden reports whether the transaction sees only its own writes in a slot.
func (t *Txn) hidden(slot uint16) bool {
	return !t.detached && (t.set.Flushed() || t.s.slots[slot].importing != nil)
}

// layersOf returns the in-memory layers of an id.
func (t *Txn) layersOf(v subtree.ValueID) *subtree.Layers {
	if t.detached {
		if i := slices.IndexFunc(t.frozen, func(f frozenID) bool { return f.ValueID == v }); i >= 0 {
			return &t.frozen[i].Layers
		}
		return &subtree.Layers{} // unreachable: the id was accessed before Detach
	}
	if !t.latestOK || t.latest.ValueID != v {
		t.latest, t.latestOK = frozenID{v, subtree.EmptyLayers()}, true
		if !t.allocated(v) {
			t.latest.Layers = t.s.records.Trees().Layers(v)
		}
	}
	t.noteAccess(v)
	return &t.latest.Layers
}

// allocated reports whether the transaction has allocated the id and has not committed any part of
// it. If so, all of its sub-keys are in the write set.
func (t *Txn) allocated(v subtree.ValueID) bool {
	ts := t.touched.Peek(v.Slot)
	return ts != nil && ts.FirstID != 0 && v.ID >= ts.FirstID
}

// frozenID is an id and its layers at the time when they were looked up.
type frozenID struct {
	subtree.ValueID
	subtree.Layers
}

// noteAccess records an id whose sub-keys the current command may read.
func (t *Txn) noteAccess(v subtree.ValueID) {
	if n := len(t.accessed); n == 0 || t.accessed[n-1] != v {
		t.accessed = append(t.accessed, v)
	}
}

// invalidateLayers makes the next command look up the layers again, because other transactions may
// write once the locks are released. Write locks are held beyond the end of a command, so layers
// obtained under a write lock are kept.
func (t *Txn) invalidateLayers() {
	if t.latestOK {
		t.latest, t.latestOK = frozenID{}, false
	}
	t.accessed, t.clustered = t.accessed[:0], subtree.ValueID{}
}

// noteSteps records the steps that an iteration made in Pebble, and makes the collection
// resident once that is worthwhile. The slot's lock must be held, and t must have no other open
// iteration.
func (t *Txn) noteSteps(v subtree.ValueID, n int) {
	const few = 16 // fewer steps are not worth tracking
	if n < few || t.detached || t.onStep != nil || t.set.Flushed() || t.s.o.ReadOnly {
		return
	}
	if t.noTouch && !t.mayWrite(v.Slot) {
		return // a pass over all data, such as an export, would displace the hot collections
	}
	if budget := t.s.records.Trees().AddSteps(v, n, !t.attempt.active); budget > 0 && !t.interrupt() {
		t.load(v, budget)
	}
}

// load makes an id resident if it has at most maxSubs sub-keys. It ignores errors, because the next
// reader will encounter them.
func (t *Txn) load(v subtree.ValueID, maxSubs int) {
	cache, trees := t.s.records, t.s.records.Trees()
	if !trees.TryBeginLoad() {
		return
	}
	defer trees.EndLoad()
	if cache.TrimTrees(); trees.OverBudget() {
		return
	}
	w := &subIter{ValueID: v, busy: true}
	l := t.layersOf(v)
	if w.AddLayers(l); l.Complete() || w.addStore(t, l) != nil {
		return
	}
	tree, complete := w.Collect(maxSubs, trees.MaxResidentBytes())
	if w.close() != nil || !complete {
		return
	}
	cache.MakeResident(v, tree)
	t.latestOK = false
}

// subScope returns a prefix shared by all sub-keys of an id in [lower, upper): the id's prefix,
// plus the next byte if that is the same for all of them.
func subScope(lower, upper []byte) []byte {
	if len(lower) > subtree.SubPrefixLen && len(upper) > subtree.SubPrefixLen &&
		(lower[subtree.SubPrefixLen] == upper[subtree.SubPrefixLen] || len(upper) == subtree.SubPrefixLen+1 && lower[subtree.SubPrefixLen]+1 == upper[subtree.SubPrefixLen]) {
		return lower[:subtree.SubPrefixLen+1]
	}
	return lower[:subtree.SubPrefixLen]
}
