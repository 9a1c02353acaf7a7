// Package stats collects a node's statistics: the counters and latency histograms of INFO, the
// latency monitor, the command logs, execution time per slot, and memory usage. Counters that every
// command updates are sharded by event loop.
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
	EvictedClients      atomic.Uint64 // closed because their memory was needed
	ClientOutLimit      atomic.Uint64 // closed for exceeding client-output-buffer-limit
	QueryLimit          atomic.Uint64 // closed for exceeding client-query-buffer-limit
	// Denied counts ACL denials, indexed by acl.Reason.
	Denied [acl.DeniedAuth + 1]atomic.Uint64
	// SlowLogins counts throttled logins; see auth.Logins.
	SlowLogins atomic.Uint64

	// SlotTimes is nil when cluster-enabled is no.
	SlotTimes *SlotTimes

	// Programs can reach these through node.Node.Stats, so they must stay.
	NetInput, NetOutput, Reads, Writes, Hits, Misses Total

	// Shared is the shard of all goroutines that have none of their own.
	Shared   *Shard
	commands int
	shardsMu sync.Mutex
	shards   []*Shard // append-only

	ErrorReplies atomic.Uint64
	errorsMu     sync.Mutex
	errors       map[string]uint64

	Ops, Input, Output rate // see Sample

	PeakMemory    Peak
	StartupMemory uint64
}

// New returns counters for the given number of commands.
func New(commands int) *Counters {
	s := &Counters{commands: commands, StartupMemory: goMemory().Used}
	s.Shared = s.NewShard()
	s.NetInput, s.NetOutput = Total{s, NetInput}, Total{s, NetOutput}
	s.Reads, s.Writes, s.Hits, s.Misses = Total{s, Reads}, Total{s, Writes}, Total{s, Hits}, Total{s, Misses}
	return s
}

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
		&s.Connections, &s.RejectedConnections, &s.EvictedClients, &s.ClientOutLimit, &s.QueryLimit, &s.ErrorReplies,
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
	for _, shard := range s.allShards() {
		shard.reset()
	}
	if s.SlotTimes != nil {
		s.SlotTimes.reset()
	}
}

// Sample updates INFO's instantaneous rates. Package server calls it ten times per second, and less
// often while idle.
func (s *Counters) Sample(now time.Time) {
	s.Ops.sample(now, s.TotalCalls())
	s.Input.sample(now, s.NetInput.Load())
	s.Output.sample(now, s.NetOutput.Load())
	s.notePeak(goMemory().Used)
}
