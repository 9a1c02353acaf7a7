package service

import (
	"io"
	"sync"
	"time"
)

const (
	// logWriteTimeout is how long a goroutine waits for its line to be written.
	logWriteTimeout = 250 * time.Millisecond
	// logFlushTimeout bounds the wait for queued lines at exit.
	logFlushTimeout = 5 * time.Second
	// logBacklogBytes limits the queue. Further lines are dropped.
	logBacklogBytes = 1 << 20
)

// queuedWriter keeps a log file on a hung disk from blocking every goroutine that logs. Writes are
// synchronous, so that a crash loses no line, until one times out. Lines are then queued until the
// destination has caught up.
type queuedWriter struct {
	w io.Writer

	mu      sync.Mutex
	queue   []byte
	drained chan struct{} // nil unless drain is running
}

func newQueuedWriter(w io.Writer) *queuedWriter { return &queuedWriter{w: w} }

// Write never fails, because a logger has nowhere to report that.
func (q *queuedWriter) Write(line []byte) (int, error) {
	q.mu.Lock()
	if len(q.queue) < logBacklogBytes {
		q.queue = append(q.queue, line...)
	}
	idle := q.drained == nil
	if idle {
		q.drained = make(chan struct{})
		go q.drain()
	}
	q.mu.Unlock()
	if idle {
		q.flush(logWriteTimeout)
	}
	return len(line), nil
}

func (q *queuedWriter) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.queue) > 0 {
		lines := q.queue
		q.queue = nil
		q.mu.Unlock()
		_, _ = q.w.Write(lines)
		q.mu.Lock()
	}
	close(q.drained)
	q.drained = nil
}

// flush reports whether the queue was written within timeout.
func (q *queuedWriter) flush(timeout time.Duration) bool {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return true
	}
	select {
	case <-drained:
		return true
	case <-time.After(timeout):
		return false
	}
}
