// Package stats collects a node's statistics: the counters and latency histograms of INFO, the
// latency monitor, the command logs, execution time per slot, and memory usage. Counters that every
// command updates need no lock.
package stats

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/acl"
)

// Counters holds the node's counters for INFO. Package server updates the exported ones.
type Counters struct {
	Connections         atomic.Uint64 // accepted
	RejectedConnections atomic.Uint64 // over maxclients
	NetInput, NetOutput atomic.Uint64 // bytes
	Reads, Writes       atomic.Uint64 // socket reads and writes
	EvictedClients      atomic.Uint64 // closed because their memory was needed
	ClientOutLimit      atomic.Uint64 // closed for exceeding client-output-buffer-limit
	QueryLimit          atomic.Uint64 // closed for exceeding client-query-buffer-limit
	Hits, Misses        atomic.Uint64 // keyspace_hits, keyspace_misses
	// Denied counts ACL denials, indexed by acl.Reason.
	Denied [acl.DeniedAuth + 1]atomic.Uint64
	// SlowLogins counts throttled logins; see auth.Logins.
	SlowLogins atomic.Uint64

	// SlotTimes is nil when cluster-enabled is no.
	SlotTimes *SlotTimes

	calls []Calls // indexed by command number

	ErrorReplies atomic.Uint64
	errorsMu     sync.Mutex
	errors       map[string]uint64

	Ops, Input, Output rate // see Sample

	PeakMemory    Peak
	StartupMemory uint64
}

// New returns counters for the given number of commands.
func New(commands int) *Counters {
	return &Counters{calls: make([]Calls, commands), StartupMemory: goMemory().Used}
}

// Of returns the counters for the command with the given number.
func (s *Counters) Of(command int) *Calls { return &s.calls[command] }

// maxErrorKinds limits the number of distinct error prefixes in INFO errorstats.
const maxErrorKinds = 128

// CountError counts an error reply, without its leading '-', under its code.
func (s *Counters) CountError(text []byte) {
	s.ErrorReplies.Add(1)
	code := text
	if i := bytes.IndexAny(text, " \r\n"); i >= 0 {
		code = text[:i]
	}
	s.errorsMu.Lock()
	defer s.errorsMu.Unlock()
	if _, known := s.errors[string(code)]; !known && len(s.errors) >= maxErrorKinds {
		code = []byte("ERRORSTATS_OVERFLOW")
	}
	if s.errors == nil {
		s.errors = make(map[string]uint64)
	}
	s.errors[string(code)]++
}

// ErrorCounts returns the codes in ascending order with their counts.
func (s *Counters) ErrorCounts() (codes []string, counts map[string]uint64) {
	s.errorsMu.Lock()
	defer s.errorsMu.Unlock()
	counts = maps.Clone(s.errors)
	return slices.Sorted(maps.Keys(counts)), counts
}

// Reset implements CONFIG RESETSTAT. It zeroes INFO's cumulative counters, including the
// per-command ones.
func (s *Counters) Reset() {
	for _, c := range []*atomic.Uint64{
		&s.Connections, &s.RejectedConnections, &s.NetInput, &s.NetOutput, &s.Reads, &s.Writes,
		&s.EvictedClients, &s.ClientOutLimit, &s.QueryLimit, &s.Hits, &s.Misses, &s.ErrorReplies,
	} {
		c.Store(0)
	}
	s.SlowLogins.Store(0)
	for i := range s.Denied {
		s.Denied[i].Store(0)
	}
	s.errorsMu.Lock()
	s.errors = nil
	s.errorsMu.Unlock()
	for i := range s.calls {
		s.calls[i].reset()
	}
	if s.SlotTimes != nil {
		s.SlotTimes.reset()
	}
}

// Calls holds one command's counters for INFO commandstats and latencystats. It is updated without
// locks.
type Calls struct {
	Total, Rejected, Failed, Nanos atomic.Uint64

	Latency atomic.Pointer[Histogram]

	_ [24]byte // pads to a cache line, to avoid false sharing
}

// Record counts a call. tracked is the value of latency-tracking.
func (s *Calls) Record(took time.Duration, failed, tracked bool) {
	s.Total.Add(1)
	s.Nanos.Add(uint64(took))
	if failed {
		s.Failed.Add(1)
	}
	if !tracked {
		return
	}
	h := s.Latency.Load()
	if h == nil {
		h = s.firstHistogram()
	}
	h.add(took)
}

func (s *Calls) firstHistogram() *Histogram {
	h := new(Histogram)
	if !s.Latency.CompareAndSwap(nil, h) {
		if other := s.Latency.Load(); other != nil { // nil after a concurrent reset
			return other
		}
	}
	return h
}

func (s *Calls) reset() {
	s.Total.Store(0)
	s.Rejected.Store(0)
	s.Failed.Store(0)
	s.Nanos.Store(0)
	s.Latency.Store(nil) // only commands that have run since then are reported
}

// Sample updates INFO's instantaneous rates. Package server calls it ten times per second, and less
// often while idle.
func (s *Counters) Sample(now time.Time) {
	s.Ops.sample(now, s.TotalCalls())
	s.Input.sample(now, s.NetInput.Load())
	s.Output.sample(now, s.NetOutput.Load())
	s.notePeak(goMemory().Used)
}

// TotalCalls returns the number of commands run. It sums the per-command counters, so that the hot
// path needs no shared counter.
func (s *Counters) TotalCalls() (sum uint64) {
	for i := range s.calls {
		sum += s.calls[i].Total.Load()
	}
	return sum
}
