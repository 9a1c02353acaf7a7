package server

import "slices"

// message is a notification to the loop from another goroutine, usually about a connection.
type message struct {
	c      *conn
	kind   messageKind
	v      verdict
	wait   <-chan struct{} // for msgWaitOver
	answer chan<- struct{} // for msgPing
}

type messageKind uint8

const (
	msgAdopt    messageKind = iota // another loop accepted the connection
	msgMoved                       // another loop gave it up
	msgReturn                      // a worker returned it, with a verdict
	msgRetry                       // it must check its keys again
	msgWaitOver                    // a channel that delayed connections wait on was closed
	msgServed                      // another executor ran its request
	msgKill                        // CLIENT KILL
	msgMail                        // its mailbox has new messages
	msgSynced                      // its replies no longer wait for other nodes
	msgPing                        // liveness check
)

// post adds a message to the inbox and wakes the loop.
func (l *loop) post(m message) {
	l.mu.Lock()
	l.inbox = append(l.inbox, m)
	l.mu.Unlock()
	l.notify()
}

// receive processes the inbox.
func (l *loop) receive() {
	l.mu.Lock()
	inbox := l.inbox
	l.inbox = nil
	l.mu.Unlock()
	for _, m := range inbox {
		if m.c != nil && m.c.loop.Load() != l { // the connection has moved
			m.c.loop.Load().post(m)
			continue
		}
		switch m.kind {
		case msgAdopt:
			l.adopt(m.c)
		case msgMoved:
			l.arriving.Add(-1)
			l.adopt(m.c)
		case msgReturn:
			m.c.v = m.v
			m.c.reader.Reclaim()
			m.c.publishBuffers()
			l.returned(m.c)
		case msgRetry:
			l.retry(m.c)
		case msgWaitOver:
			l.retryDelayed(m.wait)
		case msgServed:
			l.x.bindStore(m.c)
			l.reclaim(m.c, m.v)
		case msgMail:
			if m.c.gen != 0 { // otherwise adopt delivers the messages
				l.mail = append(l.mail, m.c)
			}
		case msgSynced:
			if !m.c.removed {
				l.proceed(m.c)
			}
		case msgPing:
			close(m.answer)
		case msgKill:
			switch {
			case m.c.removed || m.c.phase == working || m.c.gen == 0:
				// adopt closes a connection that was killed before adoption.
			case m.c.phase == blocking:
				l.closeBlocked(m.c)
			case m.c.dirty: // messages that it published are waiting for the commit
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

// retry runs a delayed or postponed request again.
func (l *loop) retry(c *conn) {
	c.Blocked.Store(false)
	if c.removed {
		return
	}
	if c.phase == pausing && c.suspended() {
		l.driver.pollHangup(c)
	}
	if c.phase != waiting && c.abandoned() {
		l.retire(c)
		return
	}
	c.phase = serving
	l.process(c)
}

// delay resumes the connection when c.wait is closed. All of the loop's connections that wait on
// the same channel share one goroutine.
func (l *loop) delay(c *conn) {
	wait := c.wait
	others, watched := l.delayed[wait]
	if l.delayed[wait] = append(others, c); watched {
		return
	}
	stop := l.srv.stopped
	if l.draining {
		stop = l.drained
	}
	l.watches.Go(func() {
		select {
		case <-wait:
		case <-l.srv.dismissal.retried():
		case <-stop:
		}
		l.post(message{kind: msgWaitOver, wait: wait})
	})
}

// cancelDelay undoes delay, so that a long pause does not retain closed connections.
func (l *loop) cancelDelay(c *conn) {
	if list, ok := l.delayed[c.wait]; ok && c.phase == pausing {
		l.delayed[c.wait] = slices.DeleteFunc(list, func(other *conn) bool { return other == c })
	}
}

// retryDelayed retries the requests that were waiting on wait.
func (l *loop) retryDelayed(wait <-chan struct{}) {
	list := l.delayed[wait]
	delete(l.delayed, wait)
	for _, c := range list {
		if !c.removed && c.pending() == 0 { // waiting does not count as idle time
			c.LastActive.Store(l.now.UnixMilli())
		}
		l.retry(c)
	}
}
