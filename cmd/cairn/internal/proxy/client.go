package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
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
	// firstChunk suffices to notice a disconnection. Later chunks are only for stalled sessions.
	firstChunk, laterChunk = 512, 32 << 10
	// stallTimeout is how long a client may hold much memory without making progress.
	stallTimeout = 15 * time.Second
	// lingerTimeout is how long a closing connection waits for the client to close its side.
	lingerTimeout = 250 * time.Millisecond
)

// client is the connection to a client. Between two calls of Read, another goroutine may read
// ahead, for two reasons. It notices that the client has left. And many libraries send an entire
// pipeline before they read a reply, so they would deadlock with a session that only writes.
type client struct {
	conn net.Conn
	// gone is done once the client has closed its side, or the proxy is shutting down.
	gone     context.Context
	leave    context.CancelFunc
	draining context.Context

	smallWrites   int64         // since the last write that may have been part of a large reply
	reads, writes atomic.Uint64 // odd during a call
	loggedIn      atomic.Bool
	blocked       atomic.Bool // a blocking command is running

	mu          sync.Mutex
	busy, armed bool
	timer       *time.Timer // starts readAhead
	watchdog    *time.Timer
	stop, done  chan struct{} // nil unless readAhead is running

	// These belong to readAhead while it runs.
	backlog [][]byte
	offset  int // in backlog[0]
	memory  account
	readErr error
}

func newClient(draining context.Context, conn net.Conn, u *usage) *client {
	c := &client{conn: conn, draining: draining, memory: account{usage: u}}
	c.gone, c.leave = context.WithCancel(draining)
	context.AfterFunc(c.gone, c.interrupt)
	c.timer = time.AfterFunc(readAheadDelay, c.readAhead)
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
	return len(b), nil
}

// watchStalls calls onStall if the session waits for the client for an entire period, while it
// holds memory that others may need.
func (c *client) watchStalls(ctx context.Context, period time.Duration, onStall func()) {
	reads, writes := c.reads.Load(), c.writes.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	c.watchdog = time.AfterFunc(period, func() {
		stalled := reads%2 == 1 && reads == c.reads.Load() || writes%2 == 1 && writes == c.writes.Load()
		if b := c.memory.budget; stalled && c.memory.total.Load() > 2*smallAccount && b.used.Load() > b.limit/4 {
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

func (c *client) Read(b []byte) (int, error) {
	c.setIdle()
	defer c.setBusy()
	if c.draining.Err() != nil {
		return 0, errClientGone
	}
	for len(c.backlog) > 0 {
		chunk := c.backlog[0]
		n := copy(b, chunk[c.offset:])
		if c.offset += n; c.offset == len(chunk) {
			c.backlog[0], c.backlog, c.offset = nil, c.backlog[1:], 0
			c.charge(-cap(chunk))
		}
		if n > 0 {
			return n, nil
		}
	}
	n := 0
	if c.readErr == nil {
		c.reads.Add(1)
		n, c.readErr = c.conn.Read(b)
		c.reads.Add(1)
	}
	if n == 0 && c.readErr != nil {
		return 0, errClientGone
	}
	return n, nil
}

// setBusy leaves a running timer alone: resetting it for each request costs more than an occasional
// needless readAhead.
func (c *client) setBusy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy = true; !c.armed {
		c.armed = true
		c.timer.Reset(readAheadDelay)
	}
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

	var stalledWrite uint64 // the value of c.writes before the last wait
	for c.readErr == nil {
		writes := c.writes.Load()
		stalled := writes%2 == 1 && writes == stalledWrite
		if c.makeSpace(c.loggedIn.Load() && (stalled || c.blocked.Load())) {
			last := &c.backlog[len(c.backlog)-1]
			n, err := c.conn.Read((*last)[len(*last):cap(*last)])
			if *last = (*last)[:len(*last)+n]; errors.Is(err, os.ErrDeadlineExceeded) {
				return
			}
			c.readErr = err
			continue
		}
		stalledWrite = writes
		select {
		case <-stop:
			return
		case <-time.After(readAheadDelay):
		}
	}
	c.leave()
}

// makeSpace reports whether the backlog's last chunk has space. All backlogs together never take
// more than they leave.
func (c *client) makeSpace(mayGrow bool) bool {
	size := firstChunk
	if n := len(c.backlog); n > 0 {
		if last := c.backlog[n-1]; len(last) < cap(last) {
			return true
		}
		if b := c.memory.budget; !mayGrow || b.backlogs.Load() > b.limit-b.used.Load() {
			return false
		}
		size = laterChunk
	}
	if !c.charge(size) {
		return false
	}
	c.backlog = append(c.backlog, make([]byte, 0, size))
	return true
}

func (c *client) charge(n int) bool {
	ok := c.memory.add(n)
	if ok {
		c.memory.budget.backlogs.Add(int64(n))
	}
	return ok
}

func (c *client) close() {
	c.setIdle()
	c.timer.Stop()
	c.backlog = nil
	c.charge(-int(c.memory.size))
	closeGracefully(c.conn)
	c.leave()
}

// closeGracefully discards unread requests first. They would make the kernel reset the connection,
// which can destroy the last replies.
func closeGracefully(conn net.Conn) {
	closeWrite(conn)
	socket := socketOf(conn)
	_ = socket.SetReadDeadline(time.Now().Add(lingerTimeout))
	_, _ = io.Copy(io.Discard, socket)
	_ = socket.Close()
}

func closeWrite(conn net.Conn) {
	if c, ok := conn.(interface{ CloseWrite() error }); ok {
		_ = c.CloseWrite()
	}
}

// socketOf returns the connection below TLS, which can be closed without blocking.
func socketOf(conn net.Conn) net.Conn {
	if c, ok := conn.(*tls.Conn); ok {
		return c.NetConn()
	}
	return conn
}
