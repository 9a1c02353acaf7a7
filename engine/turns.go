package engine

import (
	"runtime"
	"sync/atomic"
	"time"
)

// Go's scheduler lets a goroutine keep its processor for 10 ms and more, and knows no priorities.
// With the drainer, a flush and a compaction at work on two cores, a goroutine that serves clients
// would wait that long each time it has had its own turn. So work in the background takes short
// turns, unless the store is so far behind that writers would soon have to wait for it.

const (
	// shortTurn is about as long as a burst of commands takes.
	shortTurn = 500 * time.Microsecond
	// longTurn ends a little before the scheduler would end it, mostly while the drainer holds a
	// shard of the record table, for which commands would wait until the drainer's next turn.
	longTurn = 8 * time.Millisecond
)

// turn is that of one piece of work in the background. Its zero value is ready, and never ends.
type turn struct {
	behind *atomic.Bool // see admission
	since  time.Time
}

// step is called between two steps of the work, without a lock that ordinary commands need.
func (t *turn) step() {
	if t.behind == nil {
		return
	}
	most := shortTurn
	if t.behind.Load() {
		most = longTurn
	}
	if time.Since(t.since) >= most {
		runtime.Gosched()
		t.since = time.Now()
	}
}
