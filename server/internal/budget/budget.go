// Package budget bounds the memory that all clients of a node use together: requests, replies,
// transactions, the working memory of commands and scripts, and queued pub/sub messages.
//
// Each connection has an Account, which reserves memory before it is allocated. A quarter of the
// budget is a pool that all accounts share. The rest, called the lane, serves large requests and
// belongs to one account at a time. An account that fits into neither waits in a FIFO queue.
//
// Waiting cannot deadlock, even though waiting accounts keep their reservations. The lane's holder
// never waits for memory, so it either finishes or learns that its request can never fit. The lane
// then passes to the head of the queue. A holder that waits for its client can stall the queue, and
// the server disconnects it.
//
// An account can use Small bytes beyond its reservation, so small requests reserve nothing.
package budget

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Small is the number of bytes by which an account may exceed its reservation.
	Small = 64 << 10
	// MinLimit is the smallest limit. It suffices for the usual administrative commands.
	MinLimit = 4 << 20

	poolShare = 4
	// A reservation of more than 1/largeShare of the pool must leave 1/headroomShare of it free, so
	// that large requests do not delay medium ones.
	largeShare    = 16
	headroomShare = 4
)

// Budget is the memory for a node's clients.
type Budget struct {
	limit   atomic.Int64
	shared  atomic.Int64 // bytes in the pool; can exceed its size, see Account.Hold
	waiting atomic.Int64 // length of queue
	lane    atomic.Pointer[Account]

	// Waits counts the times that a request has waited, and Rejected the requests that have failed.
	Waits, Rejected atomic.Uint64

	mu        sync.Mutex // guards the fields below and all changes to reservations
	laneSince time.Time
	queue     []*Account
}

// New returns a budget of limit bytes.
func New(limit int64) *Budget {
	b := new(Budget)
	b.SetLimit(limit)
	return b
}

// SetLimit changes the size of the budget. Existing reservations remain.
func (b *Budget) SetLimit(limit int64) {
	if limit = max(limit, MinLimit); b.limit.Load() != limit {
		b.limit.Store(limit)
		b.admitWaiting()
	}
}

// Limit returns the size of the budget in bytes.
func (b *Budget) Limit() int64 { return b.limit.Load() }

// Pool returns the size of the shared pool.
func (b *Budget) Pool() int64 { return b.Limit() / poolShare }

// Largest returns the maximum reservation of one account.
func (b *Budget) Largest() int64 { return b.Limit() - b.Pool() }

// Used returns the number of reserved bytes.
func (b *Budget) Used() int64 {
	used := b.shared.Load()
	if a := b.lane.Load(); a != nil {
		used += a.Reserved()
	}
	return used
}

// Waiting returns the number of accounts that wait for memory.
func (b *Budget) Waiting() int64 { return b.waiting.Load() }

// Overdrawn reports whether the pool holds more than its size, because of allocations that could
// not be rejected.
func (b *Budget) Overdrawn() bool { return b.shared.Load() > b.Pool() }

// NearlyFull reports whether the pool is too full for large reservations.
func (b *Budget) NearlyFull() bool {
	large := b.Pool()/largeShare + 1
	return !b.fitsPool(large, large)
}

// overdraft returns the usage that an overdrawn pool may reach, even if the lane is also full: 1.5
// times the pool's size. Waiting accounts need this margin for their partially read requests.
func (b *Budget) overdraft() int64 { return b.Pool() + b.Pool()/2 }

// Excess returns the number of bytes that must be freed immediately, by evicting clients.
func (b *Budget) Excess() int64 {
	over := b.shared.Load() - b.overdraft()
	if over <= 0 {
		return 0
	}
	return max(min(over, b.Used()-b.Limit()), 0)
}

// Lane returns the account that holds the lane, or nil, and the time since which other accounts
// have been waiting for it.
func (b *Budget) Lane() (holder *Account, since time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lane.Load(), b.laneSince
}

// Add accounts for memory that belongs to no account, or releases it if bytes is negative.
func (b *Budget) Add(bytes int64) {
	if b.shared.Add(bytes); bytes < 0 && b.Waiting() > 0 {
		b.admitWaiting()
	}
}

// fitsPool reports whether the pool can supply the additional bytes (more) that raise a reservation
// to total.
func (b *Budget) fitsPool(more, total int64) bool {
	size := b.Pool()
	if total > size/largeShare {
		size -= size / headroomShare
	}
	return b.shared.Load()+more <= size
}

// grantLocked raises a's reservation to total if that is possible now.
func (b *Budget) grantLocked(a *Account, total int64) bool {
	have := a.Reserved()
	switch {
	case total <= have:
		return true
	case total > b.Largest():
		return false
	case a.inLane():
	case b.fitsPool(total-have, total):
		b.shared.Add(total - have)
	case b.lane.Load() == nil: // the queue is empty, or a is its head; see admitLocked
		b.shared.Add(-have)
		b.lane.Store(a)
		b.laneSince = time.Now()
	default:
		return false
	}
	a.reserved.Store(total)
	return true
}

// setLocked sets a's reservation, whether or not it fits.
func (b *Budget) setLocked(a *Account, total int64) {
	have := a.reserved.Swap(total)
	switch {
	case !a.inLane():
		b.shared.Add(total - have)
	case total <= Small || b.fitsPool(total, total):
		b.lane.Store(nil)
		b.shared.Add(total)
	}
	b.admitLocked()
}

func (b *Budget) admitWaiting() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.admitLocked()
}

// admitLocked grants the waiting reservations that now fit, in order of arrival. Afterwards the
// lane is taken or the queue is empty. A request that has become too large because the limit was
// lowered is woken so that it fails.
func (b *Budget) admitLocked() {
	if len(b.queue) == 0 {
		return
	}
	b.queue = slices.DeleteFunc(b.queue, func(a *Account) bool {
		if !b.grantLocked(a, a.wanted) && a.wanted <= b.Largest() {
			return false
		}
		a.wakeLocked()
		return true
	})
	b.waiting.Store(int64(len(b.queue)))
}

// cancelLocked removes a from the queue.
func (b *Budget) cancelLocked(a *Account) {
	if a.granted == nil {
		return
	}
	a.wakeLocked()
	b.queue = slices.DeleteFunc(b.queue, func(other *Account) bool { return other == a })
	b.waiting.Store(int64(len(b.queue)))
}
