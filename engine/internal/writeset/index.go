package writeset

import (
	"bytes"
	"slices"
)

// ownWrites indexes the transaction's writes under the most recently iterated prefixes. A command
// iterates over only a few.
type ownWrites struct {
	lists [4]ownSubs
	next  int // list to recycle next
}

// ownSubs lists the transaction's writes to an id's sub-keys under one prefix, in key order. It is
// maintained incrementally, because a pipeline may make thousands of writes and as many iterations.
type ownSubs struct {
	seen   int     // number of ops examined
	list   []int32 // indexes of the ops that are not superseded
	prefix []byte

	fresh     []int32 // scratch space for merge: new entries and their insertion points
	positions []int
}

// WritesIn returns the indexes of the transaction's point writes in [lower, upper), in key order.
// All keys in the range must start with scope.
func (w *Set) WritesIn(slot uint16, scope, lower, upper []byte) []int32 {
	if len(w.ops) == 0 {
		return nil
	}
	ops, list := w.ops, w.findWrites(slot, scope)
	compare := func(i int32, key []byte) int { return bytes.Compare(ops[i].Key, key) }
	from, _ := slices.BinarySearchFunc(list, lower, compare)
	to, _ := slices.BinarySearchFunc(list, upper, compare)
	return list[from:max(from, to)]
}

func (w *ownWrites) reset() {
	for i := range w.lists {
		w.lists[i].reset()
	}
}

func (w *ownSubs) reset() { w.seen, w.list, w.prefix = 0, w.list[:0], w.prefix[:0] }

// of returns the list for a prefix, recycling another list if there is none.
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

// findWrites returns the indexes of the transaction's point writes under a prefix, in key order.
func (w *Set) findWrites(slot uint16, prefix []byte) []int32 {
	l := w.own.of(prefix)
	if l.seen < w.flush {
		l.seen, l.list = w.flush, l.list[:0]
	}
	known := len(l.list)
	for ; l.seen < len(w.ops); l.seen++ {
		if o := &w.ops[l.seen]; o.Slot == slot && !o.Superseded && o.Kind <= OpDelete && bytes.HasPrefix(o.Key, l.prefix) {
			l.list = append(l.list, int32(l.seen))
		}
	}
	l.merge(w.ops, known)
	return l.list
}

// merge merges the entries after list[:known] into that sorted prefix. If two entries have the same
// key, the later one wins.
func (w *ownSubs) merge(ops []Op, known int) {
	if known == len(w.list) {
		return
	}
	compare := func(a, b int32) int { return bytes.Compare(ops[a].Key, ops[b].Key) }
	slices.SortFunc(w.list[known:], compare)
	if known == 0 || compare(w.list[known-1], w.list[known]) < 0 {
		return
	}
	w.fresh, w.positions = w.fresh[:0], w.positions[:0]
	from := 0
	for _, i := range w.list[known:] { // their keys are distinct
		at, found := slices.BinarySearchFunc(w.list[from:known], ops[i].Key, func(j int32, key []byte) int { return bytes.Compare(ops[j].Key, key) })
		if from += at; found {
			w.list[from] = i
			continue
		}
		w.fresh, w.positions = append(w.fresh, i), append(w.positions, from)
	}
	w.list = w.list[:known+len(w.fresh)]
	for n := len(w.fresh) - 1; n >= 0; n-- {
		copy(w.list[w.positions[n]+n+1:], w.list[w.positions[n]:known])
		w.list[w.positions[n]+n] = w.fresh[n]
		known = w.positions[n]
	}
}

// RangesIn returns the transaction's range deletions that overlap [lower, upper).
func (w *Set) RangesIn(lower, upper []byte) (ranges []*Op) {
	for _, i := range w.ranges {
		if o := &w.ops[i]; int(i) >= w.flush && bytes.Compare(o.Key, upper) < 0 && bytes.Compare(lower, o.Val) < 0 {
			ranges = append(ranges, o)
		}
	}
	return ranges
}

// MayDeleteByRange returns false only if none of the transaction's range deletions covers key. It
// takes constant time.
func (w *Set) MayDeleteByRange(key []byte) bool {
	const maxChecked = 64
	return len(w.ranges) > maxChecked || slices.ContainsFunc(w.ranges, func(i int32) bool {
		return bytes.Compare(w.ops[i].Key, key) <= 0 && bytes.Compare(key, w.ops[i].Val) < 0
	})
}
