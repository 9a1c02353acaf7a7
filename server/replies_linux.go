package server

import (
	"time"

	"golang.org/x/sys/unix"
)

// settle commits the group and sends, parks or hands over every connection that has run.
func (l *loop) settle() {
	if len(l.dirty) == 0 && l.x.commands == 0 {
		return
	}
	l.x.settle()
	err := l.flushLog()
	parkUntil := uint64(0)
	for i := 0; i < len(l.dirty); i++ {
		c := l.dirty[i]
		c.dirty = false
		switch {
		case c.gone:
		case c.v == ended && c.killed.Load():
			l.close(c)
		case err != nil && c.barrier > l.x.stable:
			c.fail(&c.unstable, mayStand(err))
			c.barrier = 0
			l.proceed(c)
		case c.v == wouldBlock:
			l.handOver(c)
		case l.x.awaits(c):
			c.phase = waiting
			c.parkedAt = l.now
			l.parked = append(l.parked, c)
			parkUntil = max(parkUntil, c.barrier)
		default:
			l.proceed(c)
		}
	}
	clear(l.dirty)
	l.dirty = l.dirty[:0]
	if parkUntil > l.x.stable {
		l.x.store.OnStable(parkUntil, l.onStable)
	}
	if parkUntil > 0 {
		l.watchAcks()
	}
}

// flushLog gives the log to the operating system if a reply depends on that.
func (l *loop) flushLog() error {
	for _, c := range l.dirty {
		if c.barrier > l.x.stable {
			stable, err := l.x.store.FlushLog()
			l.x.stable = stable
			return err
		}
	}
	return nil
}

// onStable is called from the log's goroutines.
func (l *loop) onStable(err error) {
	if err != nil {
		l.logErr.Store(&err)
	}
	l.notify()
}

// unpark sends the replies whose writes are stable now.
func (l *loop) unpark() {
	l.x.stable = l.x.store.Stable()
	failed := l.logErr.Load()
	list := l.parked
	l.parked = list[:0]
	for _, c := range list {
		switch {
		case c.gone:
		case !l.x.awaits(c):
			l.proceed(c)
		case failed != nil:
			c.fail(&c.unstable, mayStand(*failed))
			c.barrier = 0
			l.proceed(c)
		default:
			l.parked = append(l.parked, c)
		}
	}
	clear(list[len(l.parked):])
	l.watchAcks()
}

// proceed sends the replies, which nothing holds back any more, and does what the verdict asks for.
func (l *loop) proceed(c *conn) {
	if !l.srv.mayReply(c) {
		l.close(c)
		return
	}
	c.final()
	c.phase = serving
	switch c.v {
	case wouldBlock:
		l.handOver(c)
		return
	case cold:
		// The replies go out with those of the rest of the pipeline. A client that has closed its socket
		// after writing would answer them with a reset, which discards the requests that have not run.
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
	if c.gone || c.finish {
		return
	}
	switch c.v {
	case ended:
		l.release(c)
	case delayed:
		c.phase = pausing
		c.Blocked.Store(true)
		l.arm(c, c.events|unix.EPOLLRDHUP)
		l.delay(c)
	case blocked:
		l.block(c)
	}
}

// handOver gives the connection to a worker until its requests have run. Replies that wait for
// nothing are sent before.
func (l *loop) handOver(c *conn) {
	if !l.srv.mayReply(c) {
		l.close(c)
		return
	}
	ready := len(c.Out.Buf)
	if c.unstable.joined && l.x.awaits(c) {
		ready = c.unstable.start
	} else {
		c.final()
	}
	if !l.write(c, ready) {
		return
	}
	c.phase = working
	l.handedOver = true
	l.srv.workers.submit(job{c, l.giveBack})
}

func (l *loop) giveBack(c *conn, v verdict) { l.post(message{c: c, kind: returned, v: v}) }

// write sends the replies up to end, as far as the socket takes them; false when it has closed the
// connection.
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
		l.srv.took(c, n, l.now)
	}
	l.srv.count(c)
	return true
}

// send writes what waits, and continues with requests that are left when enough of it is gone.
func (l *loop) send(c *conn) {
	l.collect(c)
	if !l.write(c, len(c.Out.Buf)) {
		return
	}
	if c.pending() > 0 {
		l.lag(c)
		return
	}
	l.recycle(c)
	c.publishBuffers()
	if c.HasMail() { // others have their turn first
		l.mailed(c)
	}
	if c.finish || c.eof && !c.more {
		l.close(c)
		return
	}
	if c.more { // the peer has sent more than is run at once
		l.resumeLater(c)
		return
	}
	l.arm(c, unix.EPOLLIN)
}

// lag keeps the rest of the replies of a peer that does not read them fast enough.
func (l *loop) lag(c *conn) {
	if l.srv.overLimit(c, l.now) {
		l.closeOverLimit(c)
		return
	}
	if c.sent > keepOutput && c.sent > len(c.Out.Buf)/2 {
		c.Out.Buf = c.Out.Buf[:copy(c.Out.Buf, c.Out.Buf[c.sent:])]
		c.sent = 0
	}
	c.publishBuffers()
	events := c.events | unix.EPOLLOUT
	if l.srv.mayContinue(c) {
		if !c.more && !c.eof && !c.finish { // it may read nothing until all that it sends is taken
			events |= unix.EPOLLIN
		}
		l.resumeLater(c)
	}
	l.arm(c, events)
}

// resumeLater runs requests that are left in the reader in the next turn.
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
	return make([]byte, 0, 8<<10)
}

// spareOutput is how many bytes of reply buffers a loop may keep, besides those of up to
// keepOutput.
const spareOutput = 8 << 20

// recycle takes the empty reply buffer of a connection, so that idle ones hold none.
func (l *loop) recycle(c *conn) {
	size := cap(c.Out.Buf)
	if size > 0 && len(l.buffers) < maxEvents && (size <= keepOutput || l.spare+size <= spareOutput) {
		l.buffers = append(l.buffers, c.Out.Buf[:0])
		l.spare += size
	}
	c.Out.Buf, c.sent = nil, 0
}

// shed closes connections when the waiting replies of all exceed their budget.
func (l *loop) shed() {
	for {
		all := l.srv.outgoing.Load()
		if all <= outputBudget {
			return
		}
		var most *conn
		for _, c := range l.conns {
			if c != nil && c.phase == serving && (most == nil || c.pending() > most.pending()) &&
				(all > replyLimit || l.now.Sub(time.UnixMilli(c.LastActive.Load())) > readerPatience) {
				most = c
			}
		}
		if most == nil || most.pending() == 0 {
			return
		}
		l.closeOverLimit(most)
	}
}

func (l *loop) closeOverLimit(c *conn) {
	l.srv.node.Stats.ClientOutLimit.Add(1)
	l.srv.log.Warn("client closed: it does not read its replies", "client", c.Addr, "bytes", c.pending())
	l.close(c)
}

// close ends a connection that no worker has.
func (l *loop) close(c *conn) {
	if c.gone {
		return
	}
	c.gone = true
	c.allFinal()
	l.conns[c.fd] = nil
	l.open--
	l.srv.node.Silence(&c.Client) // nobody counts a listener whose client knows that it is gone
	if c.secure != nil {
		c.secure.end(c.fd)
	}
	_ = unix.Close(c.fd) // leaves the epoll set by itself
	l.srv.forget(c)
	c.Out.Buf, c.sent = nil, 0
}
