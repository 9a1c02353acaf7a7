package server

import "golang.org/x/sys/unix"

// awaitsReader reports whether a connection in the phase serving cannot continue until its client
// reads.
func (l *loop) awaitsReader(c *conn) bool {
	return c.pending() > 0 && (c.finish || c.more && c.v == unsent || !l.srv.mayContinue(c))
}

// deferInput handles the input of a connection that cannot run further requests now. It either
// reads ahead, or leaves the input in the socket.
func (l *loop) deferInput(c *conn) {
	events := c.events &^ unix.EPOLLIN
	if l.awaitsReader(c) && l.srv.readAhead(c, l.now) {
		events |= unix.EPOLLIN
	}
	if !c.input.empty() && !c.more && !c.finish {
		c.more, c.v = true, full
	}
	l.arm(c, events)
}

// checkReader runs periodically while awaitsReader is true. It tries to write, because epoll does
// not report a slow reader's progress until a third of the socket's buffer is free.
func (l *loop) checkReader(c *conn) {
	if l.send(c); !c.removed && l.awaitsReader(c) {
		l.deferInput(c)
	}
}

// pull implements connDriver.
func (*epollDriver) pull(c *conn, scratch []byte) (n int, ended bool) {
	c.unreadSince.Store(0) // queued input has the date of the requests before it
	var errno unix.Errno
	if c.secure != nil {
		n, errno = c.secure.read(c.fd, &c.input, scratch[maxRecord:], scratch[:maxRecord])
	} else if n, errno = rawRead(c.fd, scratch); errno == 0 {
		c.input.add(scratch[:n])
	}
	if errno == unix.EAGAIN || errno == unix.EINTR {
		return 0, false
	}
	if n <= 0 || c.secure != nil && c.secure.ended {
		c.eof = true
		c.hungUp.Store(true)
	}
	return max(n, 0), c.eof
}
