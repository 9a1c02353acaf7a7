package stats

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/cpu"
)

// Counter identifies a counter of a Shard.
type Counter int

// The counters of a Shard.
const (
	NetInput   Counter = iota // bytes
	NetOutput                 // bytes
	Reads                     // socket reads
	Writes                    // socket writes
	Hits                      // keyspace_hits
	Misses                    // keyspace_misses
	Handovers                 // connections that an event loop passed to a worker
	Collisions                // attempts of an event loop to lock a slot that was locked
	Moves                     // connections that moved to another event loop
	numCounters
)

// A Shard holds the counters that ordinary requests update. Each event loop has its own, so that
// loops do not write to the same cache lines. Nothing is buffered: the sum over all shards includes
// every request that has been answered.
type Shard struct {
	_        cpu.CacheLinePad
	counters [numCounters]atomic.Uint64
	calls    []Calls // indexed by command number
	_        cpu.CacheLinePad
}

// Add adds n to a counter.
func (s *Shard) Add(c Counter, n uint64) { s.counters[c].Add(n) }

// Of returns the counters for the command with the given number.
func (s *Shard) Of(command int) *Calls { return &s.calls[command] }

func (s *Shard) reset() {
	for i := range s.counters {
		s.counters[i].Store(0)
	}
	for i := range s.calls {
		s.calls[i].reset()
	}
}

// NewShard adds a shard, which lives as long as s.
func (s *Counters) NewShard() *Shard {
	shard := &Shard{calls: make([]Calls, s.commands)}
	s.shardsMu.Lock()
	defer s.shardsMu.Unlock()
	s.shards = append(s.shards, shard)
	return shard
}

func (s *Counters) allShards() []*Shard {
	s.shardsMu.Lock()
	defer s.shardsMu.Unlock()
	return s.shards
}

// Sum returns a counter's sum over all shards.
func (s *Counters) Sum(c Counter) (sum uint64) {
	for _, shard := range s.allShards() {
		sum += shard.counters[c].Load()
	}
	return sum
}

// Total is one counter of all shards.
type Total struct {
	s *Counters
	c Counter
}

// Load returns the sum.
func (t Total) Load() uint64 { return t.s.Sum(t.c) }

// Add adds n, and returns the new sum.
func (t Total) Add(n uint64) uint64 {
	t.s.Shared.Add(t.c, n)
	return t.Load()
}

// SumCalls returns a snapshot of a command's counters, summed over all shards.
func (s *Counters) SumCalls(command int) *Calls {
	sum := new(Calls)
	for _, shard := range s.allShards() {
		c := shard.Of(command)
		sum.Total.Add(c.Total.Load())
		sum.Rejected.Add(c.Rejected.Load())
		sum.Failed.Add(c.Failed.Load())
		sum.Nanos.Add(c.Nanos.Load())
		if h := c.Latency.Load(); h != nil {
			loadOrCreate(&sum.Latency).merge(h)
		}
	}
	return sum
}

// TotalCalls returns the number of commands run.
func (s *Counters) TotalCalls() (sum uint64) {
	for _, shard := range s.allShards() {
		for i := range shard.calls {
			sum += shard.calls[i].Total.Load()
		}
	}
	return sum
}

// Calls holds one command's counters for INFO commandstats and latencystats. It is updated without
// locks.
type Calls struct {
	Total, Rejected, Failed, Nanos atomic.Uint64

	Latency atomic.Pointer[Histogram]
}

// Record counts a call. tracked is the value of latency-tracking.
func (s *Calls) Record(took time.Duration, failed, tracked bool) {
	s.Total.Add(1)
	s.Nanos.Add(uint64(took))
	if failed {
		s.Failed.Add(1)
	}
	if tracked {
		loadOrCreate(&s.Latency).add(took)
	}
}

func (s *Calls) reset() {
	s.Total.Store(0)
	s.Rejected.Store(0)
	s.Failed.Store(0)
	s.Nanos.Store(0)
	s.Latency.Store(nil) // only commands that have run since then are reported
}

// loadOrCreate returns the value of p, which it allocates if p is nil.
func loadOrCreate[T any](p *atomic.Pointer[T]) *T {
	for {
		if v := p.Load(); v != nil {
			return v
		}
		p.CompareAndSwap(nil, new(T))
	}
}
