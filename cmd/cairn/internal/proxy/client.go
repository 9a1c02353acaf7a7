package proxy

import (
	"context"
	"errors"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// readAheadDelay is the longest time for which a busy session ignores its client.
	readAheadDelay = 50 * time.Millisecond
	// stallTimeout is how long a client may hold much memory without making progress.
	stallTimeout = 15 * time.Second
	// maxUnsent covers the sockets' buffers, which must be read before a disconnection shows.
	maxUnsent = 16 << 20
)

// client is the connection to a client. Between two calls of read, another goroutine may read
// ahead, for two reasons. It notices that the client has left. And many libraries send an entire
// pipeline before they read a reply, so they would deadlock with a session that only writes.
type client struct {
	conn net.Conn
	// gone is done once the client has closed its side, or the proxy is shutting down.
	gone     context.Context
	leave    context.CancelFunc
	draining context.Context
	detach   func() bool
	onClosed func() // see session.noteClosed

	// These serve confirmClient. The times are clock values.
	closed                       atomic.Bool  // the client has closed its side
	waited                       atomic.Int64 // when it was last known not to have, or its writes were recalled
	readAt, wroteAt, confirmedAt time.Duration

	smallWrites   int64         // since the last write that may have been part of a large reply
	reads, writes atomic.Uint64 // odd during a call
	fills         atomic.Uint64 // reads into the backlog
	loggedIn      atomic.Bool
	blocked       atomic.Bool // a blocking command is running

	mu          sync.Mutex
	busy, armed bool
	timer       *time.Timer // starts readAhead
	watchdog    *time.Timer
	stop, done  chan struct{} // nil unless readAhead is running

	// These belong to readAhead while it runs.
	backlog backlog
	readErr error
}

func newClient(draining context.Context, conn net.Conn, s *session) *client {
	c := &client{conn: conn, draining: draining, onClosed: s.noteClosed}
	c.backlog.memory, c.backlog.disk = account{usage: &s.usage, spills: true}, &s.spill
	c.gone, c.leave = context.WithCancel(draining)
	c.detach = context.AfterFunc(draining, c.interrupt)
	return c
}

func (c *client) interrupt() { _ = c.conn.SetReadDeadline(time.Unix(1, 0)) }

func (c *client) Write(b []byte) (int, error) {
	if c.smallWrites++; len(b) >= outputBuffer {
		c.smallWrites = 0
	}
	for chunk := range slices.Chunk(b, 4*outputBuffer) { // so that progress is visible
		c.writes.Add(1)
		_, err := c.conn.Write(chunk)
		if c.writes.Add(1); err != nil {
			return 0, errClientGone
		}
	}
	c.wroteAt = clock()
	return len(b), nil
}

// watchStalls calls onStall if the session waits for the client for an entire period, while it
// holds resources that others may need.
func (c *client) watchStalls(ctx context.Context, period time.Duration, onStall func()) {
	reads, writes, fills := c.reads.Load(), c.writes.Load(), c.fills.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	c.watchdog = time.AfterFunc(period, func() {
		stalled := reads%2 == 1 && reads == c.reads.Load() || writes%2 == 1 && writes == c.writes.Load()
		if stalled && fills == c.fills.Load() && c.backlog.isScarce() {
			onStall()
		}
		c.watchStalls(ctx, period, onStall)
	})
}

// stopWatching must be called once the context of watchStalls is done.
func (c *client) stopWatching() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.watchdog != nil {
		c.watchdog.Stop()
	}
}

// read waits for input. It returns 0 after the timeout, unless that is 0.
func (c *client) read(b []byte, timeout time.Duration) (int, error) {
	c.setIdle()
	defer c.setBusy()
	if timeout > 0 {
		_ = c.conn.SetReadDeadline(time.Now().Add(timeout))
		defer func() { _ = c.conn.SetReadDeadline(time.Time{}) }()
	}
	if c.draining.Err() != nil {
		return 0, errClientGone
	}
	n, err := c.backlog.read(b)
	if n > 0 || err != nil {
		return n, err
	}
	if c.readErr == nil {
		c.reads.Add(1)
		n, err = c.conn.Read(b)
		c.reads.Add(1)
		if c.readAt = clock(); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			c.readErr = err
		}
	}
	if n == 0 && c.readErr != nil {
		return 0, errClientGone
	}
	return n, nil
}

// hasInput needs an idle client whose last read has timed out, so that TLS buffers no record.
func (c *client) hasInput() bool {
	return len(c.backlog.chunks) > 0 || c.readErr != nil || !isQuiet(c.conn)
}

// awaitInput waits like read, but consumes nothing. The client must be idle.
func (c *client) awaitInput() {
	if c.draining.Err() == nil {
		c.reads.Add(1)
		awaitReadable(c.conn)
		c.reads.Add(1)
	}
}

// setBusy leaves a running timer alone: resetting it for each request costs more than an occasional
// needless readAhead.
func (c *client) setBusy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil {
		c.timer = time.AfterFunc(readAheadDelay, c.readAhead)
	} else if !c.armed {
		c.timer.Reset(readAheadDelay)
	}
	c.busy, c.armed = true, true
}

func (c *client) setIdle() {
	c.mu.Lock()
	stop, done := c.stop, c.done
	c.busy, c.stop, c.done = false, nil, nil
	c.mu.Unlock()
	if stop != nil {
		close(stop)
		c.interrupt()
		<-done
		_ = c.conn.SetReadDeadline(time.Time{})
	}
}

// setBlocked starts or ends a blocking command. The client is watched at once, so that no element
// is popped for it after it has left.
func (c *client) setBlocked(blocked bool) {
	if c.blocked.Store(blocked); blocked {
		go c.readAhead()
	}
}

func (c *client) readAhead() {
	c.mu.Lock()
	if c.armed = false; !c.busy || c.stop != nil {
		c.mu.Unlock()
		return
	}
	stop, done := make(chan struct{}), make(chan struct{})
	c.stop, c.done = stop, done
	c.mu.Unlock()
	defer close(done)

	if !c.blocked.Load() {
		c.checkPeer()
	}
	var stalledWrite uint64 // the value of c.writes before the last wait
	for waits := 0; ; waits++ {
		writes := c.writes.Load()
		for c.readErr == nil {
			space := c.backlog.space(c.backlogLimit(waits > 0 && c.writes.Load() == stalledWrite))
			if space == nil {
				break
			}
			if !c.fill(space) {
				return
			}
		}
		if c.checkPeer(); c.closed.Load() {
			c.onClosed()
		}
		stalledWrite = writes
		select {
		case <-stop:
			return
		case <-time.After(readAheadDelay):
		}
	}
}

// backlogLimit lets the backlog grow only if the session makes no progress.
func (c *client) backlogLimit(stalled bool) int {
	switch {
	case !c.loggedIn.Load():
	case c.blocked.Load() || stalled && c.writes.Load()%2 == 1:
		return math.MaxInt
	case stalled && !c.closed.Load():
		return maxUnsent
	}
	return 0
}

// fill reads into the backlog, and reports false if it was interrupted.
func (c *client) fill(space []byte) bool {
	began := clock()
	n, err := c.conn.Read(space)
	c.fills.Add(1)
	if c.backlog.filled(n); errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	if c.readErr = err; err != nil {
		if now := clock(); now-began > minWait && !c.closed.Load() {
			c.waited.Store(int64(now))
		}
		c.markClosed()
	}
	return true
}

func (c *client) close() {
	c.setIdle()
	if c.detach(); c.timer != nil {
		c.timer.Stop()
	}
	c.backlog.close()
	if c.readErr != nil && c.conn == socketOf(c.conn) { // nothing is unread
		_ = c.conn.Close()
	} else {
		closeGracefully(c.conn)
	}
	c.leave()
}
