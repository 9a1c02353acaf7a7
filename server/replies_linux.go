package server

import (
	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/server/internal/stats"
)

// commitAndReply commits the commit group. For each connection that ran, it then sends the replies,
// parks the connection, or hands it to a worker.
func (l *loop) commitAndReply() {
	// Commands without keys add only their time to the group, and no request runs while it is large.
	if len(l.dirty) == 0 && l.x.commands == 0 && l.x.busy == 0 {
		return
	}
	l.x.commitGroup()
	// Flushing the log can include a sync, which must not delay the replies that do not need it.
	unstable, parkUntil := 0, uint64(0)
	for i := 0; i < len(l.dirty); i++ {
		if c := l.dirty[i]; c.barrier > l.x.stable {
			l.dirty[unstable] = c
			unstable++
		} else {
			parkUntil = max(parkUntil, l.replyOrPark(c, nil))
		}
	}
	clear(l.dirty[unstable:])
	l.dirty = l.dirty[:unstable]
	if unstable > 0 {
		var err error
		l.x.stable, err = l.x.store.FlushLog()
		for i := 0; i < len(l.dirty); i++ {
			parkUntil = max(parkUntil, l.replyOrPark(l.dirty[i], err))
		}
		clear(l.dirty)
		l.dirty = l.dirty[:0]
	}
	if parkUntil > l.x.stable {
		l.x.store.Log().OnStableFor(parkUntil, unstable, l.onStable)
	}
	if parkUntil > 0 {
		l.watchAcks()
	}
}

// replyOrPark acts on a connection whose requests have committed. flushErr is the result of
// flushing the log. It returns the offset that the connection waits for if it was parked, else 0.
func (l *loop) replyOrPark(c *conn, flushErr error) (parkedUntil uint64) {
	c.dirty = false
	switch {
	case c.removed:
	case c.v == ended && c.killed.Load():
		l.close(c)
	case flushErr != nil && c.barrier > l.x.stable:
		c.fail(l.x.node, &c.unstable, uncertainWriteReply(flushErr))
		c.barrier = 0
		l.proceed(c)
	case c.v == wouldBlock:
		l.handOver(c)
	case l.x.awaits(c):
		c.phase = waiting
		c.parkedAt = l.now
		l.parked = append(l.parked, c)
		return c.barrier
	default:
		l.proceed(c)
	}
	return 0
}

// onStable is called from the log's goroutines.
func (l *loop) onStable(err error) {
	if err != nil {
		l.logErr.Store(&err)
	}
	l.notify()
}

// unpark sends the replies whose writes have become stable.
func (l *loop) unpark() {
	l.x.stable = l.x.store.Stable()
	failed := l.logErr.Load()
	list := l.parked
	l.parked = list[:0]
	for _, c := range list {
		switch {
		case c.removed:
		case !l.x.awaits(c):
			l.proceed(c)
		case failed != nil:
			c.fail(l.x.node, &c.unstable, uncertainWriteReply(*failed))
			c.barrier = 0
			l.proceed(c)
		default:
			l.parked = append(l.parked, c)
		}
	}
	clear(list[len(l.parked):])
	l.watchAcks()
}

// proceed sends c's replies, which have nothing left to wait for, and acts on its verdict.
func (l *loop) proceed(c *conn) {
	if !l.srv.mayReply(c) {
		l.close(c)
		return
	}
	if !l.finalize(c) {
		return
	}
	c.phase = serving
	switch c.v {
	case wouldBlock:
		l.handOver(c)
		return
	case cold:
		// Send the replies together with the rest of the pipeline's. A client that closed its
		// socket after writing would respond to them with a TCP reset, which discards the requests
		// that have not run.
		if c.pending() < outputBurst {
			l.resumeLater(c)
			return
		}
	case ended:
		if c.killed.Load() {
			l.close(c)
			return
		}
		c.more = false
		c.finish = c.Takeover == nil
	}
	l.send(c)
	if c.removed || c.finish {
		return
	}
	switch c.v {
	case ended:
		l.release(c)
	case delayed:
		c.phase = pausing
		c.Blocked.Store(true)
		if c.suspended() {
			l.arm(c, c.events|unix.EPOLLIN|unix.EPOLLRDHUP)
		} else {
			l.arm(c, c.events)
		}
		l.delay(c)
	case blocked:
		l.block(c)
	}
}

// handOver passes the connection to a worker until its requests have run. It first sends the
// replies that are ready.
func (l *loop) handOver(c *conn) {
	if !l.srv.mayReply(c) {
		l.close(c)
		return
	}
	ready := len(c.Out.Buf)
	if c.unstable.joined && l.x.awaits(c) {
		if ready = c.unstable.start; c.Messages.Unsynced() {
			ready = 0
		}
	} else if !l.finalize(c) {
		return
	}
	if !l.write(c, ready) {
		return
	}
	c.phase = working
	c.setAwaitsClient(false)
	l.handedOver = true
	l.x.stats.Add(stats.Handovers, 1)
	l.srv.workers.submit(job{c: c, done: l.returnToLoop})
}

func (l *loop) returnToLoop(c *conn, v verdict) { l.post(message{c: c, kind: msgReturn, v: v}) }

// write sends as much of the replies up to end as the socket accepts. It returns false if it closed
// the connection.
func (l *loop) write(c *conn, end int) bool {
	for c.sent < end {
		n, errno := c.sendTo(c.Out.Buf[c.sent:end])
		if errno == unix.EINTR {
			continue
		}
		if errno == unix.EAGAIN {
			break
		}
		if errno != 0 {
			l.close(c)
			return false
		}
		c.sent += n
		c.recordWrite(l.x.stats, n, l.now)
	}
	c.account()
	c.setAwaitsClient(c.pending() > 0 || c.v == ran)
	return true
}

// send writes the pending output, and resumes the remaining requests once enough has been sent.
func (l *loop) send(c *conn) {
	l.collect(c)
	if !l.write(c, len(c.Out.Buf)) {
		return
	}
	if c.pending() > 0 {
		l.handleBacklog(c)
		return
	}
	l.recycle(c)
	c.publishBuffers()
	if c.HasMail() { // let other connections go first
		l.driver.notifyMail(c)
	}
	if c.finish || c.eof && !c.more {
		// A request that ends its connection would do so again if a proxy repeated it.
		if c.finish = true; c.v != ended && c.appendFarewell() {
			l.send(c)
		} else {
			l.close(c)
		}
		return
	}
	if c.more { // the peer sent more requests than one run executes
		l.resumeLater(c)
		return
	}
	l.arm(c, unix.EPOLLIN)
}

// handleBacklog buffers the unsent replies of a slow reader.
func (l *loop) handleBacklog(c *conn) {
	if l.srv.overLimit(c, l.now) {
		l.closeOverLimit(c)
		return
	}
	if c.sent > maxReusedOutput && c.sent > len(c.Out.Buf)/2 {
		c.Out.Buf = c.Out.Buf[:copy(c.Out.Buf, c.Out.Buf[c.sent:])]
		c.sent = 0
	}
	c.publishBuffers()
	events := c.events | unix.EPOLLOUT
	if l.srv.mayContinue(c) {
		if !c.more && !c.eof && !c.finish { // the client may not read until all its requests have been accepted
			events |= unix.EPOLLIN
		}
		l.resumeLater(c)
	}
	l.arm(c, events)
}

// resumeLater schedules c's remaining buffered requests for the next iteration.
func (l *loop) resumeLater(c *conn) {
	if c.more && (c.v == full || c.v == unsent && c.pending() == 0 || c.v == cold && !c.fetches.Pending()) && !c.queued {
		c.queued = true
		l.again = append(l.again, c)
	}
}

// buffer returns an empty reply buffer.
func (l *loop) buffer() []byte {
	if n := len(l.buffers); n > 0 {
		b := l.buffers[n-1]
		l.buffers[n-1] = nil
		l.buffers = l.buffers[:n-1]
		l.spare -= cap(b)
		return b
	}
	return make([]byte, 0, initialOutput)
}

// The total capacity of a loop's pooled reply buffers is limited to maxSpareOutput and to its part
// of 1/spareOutputShare of the memory budget. Buffers that have never grown are pooled regardless.
const (
	maxSpareOutput   = 16 << 20
	spareOutputShare = 16
	initialOutput    = 8 << 10
)

// recycle returns c's empty reply buffer to the pool, so that idle connections hold none.
func (l *loop) recycle(c *conn) {
	size := cap(c.Out.Buf)
	if size > 0 && len(l.buffers) < maxEvents && (size <= initialOutput || int64(l.spare+size) <= l.spareOutput()) {
		l.buffers = append(l.buffers, c.Out.Buf[:0])
		l.spare += size
	}
	c.Out.Buf, c.sent = nil, 0
}

func (l *loop) spareOutput() int64 {
	return min(maxSpareOutput, l.srv.node.ClientMemory.Limit()/spareOutputShare/int64(l.srv.conf.IOThreads()))
}

func (l *loop) closeOverLimit(c *conn) {
	l.srv.node.Stats.ClientOutLimit.Add(1)
	l.srv.log.Warn("client is not reading its replies; closing the connection", "client", c.Addr, "bytes", c.pending())
	l.close(c)
}

// close closes a connection that no worker owns.
func (l *loop) close(c *conn) {
	if c.removed {
		return
	}
	c.removed = true
	l.cancelDelay(c)
	c.clearRevocable()
	l.conns[c.fd] = nil
	l.open--
	l.srv.node.UnsubscribeAll(&c.Client) // unsubscribe before the client can observe the close
	if c.secure != nil {
		c.secure.closeWrite(c.fd)
	}
	l.closeSocket(c)
	l.srv.unregister(c)
	c.Out.Buf, c.sent = nil, 0
}
