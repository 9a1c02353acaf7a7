package engine

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/btree"
	"github.com/cairndb/cairn/engine/keys"
)

// Sub-keys (the elements of a collection, the chunks of a string) are written to the log and to
// trees in memory, which the drainer hands to Pebble later, each once. So what is written again
// and again costs Pebble one write, and what is made and deleted in between none.
//
//	live                  written since the drainer came by last   a layer hides those below it
//	gone, deleted         deleted since
//	oldLive               what the drainer is at
//	oldGone, oldDeleted
//	Pebble
//
// Most collections are small enough to be in memory as a whole: then live has all sub-keys, read
// or not, and nobody asks Pebble, however many tombstones are there. A collection is whole from its
// first sub-key on, or when walks over it in Pebble have cost as much as reading all of it does.
// It is so until room is needed for others. No reader needs to know what was deleted from a whole
// collection, so that is only listed for the drainer (deleted): a deletion needs no second search.
//
// Each entry of a live tree is marked with the drainer's round in which it was written, and with
// whether that made it: what was made in the open round and is deleted again leaves nothing behind.
//
// Trees change under the slot's write lock, the commit mutex and their own, which the drainer has
// to take. So a reader that holds the slot's lock may keep the layers that it was given.

// layers are the sub-keys of an id that memory has. A tree may be nil.
type layers struct {
	whole            bool // live has all there are
	oldWhole         bool // oldLive has all there were: oldGone and Pebble add nothing
	live, gone       *btree.Tree
	oldLive, oldGone *btree.Tree
	gaps             []gap // of Pebble, in order; the list is replaced, never changed
}

// complete reports whether Pebble is not to be asked.
func (l *layers) complete() bool { return l.whole || l.oldWhole }

// idTrees are the trees of an id. What a look-up needs of them comes first, in two lines of
// memory.
type idTrees struct {
	valueID
	mu sync.Mutex
	layers
	used  atomic.Bool // since room was needed last
	round uint32      // the last one in which they were written to; under the commit mutex
	taken *btree.Tree // what the drainer is at: it writes what is marked with these rounds
	// savedUpTo (exclusive) to takenRound.
	savedUpTo, takenRound uint32
	// sent is the part of taken that may be in a batch which the drainer has not applied yet.
	sent sentRange
	// deleted and oldDeleted stand beside gone and oldGone, for what was deleted while whole.
	deleted, oldDeleted *subList
	bytes               int64    // under the commit mutex
	copied              bool     // the record table may have copies of sub-keys
	void                bool     // the slot was dropped; under the commit mutex
	before, behind      *idTrees // in treeOrder
}

// subTrees are the trees of all ids.
type subTrees struct {
	shards [treeShards]treeShard
	limit  int64
	// These are guarded by the commit mutex, bytes for writing only.
	bytes atomic.Int64
	order treeOrder
	// indexed tells of each slot without trees for its expiry index whether Pebble may have
	// entries.
	indexed [keys.Slots]bool
	// indexes are the trees for the expiry indexes, which each write of a key that expires asks
	// for.
	indexes [keys.Slots]atomic.Pointer[idTrees]
}

// treeShard has the trees for some slots.
type treeShard struct {
	mu  sync.RWMutex
	ids map[valueID]*idTrees
}

const (
	treeShards = 64
	// treeShare is the part of the record table's size that trees may take, one in so many, if
	// none of them has to wait for the drainer.
	treeShare = 2
	// idTreesBytes is about what trees take that are empty.
	idTreesBytes = 320
)

func (t *subTrees) shard(slot uint16) *treeShard { return &t.shards[slot%treeShards] }

// of returns the trees of an id, nil if memory has none.
func (t *subTrees) of(v valueID) *idTrees {
	if v.isExpiryIndex() {
		return t.indexes[v.slot].Load()
	}
	sh := t.shard(v.slot)
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	return sh.ids[v]
}

// live returns the tree that an id's writes go to, or nil. Under the commit mutex.
func (t *subTrees) live(v valueID) *btree.Tree {
	if x := t.of(v); x != nil {
		return x.live
	}
	return nil
}

// layers returns what memory has of an id's sub-keys. Under the slot's lock.
func (t *subTrees) layers(v valueID) layers {
	x := t.of(v)
	if x == nil {
		return layers{}
	}
	if !x.used.Load() {
		x.used.Store(true)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.layers
}

// peek looks a sub-key up without the slot's lock.
func (t *subTrees) peek(a *arena, v valueID, sub []byte) (value []byte, known bool) {
	x := t.of(v)
	if x == nil {
		return nil, false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if value, known = x.get(btree.Place{}, sub); value != nil {
		value = a.copy(value)
	}
	return value, known
}

// whole reports whether memory has all sub-keys of an id.
func (t *subTrees) whole(v valueID) bool {
	x := t.of(v)
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.layers.whole
}

// list returns the keys of those sub-keys of an id that memory has, or more than reclaimByPoint of
// them. Under the slot's lock.
func (t *subTrees) list(v valueID) (dst [][]byte) {
	l := t.layers(v)
	for _, tree := range [...]*btree.Tree{l.live, l.oldLive} {
		c := tree.Cursor()
		for ok := c.First(); ok && len(dst) <= reclaimByPoint; ok = c.Next() {
			dst = append(dst, keys.AppendSub(nil, v.slot, v.id, c.Key()))
		}
	}
	return dst
}

// add makes the trees of an id. Under the commit mutex.
func (t *subTrees) add(v valueID, whole bool) *idTrees {
	x := &idTrees{valueID: v, layers: layers{whole: whole, live: &btree.Tree{}}, copied: !whole, bytes: idTreesBytes}
	x.used.Store(true)
	t.order.add(x)
	t.bytes.Add(x.bytes)
	if v.isExpiryIndex() {
		t.indexes[v.slot].Store(x)
		return x
	}
	sh := t.shard(v.slot)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.ids == nil {
		sh.ids = map[valueID]*idTrees{}
	}
	sh.ids[v] = x
	return x
}

// drop forgets the trees of an id: Pebble has all that they hold, or nobody wants it any more.
// Under the commit mutex.
func (t *subTrees) drop(x *idTrees) {
	t.order.remove(x)
	t.bytes.Add(-x.bytes)
	if x.isExpiryIndex() {
		t.indexed[x.slot] = !x.void && (!x.layers.whole || x.live.Len() > 0)
		t.indexes[x.slot].Store(nil)
		return
	}
	sh := t.shard(x.slot)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	delete(sh.ids, x.valueID)
}

// dropWhere forgets the trees for which gone returns true, unsaved or not. Under the commit mutex.
func (t *subTrees) dropWhere(gone func(slot uint16) bool) {
	for x := t.order.front; x != nil; {
		next := x.behind
		if gone(x.slot) {
			x.void = true
			t.drop(x)
		}
		x = next
	}
}

// trim looks at up to n trees, and gives up those that are clean until the others take no more than
// they may. Those that were asked for since the last time stay once more. Under the commit mutex.
func (t *subTrees) trim(n int, clean func(*idTrees) bool) {
	for ; n > 0 && t.order.n > 0 && t.bytes.Load() > t.limit; n-- {
		x := t.order.back
		if x.used.Swap(false) || !clean(x) {
			t.order.remove(x)
			t.order.add(x)
			continue
		}
		t.drop(x)
	}
}

// treeOrder lists the trees, those that may be given up next at the back. Under the commit mutex.
type treeOrder struct {
	front, back *idTrees
	n           int
}

// add puts trees at the front.
func (o *treeOrder) add(x *idTrees) {
	x.before, x.behind = nil, o.front
	if o.front == nil {
		o.back = x
	} else {
		o.front.before = x
	}
	o.front = x
	o.n++
}

func (o *treeOrder) remove(x *idTrees) {
	if x.before == nil {
		o.front = x.behind
	} else {
		x.before.behind = x.behind
	}
	if x.behind == nil {
		o.back = x.before
	} else {
		x.behind.before = x.before
	}
	x.before, x.behind = nil, nil
	o.n--
}

// mark is what entries of a round are marked with; made says that there was none before.
func mark(round uint32, made bool) uint32 {
	if made {
		return round<<1 | 1
	}
	return round << 1
}

// writable returns the live tree, a new one if the drainer has taken the last.
func (x *idTrees) writable() *btree.Tree {
	if x.live == nil {
		x.live = &btree.Tree{}
	}
	return x.live
}

// put writes a sub-key, and returns what that adds to what is unsaved.
func (x *idTrees) put(at btree.Place, sub, value []byte, round uint32) int64 {
	before := x.writable().Bytes()
	old, replaced := x.live.PutFrom(at, sub, value, mark(round, x.whole), mark(round, false))
	if replaced && old>>1 == round {
		return max(x.live.Bytes()-before, 0) // it is counted already, but may have grown
	}
	return unsavedSub(sub, value)
}

// unsavedSub is about what a sub-key takes until the drainer has taken it.
func unsavedSub(sub, value []byte) int64 { return int64(32 + len(sub) + len(value)) }

// remove deletes a sub-key, and returns what that adds to what is unsaved.
func (x *idTrees) remove(at btree.Place, sub []byte, round uint32) int64 {
	old, found := x.live.DeleteFrom(at, sub)
	if x.whole && !found || found && old == mark(round, true) {
		return 0
	}
	return x.hide(sub, round)
}

// hide notes that Pebble may have, or be given, what was deleted.
func (x *idTrees) hide(sub []byte, round uint32) int64 {
	if x.whole {
		if x.deleted == nil {
			x.deleted = &subList{}
		}
		x.deleted.add(sub)
		return unsavedSub(sub, nil)
	}
	if x.gone == nil {
		x.gone = &btree.Tree{}
	}
	if _, again := x.gone.Put(sub, nil, mark(round, false), mark(round, false)); again {
		return 0
	}
	return unsavedSub(sub, nil)
}

// removeRange deletes the sub-keys from one to another (exclusive, nil for the end). They may be
// millions while every writer waits for the commit mutex, so they leave the trees by whole leaves.
// Pebble gets the range itself at once.
func (x *idTrees) removeRange(from, to []byte, round uint32) (size int64) {
	size = x.hideSent(from, to, round)
	x.live.DeleteRange(from, to)
	if c := x.oldLive.Cursor(); c.SeekGE(from) && (to == nil || bytes.Compare(c.Key(), to) < 0) {
		x.oldLive = x.oldLive.Clone() // readers without locks may have the tree
		x.oldLive.DeleteRange(from, to)
		x.taken = x.oldLive
	}
	return size
}

// removeAll is removeRange for all sub-keys: the trees are let go as they are.
func (x *idTrees) removeAll(round uint32) (size int64) {
	x.layers = layers{whole: true, gone: x.gone}
	size = x.hideSent(nil, nil, round)
	x.taken, x.oldDeleted = nil, nil
	return size
}

// hideSent hides those sub-keys of a deleted range that Pebble may be given behind the deletion,
// and returns what that adds to what is unsaved. They are one batch of the drainer at most, and
// what was written between its sub-keys during the drain.
func (x *idTrees) hideSent(from, to []byte, round uint32) (size int64) {
	if !x.sent.any {
		return 0
	}
	if bytes.Compare(x.sent.from, from) > 0 {
		from = x.sent.from
	}
	if to == nil || x.sent.to != nil && bytes.Compare(x.sent.to, to) < 0 {
		to = x.sent.to
	}
	c, least := x.taken.Cursor(), mark(x.savedUpTo+1, false)
	for ok := c.SeekGE(from) && c.NextMarked(least); ok; ok = c.Next() && c.NextMarked(least) {
		if to != nil && bytes.Compare(c.Key(), to) >= 0 {
			break
		}
		if c.Mark() != mark(round, true) {
			size += x.hide(c.Key(), round)
		}
	}
	return size
}

// resize returns by how much the trees have grown since it was called last.
func (x *idTrees) resize() (grown int64) {
	size := idTreesBytes + x.deleted.size() + x.oldDeleted.size() + gapsBytes(x.gaps)
	for _, tree := range [...]*btree.Tree{x.live, x.gone, x.oldLive, x.oldGone} {
		size += tree.Bytes()
	}
	grown, x.bytes = size-x.bytes, size
	return grown
}

// get looks a sub-key up; known is false when Pebble has to be asked. The value is nil if the
// sub-key does not exist, and else valid as long as the slot's lock is held. at is its place in
// live, if that is known.
func (l *layers) get(at btree.Place, sub []byte) (value []byte, known bool) {
	if value, _, found := l.live.GetFrom(at, sub); found {
		return value, true
	}
	if l.whole {
		return nil, true
	}
	if _, _, found := l.gone.Get(sub); found {
		return nil, true
	}
	if value, _, found := l.oldLive.Get(sub); found || l.oldWhole {
		return value, true
	}
	_, _, found := l.oldGone.Get(sub)
	return nil, found
}

// subWriter brings writes to the trees. Those of one id should follow each other. Under the slots'
// write locks and the commit mutex.
type subWriter struct {
	s *Store
	t *Txn // nil for those of another node's log
	x *idTrees

	unsaved int64 // what the writes to x add to that
}

// isNew reports whether there are no sub-keys but those that are written now: the id was given by
// what is being committed.
func (w *subWriter) isNew(v valueID) bool {
	if v.isExpiryIndex() {
		return !w.s.records.trees.indexed[v.slot]
	}
	if w.t == nil {
		return v.id >= w.s.slots[v.slot].nextID
	}
	return w.t.gave(v)
}

// turn makes the trees of an id the ones that are written to.
func (w *subWriter) turn(v valueID) *idTrees {
	if w.x != nil && w.x.valueID == v {
		return w.x
	}
	w.end()
	x := w.s.records.trees.of(v)
	if x == nil {
		x = w.s.records.trees.add(v, w.isNew(v))
	}
	w.x = x
	x.mu.Lock()
	return x
}

// note lists the trees for the drainer, and adds up what is unsaved.
func (w *subWriter) note(size int64) {
	sr := &w.s.records.slots[w.x.slot]
	if w.x.round != sr.round {
		if w.x.round == 0 { // small collections take more than their sub-keys do
			size += idTreesBytes + w.x.live.Bytes()
		}
		w.x.round = sr.round
		w.s.records.soil(w.x.slot, sr)
		sr.subs = append(sr.subs, w.x)
	}
	sr.subSize += size
	w.unsaved += size
}

// write brings a write of a sub-key, with its whole key and its place if that is known, to the
// trees.
func (w *subWriter) write(v valueID, at btree.Place, key, value []byte, set bool) {
	sub := key[v.prefix():]
	x := w.turn(v)
	round := w.s.records.slots[v.slot].round
	if set {
		w.note(x.put(at, sub, value, round))
	} else {
		w.note(x.remove(at, sub, round))
	}
	if x.copied && !v.isExpiryIndex() {
		w.s.records.changeSub(hashKey(key), key)
	}
}

// deleteRange brings a deleted range to the trees, if it is one of sub-keys of an id.
func (w *subWriter) deleteRange(lower, upper []byte) {
	p, ok := keys.Parse(lower)
	if !ok || p.Kind != keys.KindSub {
		return
	}
	to := upper[min(subPrefix, len(upper)):]
	if !bytes.HasPrefix(upper, lower[:subPrefix]) {
		to = nil
	}
	v, round := valueID{p.Slot, p.ID}, w.s.records.slots[p.Slot].round
	all := len(p.Sub) == 0 && to == nil
	if all {
		w.s.deadRanges.add(v)
	}
	switch {
	case w.s.records.trees.of(v) == nil:
	case all:
		w.note(w.turn(v).removeAll(round))
	default:
		w.note(w.turn(v).removeRange(p.Sub, to, round))
	}
}

func (w *subWriter) end() {
	if w.x == nil {
		return
	}
	w.s.records.trees.bytes.Add(w.x.resize())
	w.s.records.unsaved.Add(w.unsaved)
	w.unsaved = 0
	w.x.mu.Unlock()
	w.x = nil
}
