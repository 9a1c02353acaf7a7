package array

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine"
)

// Range is the range of indexes from First to Last, inclusive. It is in descending order if First
// is greater than Last.
type Range struct{ First, Last uint64 }

// All is the range of all indexes, in ascending order.
var All = Range{0, MaxIndex}

// Descends reports whether the range is in descending order.
func (r Range) Descends() bool { return r.First > r.Last }

// Bounds returns the lowest and the highest index.
func (r Range) Bounds() (lo, hi uint64) { return min(r.First, r.Last), max(r.First, r.Last) }

// Len returns the number of positions.
func (r Range) Len() uint64 {
	lo, hi := r.Bounds()
	return hi - lo + 1
}

// Reversed returns the same indexes in the opposite order.
func (r Range) Reversed() Range { return Range{r.Last, r.First} }

// Covers reports whether r includes all elements, judging by the meta record alone.
func (m *Meta) Covers(r Range) bool {
	lo, hi := r.Bounds()
	return lo == 0 && hi+1 >= m.length
}

// Each calls fn for the elements in r, in the order of r, until fn returns false. The value is
// valid only during the call, and fn must not write.
func (a *Array) Each(r Range, fn func(index uint64, value []byte) bool) error {
	return a.each(r, engine.SubRange{}, fn)
}

// EachIndex is like Each, but does not read the values.
func (a *Array) EachIndex(r Range, fn func(index uint64) bool) error {
	return a.each(r, engine.SubRange{KeysOnly: true}, func(index uint64, _ []byte) bool { return fn(index) })
}

// Step runs the transaction's OnStep function. Only an iteration can do that, so Step iterates over
// the last element. It must not be called during another iteration, and has no effect on a packed
// array.
func (a *Array) Step() error {
	if !a.spread() {
		return nil
	}
	return a.EachIndex(Range{a.length - 1, a.length - 1}, func(uint64) bool { return true })
}

// CountIn returns the number of elements in r.
func (a *Array) CountIn(r Range) (n uint64, err error) {
	if a.Covers(r) {
		return a.count, nil
	}
	err = a.EachIndex(r, func(uint64) bool {
		n++
		return true
	})
	return n, err
}

// each is like Each, with the options of subs.
func (a *Array) each(r Range, subs engine.SubRange, fn func(index uint64, value []byte) bool) error {
	lo, hi := r.Bounds()
	if lo >= a.length {
		return nil
	}
	hi = min(hi, a.length-1)
	if !a.spread() {
		return a.eachPacked(lo, hi, r.Descends(), fn)
	}
	bounds := subRange(lo, hi)
	subs.From, subs.To = bounds.From, bounds.To
	corrupt := false
	err := a.txn.WalkSub(a.key.Slot, a.header.ID, subs, r.Descends(), func(sub, value []byte) bool {
		corrupt = len(sub) != indexLen
		return !corrupt && fn(binary.BigEndian.Uint64(sub), value)
	})
	if corrupt {
		return errCorrupt
	}
	return err
}

func (a *Array) eachPacked(lo, hi uint64, reverse bool, fn func(index uint64, value []byte) bool) error {
	var deferred []entries
	e := entriesOf(a.packed)
	for e.next() && e.index() <= hi {
		switch {
		case e.index() < lo:
		case reverse:
			deferred = append(deferred, e)
		case !fn(e.index(), e.value):
			return nil
		}
	}
	for _, d := range slices.Backward(deferred) {
		if !fn(d.index(), d.value) {
			break
		}
	}
	return e.err()
}

// subRange returns the sub-keys of the indexes from lo to hi.
func subRange(lo, hi uint64) engine.SubRange {
	p := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 2*indexLen), lo), hi+1)
	return engine.SubRange{From: p[:indexLen:indexLen], To: p[indexLen:]}
}

func (a *Array) getByIteration(index uint64) (value []byte, found bool, err error) {
	err = a.Each(Range{index, index}, func(_ uint64, stored []byte) bool {
		value, found = bytes.Clone(stored), true
		return false
	})
	return value, found, err
}
