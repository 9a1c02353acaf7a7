package replication

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// digestTimeout is how long a replica may neither hash nor approach the marks of a round.
	digestTimeout = 10 * time.Second
	// silentTimeout replaces digestTimeout if the replica has not replied since it last timed out.
	silentTimeout = 2 * heartbeat
)

var (
	errDisconnected = errors.New("the replica has disconnected")
	errSilent       = errors.New("the replica does not respond; it may be paused or stalled")
)

// digestExchange passes requests from Compare to a session's sender, and replies from its receiver
// to Compare. It holds only the current round, and never waits for the network.
type digestExchange struct {
	unsent  atomic.Bool   // changed under mu
	ready   chan struct{} // wakes the sender
	replied chan struct{} // wakes Compare
	silent  atomic.Bool

	mu       sync.Mutex
	request  digestRequest // with the marks that have not been sent
	verdict  []byte        // replaces the request, unless it is nil
	marked   int
	last     engine.Offset // of the last mark
	answered bool
	results  []digestResult
}

// begin starts a round, which consists either of marks or of a verdict.
func (x *digestExchange) begin(attempt byte, rate int64, verdict []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.request = digestRequest{round: x.request.round + 1, rate: rate, attempt: attempt}
	x.verdict, x.marked, x.last, x.answered, x.results = verdict, 0, 0, verdict == nil, nil
	x.unsent.Store(verdict != nil)
}

// mark queues a mark. The caller holds the slot's lock.
func (x *digestExchange) mark(slot uint16, at engine.Offset) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.request.marks = append(x.request.marks, digestMark{slot, at})
	x.marked, x.last = x.marked+1, at
	x.unsent.Store(true)
}

func (x *digestExchange) setRate(rate int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.request.rate != rate && x.verdict == nil {
		x.request.rate = rate
		x.unsent.Store(true)
		wake.Notify(x.ready)
	}
}

// send writes the queued frame, if there is one. Only the goroutine that sends the log calls it.
func (x *digestExchange) send(w *frameWriter) error {
	if !x.unsent.Load() {
		return nil
	}
	x.mu.Lock()
	request, verdict := x.request, x.verdict
	x.request.marks = nil
	x.unsent.Store(false)
	x.mu.Unlock()
	if verdict != nil {
		return w.write(frameVerdict, 0, u64(request.round), verdict)
	}
	return w.write(frameMarks, 0, request.encode())
}

func (x *digestExchange) receive(f *frame) error {
	round, results, err := parseDigestResults(f)
	if err != nil {
		return err
	}
	x.silent.Store(false)
	x.mu.Lock()
	defer x.mu.Unlock()
	if round != x.request.round {
		return nil
	}
	if len(x.results)+len(results) > x.marked {
		return errFrame
	}
	x.answered, x.results = true, append(x.results, results...)
	wake.Notify(x.replied)
	return nil
}

// state returns the results if the round is complete, and the offset of its last mark.
func (x *digestExchange) state() (results []digestResult, complete bool, last engine.Offset) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.answered || len(x.results) < x.marked {
		return nil, false, x.last
	}
	return slices.Clone(x.results), true, x.last
}

// awaitDigests waits for the replica to complete the round, and calls tick regularly meanwhile.
func (s *session) awaitDigests(ctx context.Context, tick func()) ([]digestResult, error) {
	x, activeAt, reached := &s.digests, time.Now(), engine.Offset(0)
	for {
		results, complete, last := x.state()
		if complete {
			return results, nil
		}
		if at := min(s.m.acks.of(s)[Written], last); at > reached {
			activeAt, reached = time.Now(), at
		}
		if idle := time.Since(activeAt); idle >= digestTimeout || idle >= silentTimeout && x.silent.Load() {
			x.silent.Store(true)
			return nil, errSilent
		}
		tick()
		select {
		case <-x.replied:
			activeAt = time.Now()
		case <-time.After(heartbeat):
		case <-s.ctx.Done():
			return nil, errDisconnected
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
