package engine

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// A transaction keeps the iterators by which it reads Pebble until it ends: to open an iterator
// costs more than most reads with it, and a burst of commands is one transaction. An iterator shows
// what Pebble had when it was opened, so for a slot it may be used as long as nothing was committed
// there since: the slot's offset, which its lock guards, says so. The transaction's own writes go
// to Pebble when it ends.

// keptIter is an iterator that a transaction keeps.
type keptIter struct {
	it *pebble.Iterator
	at Offset // all that was committed up to here is in it
	// saves is the record table's count: what became clean since, and may have given way in the
	// table, is not in it.
	saves uint64
}

// open returns the iterator for a slot whose lock is held, opened anew if need be.
func (k *keptIter) open(s *Store, slot uint16, o *pebble.IterOptions) (it *pebble.Iterator, err error) {
	if s.closed.Load() {
		return nil, ErrClosed
	}
	if k.it != nil && s.slots[slot].offset <= k.at && s.worldOffset <= k.at && s.records.saves.Load() == k.saves {
		return k.it, nil
	}
	k.close()
	at, saves := s.published.Load(), s.records.saves.Load()
	if it, err = s.db.NewIter(o); err != nil {
		return nil, storeError(err)
	}
	*k = keptIter{it: it, at: at, saves: saves}
	return it, nil
}

// close ignores errors: the read that met one has returned it.
func (k *keptIter) close() {
	if k.it != nil {
		_ = k.it.Close()
		*k = keptIter{}
	}
}

// ownWrites are what a transaction has written where it has walked lately: the walks of a command
// are in few places.
type ownWrites struct {
	lists [4]ownSubs
	next  int // to be used for another prefix
}

// ownSubs are what a transaction has written of one id's sub-keys with a prefix, in the order of
// keys, kept from one walk to the next: a burst of commands may write thousands and walk as often.
type ownSubs struct {
	seen   int     // operations that were looked at
	list   []int32 // places of operations, none superseded
	prefix []byte

	fresh  []int32 // for merge: what comes into the list, and before which of its places
	places []int
}

// writesIn returns the places of the transaction's writes of single keys from lower to upper
// (exclusive), by key. All of these begin with scope.
func (t *Txn) writesIn(slot uint16, scope, lower, upper []byte) []int32 {
	if len(t.set.ops) == 0 {
		return nil
	}
	ops, list := t.set.ops, t.findWrites(slot, scope)
	compare := func(i int32, key []byte) int { return bytes.Compare(ops[i].key, key) }
	from, _ := slices.BinarySearchFunc(list, lower, compare)
	to, _ := slices.BinarySearchFunc(list, upper, compare)
	return list[from:max(from, to)]
}

func (w *ownWrites) reset() {
	for i := range w.lists {
		w.lists[i].reset()
	}
}

// moved notes that the last operation was moved to an earlier place.
func (w *ownWrites) moved(ops []op, from, to int) {
	for i := range w.lists {
		l := &w.lists[i]
		if l.seen <= from {
			continue
		}
		l.seen = from
		if bytes.HasPrefix(ops[to].key, l.prefix) {
			l.list[slices.Index(l.list, int32(from))] = int32(to)
		}
	}
}

func (w *ownSubs) reset() { w.seen, w.list, w.prefix = 0, w.list[:0], w.prefix[:0] }

// of returns the list for a prefix, which may be an empty one.
func (w *ownWrites) of(prefix []byte) *ownSubs {
	for i := range w.lists {
		if bytes.Equal(w.lists[i].prefix, prefix) {
			return &w.lists[i]
		}
	}
	list := &w.lists[w.next]
	w.next = (w.next + 1) % len(w.lists)
	list.reset()
	list.prefix = append(list.prefix, prefix...)
	return list
}

// subScope is what all keys of sub-keys of an id from lower to upper (exclusive) begin with: the
// id, and if it is the same for all of them the next byte.
func subScope(lower, upper []byte) []byte {
	if len(lower) > subPrefix && len(upper) > subPrefix &&
		(lower[subPrefix] == upper[subPrefix] || len(upper) == subPrefix+1 && lower[subPrefix]+1 == upper[subPrefix]) {
		return lower[:subPrefix+1]
	}
	return lower[:subPrefix]
}

// findWrites returns the places of the transaction's writes of single keys with a prefix, in the
// order of keys.
func (t *Txn) findWrites(slot uint16, prefix []byte) []int32 {
	w := t.own.of(prefix)
	if w.seen < t.set.flush {
		w.seen, w.list = t.set.flush, w.list[:0]
	}
	ops := t.set.ops
	known := len(w.list)
	for ; w.seen < len(ops); w.seen++ {
		if o := &ops[w.seen]; o.slot == slot && !o.superseded && o.kind <= opDelete && bytes.HasPrefix(o.key, w.prefix) {
			w.list = append(w.list, int32(w.seen))
		}
	}
	w.merge(ops, known)
	return w.list
}

// merge brings what was appended to the first known places of the list to where it belongs. Of two
// with one key the later one counts.
func (w *ownSubs) merge(ops []op, known int) {
	if known == len(w.list) {
		return
	}
	compare := func(a, b int32) int { return bytes.Compare(ops[a].key, ops[b].key) }
	slices.SortFunc(w.list[known:], compare)
	if known == 0 || compare(w.list[known-1], w.list[known]) < 0 {
		return
	}
	w.fresh, w.places = w.fresh[:0], w.places[:0]
	from := 0
	for _, i := range w.list[known:] { // no two of them have one key
		at, found := slices.BinarySearchFunc(w.list[from:known], ops[i].key, func(j int32, key []byte) int { return bytes.Compare(ops[j].key, key) })
		if from += at; found {
			w.list[from] = i
			continue
		}
		w.fresh, w.places = append(w.fresh, i), append(w.places, from)
	}
	w.list = w.list[:known+len(w.fresh)]
	for n := len(w.fresh) - 1; n >= 0; n-- {
		copy(w.list[w.places[n]+n+1:], w.list[w.places[n]:known])
		w.list[w.places[n]+n] = w.fresh[n]
		known = w.places[n]
	}
}
