package server

// notifyMail implements connDriver.
func (*epollDriver) notifyMail(c *conn) { c.loop.Load().post(message{c: c, kind: msgMail}) }

// finalize finalizes c's replies, and reports whether they may be sent now. If not, it parks c, and
// proceed is called once the other nodes have caught up.
func (l *loop) finalize(c *conn) bool {
	synced := l.srv.finalizeAndSync(c)
	if synced == nil {
		return true
	}
	c.phase = waiting
	c.account()
	l.watches.Go(func() {
		l.srv.awaitSync(synced)
		l.post(message{c: c, kind: msgSynced})
	})
	return false
}

// deliverAll delivers mailbox messages. It runs after replies are sent, so that publishers can
// continue while subscribers receive their messages.
func (l *loop) deliverAll() {
	for _, c := range l.mail {
		l.deliver(c)
	}
	clear(l.mail)
	l.mail = l.mail[:0]
}

// deliver sends c's mailbox messages if its socket is writable. Otherwise they are sent after its
// pending replies.
func (l *loop) deliver(c *conn) {
	switch {
	case c.removed || c.dirty:
	case c.Mailbox.Load().Overflowed():
		l.closeOverfull(c)
	case c.phase == blocking:
		l.deliverBlocked(c)
	case (c.phase == serving && !c.finish || c.phase == pausing) && c.pending() == 0:
		l.send(c)
	}
}

// closeOverfull closes a connection whose mailbox has exceeded its limit.
func (l *loop) closeOverfull(c *conn) {
	switch c.phase {
	case working:
		c.killed.Store(true)
	case blocking:
		l.closeBlocked(c)
	default:
		l.closeOverLimit(c)
	}
}

// deliverBlocked is like deliver, for a connection that is blocked on keys. The goroutine that runs
// its request must find the reply buffer empty, so if the socket does not accept everything
// immediately, the request is retried after the rest has been sent.
func (l *loop) deliverBlocked(c *conn) {
	waiters := l.srv.node.Waiters
	if !waiters.TryOwn(&c.Client) {
		waiters.Retry(&c.Client)
		return
	}
	l.collect(c)
	if !l.write(c, len(c.Out.Buf)) {
		return
	}
	if c.pending() == 0 && !c.InMessage() {
		l.recycle(c)
		l.releaseBlocked(c)
		return
	}
	waiters.Suspend(&c.Client)
	c.Blocked.Store(false)
	c.phase, c.v, c.more = serving, unsent, true
	l.handleBacklog(c)
}

// collect appends c's mailbox messages to its replies.
func (l *loop) collect(c *conn) {
	if !c.HasMail() {
		return
	}
	if c.Out.Buf == nil {
		c.Out.Buf = l.buffer()
	}
	c.takeMail(!c.more || c.v != unsent) // a waiting request runs before the next large message
}
