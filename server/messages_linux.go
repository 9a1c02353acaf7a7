package server

// mailed is home's.
func (l *loop) mailed(c *conn) { l.post(message{c: c, kind: mailed}) }

// deliverAll comes after the replies, so that publishers work on while others get their messages.
func (l *loop) deliverAll() {
	for _, c := range l.mail {
		l.deliver(c)
	}
	clear(l.mail)
	l.mail = l.mail[:0]
}

// deliver sends a connection what has come for it, if its socket can take something now. Else that
// is seen to when its replies are sent.
func (l *loop) deliver(c *conn) {
	switch {
	case c.gone || c.dirty:
	case c.Mailbox.Load().Over():
		l.closeOverfull(c)
	case c.phase == blocking:
		l.deliverBlocked(c)
	case (c.phase == serving && !c.finish || c.phase == pausing) && c.pending() == 0:
		l.send(c)
	}
}

// closeOverfull closes a connection for which more has come than may wait.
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

// deliverBlocked is deliver for a connection that waits for keys. The goroutine that runs its
// request must find no reply in the buffer: so if the socket does not take everything at once, the
// request is run again when the rest is sent.
func (l *loop) deliverBlocked(c *conn) {
	waiters := l.srv.node.Waiters
	if !waiters.Own(&c.Client) {
		waiters.Again(&c.Client)
		return
	}
	l.collect(c)
	if !l.write(c, len(c.Out.Buf)) {
		return
	}
	if c.pending() == 0 {
		l.recycle(c)
		l.letGo(c)
		return
	}
	waiters.Leave(&c.Client)
	c.Blocked.Store(false)
	c.phase, c.v, c.more = serving, unsent, true
	l.lag(c)
}

// collect puts what has come behind the replies.
func (l *loop) collect(c *conn) {
	if !c.HasMail() {
		return
	}
	if c.Out.Buf == nil {
		c.Out.Buf = l.buffer()
	}
	c.takeMail()
}
