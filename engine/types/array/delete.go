package array

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A transaction holds its individual deletions in memory, whereas a range deletion needs no memory
// but slows down later lookups. A handle therefore deletes up to maxPointDeletes elements
// individually, if they fit in memory. After that, it uses a range deletion for every range of more
// than minRangeDelete elements.
const (
	maxPointDeletes = 8192
	minRangeDelete  = 16
)

// Delete removes the element at an index, and reports whether there was one.
func (a *Array) Delete(index uint64) (bool, error) {
	if !a.spread() {
		removed, err := a.splice(index, index, nil, false)
		return removed > 0, err
	}
	old, found, err := a.getBlank(index)
	if !found {
		return false, err
	}
	sub := a.subKey(index)
	size := keys.SubBytes(sub, old)
	if err := a.txn.DeleteSub(a.key.Slot, a.header.ID, sub); err != nil {
		return false, err
	}
	return true, a.removed(1, size, index, index)
}

// DeleteRange removes the elements in r, and returns their number. It needs bounded memory.
func (a *Array) DeleteRange(r Range) (n uint64, err error) {
	lo, hi := r.Bounds()
	switch {
	case !a.spread():
		return a.splice(lo, hi, nil, false)
	case a.Covers(r):
		n = a.count
		return n, a.clear()
	}
	var indexes []uint64
	var size, last uint64
	limit := max(maxPointDeletes-a.deletes, minRangeDelete)
	err = a.each(Range{lo, hi}, engine.SubRange{Substitute: engine.Blank}, func(index uint64, value []byte) bool {
		if len(indexes) < limit {
			indexes = append(indexes, index)
		}
		n, size, last = n+1, size+keys.SubBytes(a.sub[:], value), index
		return true
	})
	switch {
	case err != nil || n == 0:
		return 0, err
	case n == a.count: // a.removed releases all sub-keys by dropping their ID
	case n > uint64(limit) || !a.txn.DeletesFit(engine.Deletes{Count: len(indexes), Bytes: len(indexes) * len(a.sub)}):
		a.markStale(indexes[0], last)
		err = a.txn.DeleteSubRange(a.key.Slot, a.header.ID, subRange(indexes[0], last))
	default:
		a.deletes += len(indexes)
		for i := 0; i < len(indexes) && err == nil; i++ {
			err = a.txn.DeleteSub(a.key.Slot, a.header.ID, a.subKey(indexes[i]))
		}
	}
	if err != nil {
		return 0, err
	}
	return n, a.removed(n, size, indexes[0], last)
}

// removed accounts for the deletion of all n sub-keys from lo to hi, which took size bytes.
func (a *Array) removed(n, size, lo, hi uint64) error {
	if n == a.count {
		return a.clear()
	}
	a.count -= n
	a.markDirty()
	a.header.Bytes -= size
	switch {
	case hi+1 < a.length:
		return nil
	case a.count == lo: // every lower position is filled
		a.length = lo
		return nil
	}
	return a.EachIndex(Range{lo, 0}, func(index uint64) bool {
		a.length = index + 1
		return false
	})
}
