package server

// message is what others tell the loop about a connection.
type message struct {
	c      *conn
	kind   messageKind
	v      verdict
	wait   <-chan struct{} // of opened
	answer chan<- struct{} // of asked
}

type messageKind uint8

const (
	adopted  messageKind = iota // accepted by another loop
	returned                    // by its worker, with the verdict
	released                    // it has to look at its keys again
	opened                      // what connections waited for after the verdict delayed has ended
	served                      // its request was run by somebody else
	kill                        // CLIENT KILL
	mailed                      // something has come for it
	asked                       // whether the loop still goes round
)

// post puts a message into the inbox.
func (l *loop) post(m message) {
	l.mu.Lock()
	l.inbox = append(l.inbox, m)
	l.mu.Unlock()
	l.notify()
}

// receive does what others have asked for.
func (l *loop) receive() {
	l.mu.Lock()
	inbox := l.inbox
	l.inbox = nil
	l.mu.Unlock()
	for _, m := range inbox {
		switch m.kind {
		case adopted:
			l.adopt(m.c)
		case returned:
			m.c.v = m.v
			m.c.reader.Reclaim()
			m.c.publishBuffers()
			l.returned(m.c)
		case released:
			l.goOn(m.c)
		case opened:
			l.letOn(m.wait)
		case served:
			l.x.meet(m.c)
			l.comeBack(m.c, m.v)
		case mailed:
			l.mail = append(l.mail, m.c)
		case asked:
			close(m.answer)
		case kill:
			switch {
			case m.c.gone || m.c.phase == working || m.c.gen == 0:
				// adopt closes a connection that was killed before.
			case m.c.phase == blocking:
				l.closeBlocked(m.c)
			case m.c.dirty: // what it has published waits for the commit
				m.c.v = ended
			default:
				l.close(m.c)
			}
		}
	}
	if len(l.parked) > 0 {
		l.unpark()
	}
}

// returned takes a connection back from its worker.
func (l *loop) returned(c *conn) {
	if c.killed.Load() {
		c.phase = serving
		l.close(c)
		return
	}
	l.proceed(c)
}

// goOn tries the delayed request again.
func (l *loop) goOn(c *conn) {
	c.Blocked.Store(false)
	if !c.gone {
		c.phase = serving
		l.process(c)
	}
}

// delay has the connection go on when c.wait is closed. One goroutine waits for all connections of
// the loop that wait for the same channel.
func (l *loop) delay(c *conn) {
	wait := c.wait
	others := l.delayed[wait]
	if l.delayed[wait] = append(others, c); len(others) > 0 {
		return
	}
	l.watches.Go(func() {
		select {
		case <-wait:
		case <-l.srv.stopped:
		}
		l.post(message{kind: opened, wait: wait})
	})
}

// letOn tries the requests again that waited for something.
func (l *loop) letOn(wait <-chan struct{}) {
	list := l.delayed[wait]
	delete(l.delayed, wait)
	for _, c := range list {
		l.goOn(c)
	}
}
