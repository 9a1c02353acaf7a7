// Package diskwatch detects a hung disk by timing the operations that modify a file system.
//
// Operations are timed by a clock of their own, which advances by one tick whenever a timer fires,
// however late that is. A pause of the process or the machine therefore counts as one tick at most.
// The timer runs only while operations are pending.
//
// Pebble's vfs.WithDiskHealthChecks does not fit: it panics if a file is written and synced
// concurrently, as the log's segments are, it counts pauses, and it runs a ticker for each file.
package diskwatch

import (
	"slices"
	"sync"
	"time"
)

const (
	tick = 250 * time.Millisecond
	// bytesPerTick is the rate of a slow disk, 4 MiB/s. The progress of a large write or sync is
	// not observable, so the time that it needs at this rate does not count as a stall.
	bytesPerTick = 1 << 20
)

// tracker holds the pending operations.
type tracker struct {
	mu      sync.Mutex
	now     int64   // in ticks
	pending []int64 // for each operation, the tick from which it counts as stalled
	timer   *time.Timer
	armed   bool
}

// begin registers an operation that transfers the given number of bytes. Pass the result to end.
func (t *tracker) begin(bytes int64) (due int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	due = t.now + 1 + bytes/bytesPerTick // the current tick may be almost over
	t.pending = append(t.pending, due)
	if t.timer == nil {
		t.timer = time.AfterFunc(tick, t.advance)
	} else if !t.armed {
		t.timer.Reset(tick)
	}
	t.armed = true
	return due
}

func (t *tracker) end(due int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := len(t.pending) - 1
	t.pending[slices.Index(t.pending, due)] = t.pending[last]
	t.pending = t.pending[:last]
}

func (t *tracker) advance() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.now++
	if t.armed = len(t.pending) > 0; t.armed {
		t.timer.Reset(tick)
	}
}

func (t *tracker) stall() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.pending) == 0 {
		return 0
	}
	return time.Duration(max(0, t.now-slices.Min(t.pending))) * tick
}
