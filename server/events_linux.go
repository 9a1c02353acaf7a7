package server

import (
	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine"
)

func (l *loop) event(ev *unix.EpollEvent) {
	fd := int(ev.Fd)
	if fd == l.wake {
		return
	}
	for _, ln := range l.listeners {
		if ln.fd == fd {
			l.accept(ln)
			return
		}
	}
	c := l.at(fd)
	if c == nil || c.gen != ev.Pad {
		return
	}
	broken := ev.Events&(unix.EPOLLERR|unix.EPOLLHUP) != 0
	if c.phase != serving && ev.Events&unix.EPOLLIN != 0 {
		l.noteUnread(c)
	}
	switch {
	case c.phase == working && broken: // epoll would keep reporting it
		c.killed.Store(true)
		_ = l.ctl(unix.EPOLL_CTL_DEL, fd, 0, 0)
		c.events = 0
		return
	case c.dirty: // already ran in this iteration; see gather
		return
	case c.phase == blocking:
		l.blockedEvent(c, ev.Events)
		return
	case c.phase == waiting && c.v == contended && broken: // its requests still run
		return
	case c.phase != serving && broken:
		l.close(c)
		return
	case c.phase == pausing:
		l.pausedEvent(c, ev.Events)
		return
	case c.phase != serving: // its replies are sent when it is served again
		l.arm(c, c.events&^(unix.EPOLLIN|unix.EPOLLOUT))
		return
	case ev.Events&unix.EPOLLOUT != 0:
		l.send(c)
	}
	if c.removed {
		return
	}
	if ev.Events&(unix.EPOLLIN|unix.EPOLLERR|unix.EPOLLHUP) == 0 {
		l.arm(c, c.events)
		return
	}
	switch {
	case !c.finish && !c.eof && !c.more && !l.draining && l.srv.mayContinue(c):
		l.traffic.count(&c.requestCounter)
		l.read(c)
	case broken:
		l.close(c)
	default:
		l.noteUnread(c)
		l.deferInput(c)
	}
}

func (l *loop) at(fd int) *conn {
	if fd < len(l.conns) {
		return l.conns[fd]
	}
	return nil
}

// arm sets the epoll events that c is registered for. EPOLLRDHUP is requested only while the
// connection is not being read. During a search query, EPOLLRDHUP is requested only if EPOLLIN is
// not. EPOLLIN also reports the end of the input, so a typical query needs no epoll_ctl call.
func (l *loop) arm(c *conn, events uint32) {
	switch {
	case c.phase == pausing && events&unix.EPOLLIN == 0 && c.AwaitsQuery():
		events |= unix.EPOLLRDHUP
	case !c.closesOnPeerEOF():
		events &^= unix.EPOLLRDHUP
	}
	if c.events == events || c.removed {
		return
	}
	if err := l.ctl(unix.EPOLL_CTL_MOD, c.fd, c.gen, events); err == nil {
		c.events = events
	}
}

// closesOnPeerEOF reports whether the connection may wait indefinitely, and must therefore be
// closed when the peer closes its write side.
func (c *conn) closesOnPeerEOF() bool {
	return c.phase == blocking || c.phase == pausing && c.suspended()
}

// read reads up to inputBuffer bytes from the socket and runs the requests.
func (l *loop) read(c *conn) {
	input := l.input
	if l.srv.node.ClientMemory.Overdrawn() {
		input = input[:lowMemoryInput]
	}
	l.dateInput(c)
	c.reader.Lend(input)
	n, errno := l.receiveFrom(c)
	switch {
	case errno == unix.EAGAIN || errno == unix.EINTR:
		c.reader.Reclaim()
		return
	case errno != 0:
		l.close(c)
		return
	case n == 0:
		c.reader.Reclaim()
		c.eof = true
		if c.pending() == 0 {
			l.retire(c)
		} else {
			l.arm(c, c.events&^unix.EPOLLIN)
		}
		return
	}
	c.recordRead(l.x.stats, n, l.now)
	if c.secure != nil && c.secure.ended {
		c.eof = true
		c.hungUp.Store(true)
	}
	l.process(c)
}

// process runs the buffered requests. Their replies are sent at the end of the iteration.
func (l *loop) process(c *conn) {
	if c.Out.Buf == nil {
		c.Out.Buf = l.buffer()
	}
	c.setLimits(l.x.node)
	c.v = l.x.run(c)
	c.reader.Reclaim()
	if c.v != ran {
		l.noteLagging(c)
	}
	if c.v == contended {
		if !c.dirty && c.pending() < c.burst() {
			l.postpone(c)
			return
		}
		c.v = full
	}
	if c.v == delayed { // before this iteration reads hundreds of further connections
		c.account()
	}
	if c.v == blocked { // nothing is left to send
		l.recycle(c)
		c.publishBuffers()
		l.block(c)
		return
	}
	if !c.dirty {
		// The keymiss events of a read precede its reply, and are published only by a commit.
		if len(c.Out.Buf) >= maxReusedOutput && (c.v == ran || c.v == full) && !c.group.joined && !l.x.awaits(c) &&
			!l.x.txn.WantsEvents(engine.EventMissed) {
			l.proceed(c) // no need to wait, and its buffer can be reused immediately
			return
		}
		c.dirty = true
		l.dirty = append(l.dirty, c)
	}
	if c.v == full && l.x.groupIsLarge() {
		l.commitAndReply()
	}
}

func (l *loop) runAgain() {
	list := l.again
	l.again = nil
	for i, c := range list {
		list[i] = nil
		c.queued = false
		if !c.removed && c.phase == serving && !c.finish && l.srv.mayContinue(c) {
			l.process(c)
		}
	}
	if l.again == nil {
		l.again = list[:0]
	}
}
