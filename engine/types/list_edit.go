package types

import (
	"bytes"
	"cmp"
	"math"
	"slices"
)

// Find calls fn with the index of each element that equals e, starting from the head or, if reverse
// is true, from the tail. It stops when fn returns false or after comparing limit elements.
func (l *List) Find(e []byte, reverse bool, limit int64, fn func(i int64) bool) error {
	n := min(limit, l.Len())
	first, i, step := int64(0), int64(0), int64(1)
	if reverse {
		first, i, step = l.Len()-n, l.Len()-1, -1
	}
	return l.each(first, n, reverse, func(_ uint64, v []byte) bool {
		if bytes.Equal(v, e) && !fn(i) {
			return false
		}
		i += step
		return true
	})
}

// Insert inserts e before or after the first element that equals pivot, and reports whether it
// found one.
func (l *List) Insert(pivot []byte, after bool, e []byte) (bool, error) {
	if !l.spread() {
		i := slices.IndexFunc(l.packed, func(v []byte) bool { return bytes.Equal(v, pivot) })
		if i < 0 {
			return false, nil
		}
		if err := l.grow(e); err != nil {
			return false, err
		}
		if !l.spread() {
			if after {
				i++
			}
			l.packed = slices.Insert(l.packed, i, e)
			return true, l.save()
		}
	}
	before, next, found, err := l.gap(pivot, after)
	if err != nil || !found {
		return false, err
	}
	if err := l.grow(e); err != nil {
		return false, err
	}
	switch {
	case before == 0:
		err = l.push(Left, e)
	case next == 0:
		err = l.push(Right, e)
	case next-before < 2:
		err = l.insertWithRespacing(before, next, e)
	default:
		at := before + (next-before)/2
		l.inserted(at)
		err = l.put(at, e)
	}
	if err != nil {
		return false, err
	}
	return true, l.save()
}

// gap returns the positions of the elements on either side of the insertion point, or 0 where there
// is none.
func (l *List) gap(pivot []byte, after bool) (before, next uint64, found bool, err error) {
	err = l.walk(l.head, l.tail, false, func(at uint64, v []byte) bool {
		if found { // after is true
			next = at
			return false
		}
		if found = bytes.Equal(v, pivot); !found {
			before = at
			return true
		}
		if after {
			before = at
		} else {
			next = at
		}
		return after
	})
	return before, next, found, err
}

// listElement is an element and its position.
type listElement struct {
	at uint64
	e  []byte
}

// insertWithRespacing inserts e between two elements at adjacent positions by respacing as many
// neighbours as necessary. The required spacing grows with the number of elements moved, so that
// later insertions find free positions.
func (l *List) insertWithRespacing(before, next uint64, e []byte) error {
	minGap := uint64(8)
	for n := 8; ; n *= 2 {
		left, err := l.neighbours(before, n+1, true)
		if err != nil {
			return err
		}
		right, err := l.neighbours(next, n+1, false)
		if err != nil {
			return err
		}
		switch {
		case len(left) <= n:
			return l.repush(Left, e, left)
		case len(right) <= n:
			return l.repush(Right, e, right)
		}
		from, last := left[n].at, right[n].at
		left, right = left[:n], right[:n]
		slices.Reverse(left)
		neighborhood := slices.Concat(left, []listElement{{e: e}}, right)
		if gap := (last - from) / uint64(len(neighborhood)+1); gap >= minGap {
			return l.respace(neighborhood, from, gap)
		}
		minGap += minGap / 4
	}
}

// neighbours returns up to n elements, starting at position at and moving left or right.
func (l *List) neighbours(at uint64, n int, left bool) (found []listElement, err error) {
	from, last := at, l.tail
	if left {
		from, last = l.head, at
	}
	err = l.walk(from, last, left, func(at uint64, v []byte) bool {
		found = append(found, listElement{at, bytes.Clone(v)})
		return len(found) < n
	})
	return found, err
}

// repush removes elements from an end, pushes e, and then pushes the elements back.
func (l *List) repush(end End, e []byte, elements []listElement) error {
	var s listSpan
	for _, m := range elements {
		s.add(m.at, m.e)
	}
	if err := l.removeEndSpan(end, &s); err != nil {
		return err
	}
	if err := l.push(end, e); err != nil {
		return err
	}
	for _, m := range elements {
		if err := l.push(end, m.e); err != nil {
			return err
		}
	}
	return nil
}

// respace places elements, one of which is new, gap positions apart after position from.
func (l *List) respace(elements []listElement, from, gap uint64) error {
	for _, m := range elements {
		if m.at == 0 {
			continue
		}
		l.removed(m.at)
		l.subtractElement(m.e, 1)
		if err := l.deletePositions([]uint64{m.at}); err != nil {
			return err
		}
	}
	for i, m := range elements {
		at := from + uint64(i+1)*gap
		l.inserted(at)
		if err := l.put(at, m.e); err != nil {
			return err
		}
	}
	return nil
}

// subtractElement subtracts n occurrences of the element e from the list's totals.
func (l *List) subtractElement(e []byte, n int64) {
	l.rec.Count -= uint64(n)
	l.rec.Bytes -= uint64(n) * elementBytes(e)
	l.listpack -= uint64(n) * listpackSize(e)
}

// Remove removes elements that equal e: the first n if n > 0, the last -n if n < 0, or all if n is
// 0. It returns the number removed.
func (l *List) Remove(n int64, e []byte) (removed int64, err error) {
	reverse, limit := n < 0, n
	switch {
	case n == 0 || n == math.MinInt64:
		limit = math.MaxInt64
	case n < 0:
		limit = -n
	}
	if !l.spread() {
		removed = l.removePacked(reverse, limit, e)
	} else if removed, err = l.removeSpread(reverse, limit, e); err != nil {
		return 0, err
	}
	if removed == 0 {
		return 0, nil
	}
	return removed, l.saveShrunk()
}

func (l *List) removePacked(reverse bool, limit int64, e []byte) (removed int64) {
	if reverse {
		slices.Reverse(l.packed)
		defer func() { slices.Reverse(l.packed) }()
	}
	l.packed = slices.DeleteFunc(l.packed, func(v []byte) bool {
		if removed < limit && bytes.Equal(v, e) {
			removed++
			return true
		}
		return false
	})
	return removed
}

// listRun is a run of consecutive removed elements.
type listRun struct {
	n           int64
	at          []uint64 // positions of the elements, if there are fewer than rangeDelete
	first, last uint64   // in scan order
}

// add extends the run, and returns the change in the number of deletions that it needs.
func (r *listRun) add(at uint64) (deletes int64) {
	if r.n == 0 {
		r.first = at
	}
	r.last = at
	switch r.n++; {
	case r.n < rangeDelete:
		r.at, deletes = append(r.at, at), 1
	case r.n == rangeDelete:
		r.at, deletes = nil, 1-int64(len(r.at))
	}
	return deletes
}

func (l *List) removeSpread(reverse bool, limit int64, e []byte) (removed int64, err error) {
	var runs []listRun
	var first, kept uint64 // first and most recently seen surviving elements
	open, many := false, false
	deletes := int64(0)
	rewrite := func() bool {
		d := deletesOf(deletes+int64(len(l.index.changes)), positionLen)
		return shouldRewrite(l.txn, l.key.Slot, &l.rec, removed, d)
	}
	err = l.walk(l.head, l.tail, reverse, func(at uint64, v []byte) bool {
		if removed == limit || !bytes.Equal(v, e) {
			if first == 0 {
				first = at
			}
			kept, open = at, false
			return removed < limit
		}
		if !open {
			runs, open = append(runs, listRun{}), true
		}
		deletes += runs[len(runs)-1].add(at)
		l.removed(at)
		if removed++; removed%BulkThreshold == 0 {
			many = rewrite()
		}
		if len(runs)%BulkThreshold == 0 && runs[len(runs)-1].n == 1 {
			_ = l.txn.Charge(BulkThreshold * ElementOverhead) // Err reports a failure
		}
		return !many && l.txn.Err() == nil
	})
	switch err = cmp.Or(err, l.txn.Err()); {
	case err != nil || removed == 0:
		return 0, err
	case many || rewrite():
		return l.rewriteWithout(reverse, limit, e)
	case removed == l.Len():
		l.rec.Count = 0
		return removed, nil
	}
	for i := range runs {
		if err := l.deleteRun(&runs[i]); err != nil {
			return 0, err
		}
	}
	l.subtractElement(e, removed)
	near, far := Left, Right
	if reverse {
		near, far = far, near
	}
	if err := l.shrinkEnd(near, first); err != nil {
		return 0, err
	}
	if runs[len(runs)-1].last == l.end(far) {
		err = l.shrinkEnd(far, kept)
	}
	return removed, err
}

// rewriteWithout rewrites the list under a new ID, omitting up to limit elements that equal e. The
// old ID is reclaimed in the background.
func (l *List) rewriteWithout(reverse bool, limit int64, e []byte) (removed int64, err error) {
	id, err := l.txn.NewID(l.key.Slot)
	if err != nil {
		return 0, err
	}
	old, end := *l, Right
	if reverse {
		end = Left
	}
	l.listState, l.index = listState{quicklist: old.quicklist}, listIndex{}
	l.rec.ID, l.rec.Count, l.rec.Bytes = id, 0, 0
	err = l.inBulk(func() (failed error) {
		err := old.walk(old.head, old.tail, reverse, func(_ uint64, v []byte) bool {
			if removed < limit && bytes.Equal(v, e) {
				removed++
				return true
			}
			failed = l.push(end, v)
			return failed == nil
		})
		return cmp.Or(failed, err)
	})
	return removed, err
}

func (l *List) deleteRun(r *listRun) error {
	if r.n < rangeDelete {
		return l.deletePositions(r.at)
	}
	return l.deleteRange(min(r.first, r.last), max(r.first, r.last))
}

// end returns the position of the head or the tail.
func (l *List) end(end End) uint64 {
	if end == Left {
		return l.head
	}
	return l.tail
}

// shrinkEnd moves an end of the list to position to. All elements beyond it must have been removed.
func (l *List) shrinkEnd(end End, to uint64) error {
	from := l.end(end)
	if from == to {
		return nil
	}
	if err := l.moveEnd(end, to, 0); err != nil {
		return err
	}
	if end == Left {
		l.head = to
		l.irregularities -= uint64(gridPoints(from, to-1))
	} else {
		l.tail = to
		l.irregularities -= uint64(gridPoints(to+1, from))
	}
	return nil
}
