package resident

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Rows share slabs of up to slabBytes, which avoids the waste of the allocator's size classes.
	slabBytes = 1 << 20
	// A pool that holds rows renews its loan every renewInterval. It drops the rows of a table that
	// has not been read for idleRenewals intervals.
	renewInterval = 5 * time.Second
	idleRenewals  = 120
	// A pool borrows 1/loanStep more than it needs, so that it rarely has to extend its loan.
	loanStep = 16
)

// Pool holds immutable rows of bytes in memory that it borrows from a lender (see NewPool). The
// amount borrowed is its loan. It is safe for concurrent use.
//
// When the pool is full, it rejects new rows instead of evicting old ones. Frequently read rows
// tend to arrive first.
type Pool struct {
	borrow func(bytes int64) (granted int64)
	full   atomic.Bool // a loan request was denied since the last renewal
	misses atomic.Uint64

	mu          sync.Mutex // also guards the tables and slabs
	slabs       []*slab    // oldest first
	bytes, loan int64
	timer       *time.Timer // nil unless there is a loan to renew or a denied request to retry
	closed      bool
}

// Table is a set of numbered rows in a Pool. The zero value is empty. The pool refers to a Table
// while the Table has rows, so the Table's owner must call Pool.Remove.
type Table struct {
	rows atomic.Pointer[[]atomic.Pointer[[]byte]] // replaced when it grows
	idle atomic.Int32                             // renewals since the last read

	current *slab // receives new rows
	bytes   int
	removed bool
}

type slab struct {
	table   *Table
	data    []byte // its length is the part in use
	rows    []int
	dropped bool
}

// NewPool returns a Pool that calls borrow to set the total size of its loan. It holds no more
// bytes than the last call granted.
func NewPool(borrow func(bytes int64) (granted int64)) *Pool { return &Pool{borrow: borrow} }

// Get returns a row, or nil. The row stays valid, and must not be modified.
func (t *Table) Get(row int) []byte {
	if t.idle.Load() != 0 {
		t.idle.Store(0)
	}
	if rows := t.rows.Load(); rows != nil && row < len(*rows) {
		if data := (*rows)[row].Load(); data != nil {
			return *data
		}
	}
	return nil
}

func (t *Table) set(row int, data *[]byte) {
	var rows []atomic.Pointer[[]byte]
	if old := t.rows.Load(); old != nil {
		rows = *old
	}
	if row >= len(rows) {
		grown := make([]atomic.Pointer[[]byte], 2*row+1)
		for i := range rows {
			grown[i].Store(rows[i].Load())
		}
		rows = grown
		t.rows.Store(&grown)
	}
	rows[row].Store(data)
}

// Load adds a row of the given size, whose contents fill writes, and returns it. If the row does
// not fit, Load returns nil without calling fill.
func (p *Pool) Load(t *Table, row, size int, fill func(data []byte) error) ([]byte, error) {
	p.misses.Add(1)
	if p.full.Load() {
		return nil, nil
	}
	s, data := p.allocate(t, size)
	if s == nil {
		return nil, nil
	}
	if err := fill(data); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !s.dropped {
		s.rows = append(s.rows, row)
		t.set(row, &data)
	}
	return data, nil
}

func (p *Pool) allocate(t *Table, size int) (*slab, []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || t.removed {
		return nil, nil
	}
	s := t.current
	if s == nil || cap(s.data)-len(s.data) < size {
		capacity := max(size, min(t.bytes, slabBytes))
		if !p.reserve(int64(capacity)) {
			return nil, nil
		}
		s = &slab{table: t, data: make([]byte, 0, capacity)}
		p.slabs, t.current, t.bytes = append(p.slabs, s), s, t.bytes+capacity
	}
	start := len(s.data)
	s.data = s.data[:start+size]
	return s, s.data[start : start+size : start+size]
}

// reserve accounts for a new slab, and extends the loan if necessary.
func (p *Pool) reserve(bytes int64) bool {
	if need := p.bytes + bytes; need > p.loan {
		if p.setLoan(need + need/loanStep); p.bytes+bytes > p.loan {
			p.full.Store(true)
			return false
		}
	}
	p.bytes += bytes
	return true
}

// setLoan asks for a loan, and drops the newest slabs if it gets less than the pool holds.
func (p *Pool) setLoan(bytes int64) {
	for p.loan = p.borrow(bytes); p.bytes > p.loan; {
		last := len(p.slabs) - 1
		p.drop(p.slabs[last])
		p.slabs = slices.Delete(p.slabs, last, last+1)
	}
	if bytes > 0 && p.timer == nil {
		p.timer = time.AfterFunc(renewInterval, p.renew)
	}
}

// renew drops idle tables, returns unused memory, and lets the lender reduce the loan.
func (p *Pool) renew() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.timer = nil; p.closed {
		return
	}
	idle := map[*Table]bool{}
	for _, s := range p.slabs {
		if _, seen := idle[s.table]; !seen {
			idle[s.table] = s.table.idle.Add(1) > idleRenewals
		}
	}
	p.dropTables(func(t *Table) bool { return idle[t] })
	p.setLoan(min(p.loan, p.bytes+p.bytes/loanStep))
	p.full.Store(false)
}

func (p *Pool) dropTables(selected func(*Table) bool) {
	p.slabs = slices.DeleteFunc(p.slabs, func(s *slab) bool {
		if selected(s.table) {
			p.drop(s)
		}
		return s.dropped
	})
}

func (p *Pool) drop(s *slab) {
	t := s.table
	for _, row := range s.rows {
		t.set(row, nil)
	}
	if t.current == s {
		t.current = nil
	}
	s.dropped, t.bytes, p.bytes = true, t.bytes-cap(s.data), p.bytes-int64(cap(s.data))
}

// Remove empties a table permanently.
func (p *Pool) Remove(t *Table) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.removed = true; t.bytes > 0 {
		p.dropTables(func(other *Table) bool { return other == t })
		p.full.Store(false)
	}
}

// Close empties the pool permanently, and returns the loan.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed = true; p.timer != nil {
		p.timer.Stop()
	}
	if p.loan > 0 {
		p.setLoan(0)
	}
}

// Stats returns the current statistics. The limit is the loan, and a miss is a call of Load.
func (p *Pool) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Stats{p.bytes, p.loan, p.misses.Load()}
}
