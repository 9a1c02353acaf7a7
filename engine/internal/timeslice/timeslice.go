// Package timeslice makes background work yield to the goroutines that serve clients.
//
// Go's scheduler has no priorities, and lets a goroutine run for 10 ms or more. With the drainer, a
// flush and a compaction running on two cores, a goroutine that serves clients would wait that long
// whenever it is descheduled. Background work therefore yields frequently, unless the store is
// lagging so much that writes would soon stall.
package timeslice

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// Short is the normal time slice. It is about the duration of a burst of commands.
	Short = 500 * time.Microsecond
	// long ends shortly before the scheduler would preempt the goroutine. Preemption usually occurs
	// while the drainer holds a shard of the record cache, which would block commands until the
	// drainer runs again.
	long = 8 * time.Millisecond
)

// Timer makes one background task yield periodically. The zero value never yields.
type Timer struct {
	lagging *atomic.Bool
	since   time.Time
}

// New returns a Timer whose time slices are long while lagging is set. If lagging is nil, it never
// yields.
func New(lagging *atomic.Bool) Timer { return Timer{lagging: lagging} }

var neverLagging atomic.Bool

// Start returns a Timer whose time slices are always short, and starts the first one.
func Start() Timer { return Timer{lagging: &neverLagging, since: time.Now()} }

// Step yields if the time slice is used up. Call it between units of work, while holding no lock
// that ordinary commands need.
func (t *Timer) Step() {
	if t.lagging == nil {
		return
	}
	limit := Short
	if t.lagging.Load() {
		limit = long
	}
	if time.Since(t.since) >= limit {
		runtime.Gosched()
		t.since = time.Now()
	}
}
