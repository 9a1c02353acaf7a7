package server

import "golang.org/x/sys/unix"

// A connection that is blocked on keys is in the phase blocking. It then belongs to whichever
// goroutine runs its request (see clients.Waiters). The loop must reclaim it before accessing
// anything but its epoll state.

// block parks a connection until its keys are ready. EPOLLRDHUP reports a disconnect, provided that
// the input before it does not fill the socket.
func (l *loop) block(c *conn) {
	c.phase = blocking
	c.input.awaitsReader = false // every reply has been sent
	c.account()
	c.setAwaitsClient(true)
	l.arm(c, c.events|unix.EPOLLIN|unix.EPOLLRDHUP)
	l.releaseBlocked(c)
}

// releaseBlocked gives up the loop's ownership of c, unless its request must be retried first.
// Undelivered messages are handled in the next iteration.
func (l *loop) releaseBlocked(c *conn) {
	if c.HasMail() {
		l.driver.notifyMail(c)
	}
	if l.srv.node.Waiters.Release(&c.Client) {
		c.Blocked.Store(true)
		return
	}
	c.Blocked.Store(false)
	c.phase = serving
	c.more, c.v = true, full
	l.resumeLater(c)
}

// blockedEvent handles an epoll event for a blocked connection.
func (l *loop) blockedEvent(c *conn, events uint32) {
	switch {
	case events&(unix.EPOLLERR|unix.EPOLLHUP) != 0:
		l.closeBlocked(c)
	case events&unix.EPOLLRDHUP != 0:
		c.hungUp.Store(true)
		l.arm(c, 0)
		l.retireBlocked(c)
	default:
		l.queueBlockedInput(c)
	}
}

// queueBlockedInput reads ahead for a blocked connection. If its request is running or its queue
// cannot grow, EPOLLIN is turned off, and cron retries the read.
func (l *loop) queueBlockedInput(c *conn) {
	events := c.events &^ (unix.EPOLLIN | unix.EPOLLOUT)
	if !l.srv.node.Waiters.TryOwn(&c.Client) {
		l.arm(c, events)
		return
	}
	if l.queueInput(c) {
		events |= unix.EPOLLIN
	}
	if c.hungUp.Load() {
		l.retire(c)
		return
	}
	l.arm(c, events)
	c.keepBlockedInput()
	l.releaseBlocked(c)
}

// missesInput reports whether c is blocked, and epoll does not report its input.
func (c *conn) missesInput() bool {
	return c.phase == blocking && c.events&unix.EPOLLIN == 0 && !c.hungUp.Load() && !c.killed.Load()
}

// closeBlocked closes a blocked connection. If its request is running, the connection is closed
// when it returns to the loop.
func (l *loop) closeBlocked(c *conn) {
	if l.srv.node.Waiters.TryOwn(&c.Client) {
		l.close(c)
		return
	}
	c.killed.Store(true)
	_ = l.ctl(unix.EPOLL_CTL_DEL, c.fd, 0, 0)
	c.events = 0
}

// resume and served implement connDriver.
func (*epollDriver) resume(c *conn) { c.loop.Load().post(message{c: c, kind: msgRetry}) }

func (*epollDriver) served(x *executor, c *conn, v verdict) {
	l := c.loop.Load()
	if x == l.x {
		l.reclaim(c, v)
		return
	}
	l.post(message{c: c, kind: msgServed, v: v})
}

// reclaim takes back a blocked connection whose request another executor has run and committed.
func (l *loop) reclaim(c *conn, v verdict) {
	c.Blocked.Store(false)
	c.phase = serving
	c.v = v
	switch {
	case c.killed.Load():
		c.v = ended
	case v == ran:
		c.v, c.more = full, c.reader.Buffered() > 0 || !c.input.empty()
	}
	if !c.dirty {
		c.dirty = true
		l.dirty = append(l.dirty, c)
	}
}
