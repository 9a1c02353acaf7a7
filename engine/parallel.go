package engine

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// partSlots is the length of the slot ranges that are assigned to workers in turn. They are short,
// because a cluster node may own only a few hundred adjacent slots.
const partSlots = 16

// slotPart is one of several disjoint sets of slots. The zero value has all slots.
type slotPart struct {
	index uint16
	mask  uint16 // the number of parts, which is a power of two, minus one
}

func (p slotPart) has(slot uint16) bool { return slot/partSlots&p.mask == p.index }

// floorPowerOfTwo returns the largest power of two up to n, and at least 1.
func floorPowerOfTwo(n int) (p int) {
	for p = 1; 2*p <= n; {
		p *= 2
	}
	return p
}

// inParallel calls fn for each number below n, and returns the error of the lowest that fails. The
// caller takes the calls that no other goroutine has started, so it never waits for a free core.
func inParallel(n int, fn func(i int) error) error {
	if n == 1 {
		return fn(0)
	}
	var started atomic.Int32
	var done sync.WaitGroup
	errs := make([]error, n)
	work := func() {
		for i := int(started.Add(1)) - 1; i < n; i = int(started.Add(1)) - 1 {
			errs[i] = fn(i)
			done.Done()
		}
	}
	done.Add(n)
	for range n - 1 {
		go work()
	}
	work()
	done.Wait()
	return cmp.Or(errs...)
}
