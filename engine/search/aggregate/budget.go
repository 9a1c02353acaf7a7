package aggregate

import "sync/atomic"

const (
	// maxUnreservedBytes is the memory that one execution may use without a Budget, so that
	// concurrent aggregations cannot force a small one to spill.
	maxUnreservedBytes = 1 << 20
	// reserveBytes is the unit in which steps reserve memory.
	reserveBytes = 64 << 10
)

// Budget bounds the memory of many aggregations together. It is safe for concurrent use.
type Budget struct {
	Limit int64
	used  atomic.Int64
}

// Reserve tries to reserve bytes from the budget, and reports whether it succeeded.
func (b *Budget) Reserve(bytes int) bool {
	if b.used.Add(int64(bytes)) <= b.Limit {
		return true
	}
	b.Release(bytes)
	return false
}

// Release returns reserved bytes to the budget.
func (b *Budget) Release(bytes int) { b.used.Add(-int64(bytes)) }

// Used returns the reserved bytes.
func (b *Budget) Used() int64 { return b.used.Load() }

// allowance tracks the memory of one sort or grouping.
type allowance struct {
	maxBytes   int // of this step
	unreserved int // needs no reservation
	budget     *Budget
	reserved   int
}

// fits reports whether the step may hold this many bytes, and reserves them.
func (a *allowance) fits(bytes int) bool {
	missing := bytes - a.unreserved - a.reserved
	if bytes > a.maxBytes || missing <= 0 {
		return bytes <= a.maxBytes
	}
	if missing = max(missing, reserveBytes); !a.budget.Reserve(missing) {
		return false
	}
	a.reserved += missing
	return true
}

// mayRetain reports whether the step's result may stay in memory. A cursor can hold it for minutes,
// so results leave half of the budget to the steps that are still running.
func (a *allowance) mayRetain() bool { return a.reserved == 0 || a.budget.Used() <= a.budget.Limit/2 }

func (a *allowance) release() {
	a.budget.Release(a.reserved)
	a.reserved = 0
}
