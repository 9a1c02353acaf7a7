package plan

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
)

// ErrMemory means that a query exceeds the limit of its Account.
var ErrMemory = errors.New("the query needs more memory than search-memory allows")

// ErrContended is a form of ErrMemory for a query that might fit if no other queries were running.
var ErrContended = fmt.Errorf("%w while other queries and cursors hold theirs", ErrMemory)

// unreservedBytes is the memory that a query may use regardless of other queries, so that a large
// query can't make the small ones fail.
const unreservedBytes = 1 << 20

// Account counts the memory of one query. It is not safe for concurrent use. The zero Account has
// no limit.
type Account struct {
	// Limit bounds this query and, if Shared is set, the total memory of all queries, not counting
	// the first MiB of each.
	Limit  int64
	Shared *atomic.Int64

	bytes int64
}

// Charge adds to the memory in use, or subtracts from it. It counts the bytes even if it fails.
func (a *Account) Charge(bytes int64) error {
	excess := -max(0, a.bytes-unreservedBytes)
	a.bytes += bytes
	excess += max(0, a.bytes-unreservedBytes)
	var all int64
	if excess != 0 && a.Shared != nil {
		all = a.Shared.Add(excess)
	}
	switch {
	case bytes <= 0 || a.Limit <= 0:
		return nil
	case a.bytes > a.Limit:
		return a.Exceeded()
	case all > a.Limit:
		return fmt.Errorf("%w (%d bytes for all)", ErrContended, a.Limit)
	}
	return nil
}

// FairShare returns how many more bytes the query can charge, and still leave as much of the shared
// limit free as it uses. Queries that stay within it never take all memory from later ones.
func (a *Account) FairShare() int64 {
	if a.Limit <= 0 {
		return math.MaxInt64
	}
	left := a.Limit - a.bytes
	if a.Shared != nil {
		free, reserved := a.Limit-a.Shared.Load(), max(0, a.bytes-unreservedBytes)
		left = min(left, max(0, unreservedBytes-a.bytes)+max(0, free-reserved)/2)
	}
	return max(0, left)
}

// Exceeded returns the error for a query that needs more than Limit.
func (a *Account) Exceeded() error {
	return fmt.Errorf("%w (%d bytes); ask for fewer results, fields or terms", ErrMemory, a.Limit)
}

// Refund subtracts from the memory in use.
func (a *Account) Refund(bytes int64) { _ = a.Charge(-bytes) } // fails only for positive amounts

// Release refunds everything.
func (a *Account) Release() { a.Refund(a.bytes) }

// charge accounts for memory that the query holds.
func (m *Matches) charge(bytes int64) { m.fail(m.c.Memory.Charge(bytes)) }

// heldListBytes returns how many bytes of decoded lists a query keeps for its later phases.
func (m *Matches) heldListBytes() int64 {
	if limit := m.c.Memory.Limit; limit > 0 {
		return limit / 8
	}
	return 16 << 20
}

// hold attaches d to l. Every phase of a query handles one segment after another. A query that
// holds too many decoded lists therefore drops those of the previous segment, and decodes them
// again if needed. Its memory then depends on the size of a segment, not on that of the index.
func (m *Matches) hold(p *part, l *list, d *decoded) *decoded {
	if p.document == nil {
		if left := m.current; left != p && left != nil && m.listBytes > m.heldListBytes() {
			for _, l := range left.held {
				m.listBytes -= l.decoded.bytes
				m.c.Memory.Refund(l.decoded.bytes)
				l.decoded = nil
			}
			left.held = nil
		}
		m.current, p.held = p, append(p.held, l)
		m.listBytes += d.bytes
		m.charge(d.bytes)
	}
	l.decoded = d
	return d
}
