package server

import (
	"sync"
	"time"
)

// A connection stops running requests while too many of its replies are unsent. Its input then
// stays in the socket, which slows down a client that reads slowly. But many libraries send a whole
// pipeline before they read, and would wait for the server while it waits for them. If a client
// accepts no output at all, the server therefore reads ahead: it queues the input without parsing
// it. If the queue cannot grow and the client still does not read, it is disconnected.
//
// Invariant: input reaches the parser in order, because the socket is read directly only while the
// queue is empty. The executor drains the queue, and returns the verdict "ran" only afterwards.

const (
	// readAheadDelay is how long a client must accept no output before the server reads ahead.
	readAheadDelay = 250 * time.Millisecond
	// deadlockTimeout is how long a client may accept no output while its queue cannot grow.
	deadlockTimeout = 15 * time.Second
	// A queue may take 1/readAheadShare of the budget. Its requests need the rest in order to run.
	readAheadShare = 3
	// inputChunk is the unit in which a queue grows and drains.
	inputChunk = 32 << 10
	// readAheadBurst limits the reads in a row, so that an event loop serves its other connections.
	readAheadBurst = 8
)

// readAheadBuffers pools scratch space for reading ahead.
var readAheadBuffers = sync.Pool{New: func() any { return new([inputChunk]byte) }}

// inputQueue holds the input that has been read ahead.
type inputQueue struct {
	chunks [][]byte
	// unreserved is the memory of the last read if the budget has not granted it. Reading precedes
	// reserving, so that a client that sends nothing needs no memory and is never disconnected.
	unreserved int64
	ended      bool // the socket has no further input
	// awaitsReader is set if readAhead leaves input in the queue, and cleared when the queue is
	// empty or a request blocks.
	awaitsReader bool
	// stalled is cleared whenever the connection makes progress. The times apply while it is set.
	stalled           bool
	stalledAt, readAt time.Time
}

func (q *inputQueue) empty() bool { return len(q.chunks) == 0 }

// size returns the memory that the queue holds.
func (q *inputQueue) size() int64 { return int64(len(q.chunks)) * inputChunk }

// Space returns a buffer of at least minSize bytes, which must not exceed inputChunk.
func (q *inputQueue) Space(minSize int) []byte {
	if q.empty() || len(q.chunks[len(q.chunks)-1])+minSize > inputChunk {
		q.chunks = append(q.chunks, make([]byte, 0, inputChunk))
		q.unreserved += inputChunk
	}
	last := q.chunks[len(q.chunks)-1]
	return last[len(last):inputChunk]
}

// Filled records that n bytes were copied to the buffer returned by Space.
func (q *inputQueue) Filled(n int) {
	last := &q.chunks[len(q.chunks)-1]
	*last = (*last)[:len(*last)+n]
}

func (q *inputQueue) add(b []byte) {
	for len(b) > 0 {
		n := copy(q.Space(1), b)
		q.Filled(n)
		b = b[n:]
	}
}

// refill moves the first chunk of the queued input to the parser.
func (c *conn) refill() {
	q := &c.input
	c.reader.Filled(copy(c.reader.Space(len(q.chunks[0])), q.chunks[0]))
	q.chunks[0] = nil
	if q.chunks = q.chunks[1:]; q.empty() {
		q.chunks, q.awaitsReader = nil, false
	}
	q.unreserved, q.stalled = max(q.unreserved-inputChunk, 0), false
}

// readAhead must be called repeatedly while c cannot continue until its client reads. It reports
// whether it should also be called as soon as input arrives. It may kill the connection.
func (s *Server) readAhead(c *conn, now time.Time) (wantsInput bool) {
	q := &c.input
	if !q.stalled {
		q.stalled, q.stalledAt, q.readAt = true, now, now
	}
	if now.Sub(q.stalledAt) < s.readAheadDelay || q.ended || !c.everAuthenticated || c.killed.Load() {
		return false
	}
	defer c.publishBuffers()
	scratch := readAheadBuffers.Get().(*[inputChunk]byte)
	defer readAheadBuffers.Put(scratch)
	limit := min(s.conf.ClientQueryBufferLimit(), s.node.ClientMemory.Limit()/readAheadShare)
	for range readAheadBurst {
		if q.size() > limit || q.unreserved > 0 && !c.Memory.TryRetain(q.unreserved) {
			if now.Sub(q.readAt) >= s.deadlockTimeout {
				s.closeDeadlocked(c, limit)
			}
			return false
		}
		q.unreserved = 0
		var n int
		if n, q.ended = c.driver.pull(c, scratch[:]); n > 0 {
			q.readAt = now
			c.recordRead(s.node.Stats.Shared, n, now)
		}
		if q.awaitsReader = !q.empty(); n == 0 || q.ended {
			break
		}
	}
	return !q.ended
}

func (s *Server) closeDeadlocked(c *conn, limit int64) {
	s.node.Stats.QueryLimit.Add(1)
	s.log.Warn("client is not reading its replies, and its pipeline does not fit in maxmemory-clients or client-query-buffer-limit; closing the connection",
		"client", c.Addr, "bytes", c.input.size(), "limit", limit)
	c.Kill()
}
