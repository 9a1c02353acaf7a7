package array

import (
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
)

// NeedsResize reports whether Ring would rearrange the elements for a ring of the given size:
// either the array is longer than size, or it is shorter and has already wrapped around.
func (m *Meta) NeedsResize(size uint64) bool {
	return size < m.length || size > m.length && 0 < m.next && m.next < m.length
}

// Ring stores one or more values at the cursor, which wraps around at size, and returns the last
// index written. size must be positive. Ring first resizes the array if NeedsResize is true.
func (a *Array) Ring(size uint64, values [][]byte) (last uint64, err error) {
	if a.NeedsResize(size) {
		if err := a.resize(size); err != nil {
			return 0, err
		}
	}
	for len(values) > 0 {
		a.next %= size
		n := min(uint64(len(values)), size-a.next)
		if last, err = a.Insert(values[:n]); err != nil {
			return 0, err
		}
		values = values[n:]
	}
	return last, nil
}

// Newest returns the n positions before the cursor, or before the end if the cursor is 0, from the
// newest to the oldest. They wrap around from index 0 to the end. n must not exceed Len.
func (m *Meta) Newest(n uint64) []Range { return m.before(cmp.Or(m.next, m.length), n) }

// before returns the n positions before end as up to two descending ranges.
func (m *Meta) before(end, n uint64) []Range {
	switch {
	case n == 0:
		return nil
	case n <= end:
		return []Range{{end - 1, end - n}}
	}
	return []Range{{end - 1, 0}, {m.length - 1, m.length - (n - end)}}
}

// Reverse reverses the order of all positions in a list of ranges.
func Reverse(ranges []Range) {
	slices.Reverse(ranges)
	for i, r := range ranges {
		ranges[i] = r.Reversed()
	}
}

// resize keeps up to size of the newest elements, stopping at the first gap. It moves them to
// consecutive indexes starting at 0, oldest first.
func (a *Array) resize(size uint64) error {
	end := (cmp.Or(a.next, a.length)-1)%a.length + 1
	kept, err := a.runLength(a.before(end, min(size, a.length)))
	if err != nil {
		return err
	}
	run := a.before(end, kept)
	Reverse(run)
	old := *a
	if err := a.clear(); err != nil {
		return err
	}
	a.next, a.count, a.length = kept, kept, kept
	if old.spread() && kept > 0 {
		return a.copySpread(&old, run)
	}
	for i := 0; i < len(run) && err == nil; i++ {
		err = old.Each(run[i], func(_ uint64, value []byte) bool {
			a.packed = appendEntry(a.packed, 0, value)
			return true
		})
	}
	return err
}

// runLength returns the number of elements before the first gap in descending ranges.
func (a *Array) runLength(ranges []Range) (total uint64, err error) {
	for _, r := range ranges {
		n := r.Len()
		if a.count < a.length {
			n = 0
			err = a.EachIndex(r, func(index uint64) bool {
				if index != r.First-n {
					return false
				}
				n++
				return true
			})
		}
		if total += n; err != nil || n < r.Len() {
			break
		}
	}
	return total, err
}

// copySpread copies the elements of old that are in ranges to a new ID, at consecutive indexes
// starting at 0. The copies are committed in parts, so they need not fit in memory.
func (a *Array) copySpread(old *Array, ranges []Range) error {
	if err := a.spreadOut(); err != nil {
		return err
	}
	bulk, err := a.txn.Bulk(a.key.Slot, a.header.ID)
	if err != nil {
		return err
	}
	defer bulk.Close()
	next := uint64(0)
	for _, r := range ranges {
		scan := old.Each(r, func(_ uint64, value []byte) bool {
			sub := a.subKey(next)
			next++
			a.header.Bytes += keys.SubBytes(sub, value)
			err = bulk.Put(sub, value)
			return err == nil
		})
		if err := cmp.Or(err, scan); err != nil {
			return err
		}
	}
	return bulk.End()
}
