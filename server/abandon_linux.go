package server

import "golang.org/x/sys/unix"

// pausedEvent handles an epoll event for a connection whose next request is delayed.
func (l *loop) pausedEvent(c *conn, events uint32) {
	wanted := c.events
	if events&unix.EPOLLRDHUP != 0 {
		c.AbandonQuery()
		c.hungUp.Store(true)
		wanted &^= unix.EPOLLRDHUP
	}
	if c.hungUp.Load() || !c.suspended() || !l.queueInput(c) {
		wanted &^= unix.EPOLLIN
	}
	if c.pending() == 0 {
		wanted &^= unix.EPOLLOUT
	}
	l.arm(c, wanted)
	switch {
	case c.abandoned():
		l.retire(c)
	case events&unix.EPOLLOUT != 0:
		l.send(c)
	}
}

// queueInput reads ahead for a suspended connection, and reports whether it should do so again.
func (l *loop) queueInput(c *conn) bool {
	if !l.srv.mayQueueInput(c) {
		return false
	}
	n, ended := l.driver.pull(c, l.input[:inputChunk])
	if n > 0 {
		c.recordRead(l.x.stats, n, l.now)
		c.publishBuffers()
	}
	return l.srv.mayQueueInput(c) && !ended
}

// pollHangup implements connDriver.
func (*epollDriver) pollHangup(c *conn) {
	fds := []unix.PollFd{{Fd: int32(c.fd), Events: unix.POLLRDHUP}}
	if n, _ := unix.Poll(fds, 0); n > 0 {
		c.hungUp.Store(true)
	}
}

// retireIfAbandoned handles a connection whose request could not be discarded when its client hung
// up.
func (l *loop) retireIfAbandoned(c *conn) {
	switch {
	case c.phase == blocking:
		l.retireBlocked(c)
	case c.phase == pausing && c.abandoned():
		l.retire(c)
	}
}

// retire discards the requests that have not run, and closes the connection once the replies to the
// others are sent. The loop must own c, and its replies must be final.
func (l *loop) retire(c *conn) {
	l.cancelDelay(c)
	l.srv.discardRequest(c)
	c.phase, c.v, c.finish = serving, ran, true
	l.send(c)
}

// retireBlocked retires a blocked connection, unless its request is running. The caller must then
// try again later.
func (l *loop) retireBlocked(c *conn) {
	if l.srv.node.Waiters.TryOwn(&c.Client) {
		l.retire(c)
	}
}
