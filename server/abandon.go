package server

import "time"

// A client that times out closes its connection, and may then send a newer write on another one.
// Its waiting request must not run afterwards. But a disconnect looks like a half-close, after
// which a client still expects its replies. The cause of the wait therefore decides:
//
//   - A request that is paused or blocked is discarded immediately, as in Redis.
//   - A request at a gate, where Redis would not wait, is discarded after gateGrace.
//   - A request that only waits for its turn (for locks, memory, the disk or indexing) runs, as it
//     would on a busy Redis, unless a newer write to its key has run first; see overtake.go.
//
// The requests that follow a discarded one are discarded too. Earlier ones are answered.

const (
	// gateGrace is longer than a typical wait at a gate, and shorter than typical client timeouts.
	gateGrace = 100 * time.Millisecond
	// maxSuspendedInput limits the input that is read ahead during a suspension. The end of the
	// input cannot arrive while the socket is full.
	maxSuspendedInput = 16 << 20
)

// suspension is a wait during which the next request is discarded if its client hangs up.
type suspension struct {
	wait      <-chan struct{}
	graceEnds time.Time
}

// suspend is like delayUntil, for a wait that may be long. Retries do not extend the grace period.
func (c *conn) suspend(wait <-chan struct{}, grace time.Duration) verdict {
	s := &c.suspension
	if ends := time.Now().Add(grace); s.wait == nil || ends.Before(s.graceEnds) {
		s.graceEnds = ends
	}
	s.wait = wait
	return c.delayUntil(wait)
}

// pause suspends a request while clients are paused.
func (x *executor) pause(c *conn, wait <-chan struct{}) verdict {
	if x.node.Clients.Cutting() != nil { // Redis does not pause for a backup
		return c.suspend(wait, gateGrace)
	}
	return c.suspend(wait, 0)
}

// awaitTask delays a request until its background task has finished.
func (c *conn) awaitTask() verdict {
	switch {
	case c.AwaitsTimed():
		return c.suspend(c.Awaiting(), 0)
	case c.AwaitsDelay():
		return c.suspend(c.Awaiting(), gateGrace)
	}
	return c.delayUntil(c.Awaiting())
}

// suspended reports whether a delayed request is discarded if its client hangs up.
func (c *conn) suspended() bool { return c.Waits() || c.wait != nil && c.wait == c.suspension.wait }

// abandoned reports whether a delayed request must be discarded now.
func (c *conn) abandoned() bool {
	return c.hungUp.Load() && c.suspended() && (c.Waits() || !time.Now().Before(c.suspension.graceEnds))
}

// mayQueueInput reports whether a suspended connection may read further ahead, and reserves the
// memory for its last read. Most of the budget is left to the requests that can run.
func (s *Server) mayQueueInput(c *conn) bool {
	q, b := &c.input, s.node.ClientMemory
	if q.unreserved > 0 && !c.Memory.TryRetain(q.unreserved) {
		return false
	}
	q.unreserved = 0
	return c.everAuthenticated && q.size() < min(maxSuspendedInput, s.conf.ClientQueryBufferLimit()) &&
		b.Used() < b.Pool()/readAheadShare
}

// keepBlockedInput accounts for the input that a blocked connection has queued. Less than
// minAccounted moves to the parser's buffer, because a chunk per waiter would use up the budget.
func (c *conn) keepBlockedInput() {
	if q := &c.input; len(q.chunks) == 1 && c.reader.Buffered()+len(q.chunks[0]) < minAccounted {
		scratch := readAheadBuffers.Get().(*[inputChunk]byte)
		c.reader.Lend(scratch[:]) // Reclaim allocates less than the reader would
		c.refill()
		c.reader.Reclaim()
		readAheadBuffers.Put(scratch)
	}
	c.account()
	c.input.unreserved = 0
	c.publishBuffers()
	c.setAwaitsClient(true)
}

// discardRequest ends the wait of the next request, which will never run. The caller owns c.
func (s *Server) discardRequest(c *conn) {
	if c.Waits() {
		s.node.Waiters.Remove(&c.Client)
	}
	c.Blocked.Store(false)
	c.more = false
}
