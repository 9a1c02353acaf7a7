package proxy

import (
	"math"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// A client that has timed out may since have sent newer writes on another connection, so its old
// ones must not start. A client that has only half-closed expects its replies. TCP shows the
// difference only when the proxy writes: a departed client answers with a reset.
//
// Once a client has closed its side, a write therefore starts only shortly after a sign of life:
// the arrival of the input, or a reply that caused no reset. A client that waited after that sign,
// and closed only then, has given up.

const (
	// Input that was read less than promptTime ago needs no check, if there was one in the last
	// checkLifetime. That saves a busy client a system call per write.
	promptTime, checkLifetime = 5 * time.Millisecond, 100 * time.Millisecond
	// signLifetime leaves a busy proxy the time to connect to a node.
	signLifetime = 500 * time.Millisecond
	// minWait distinguishes a client that waits for a reply from one that closes after sending.
	minWait = 40 * time.Millisecond
	// resetDelay is how much longer than two round trips a reset may take, as via a load balancer.
	resetDelay = 20 * time.Millisecond
	// recallDelay is how long a node has to answer before it learns that the client has closed.
	recallDelay = 100 * time.Millisecond
)

// confirmClient returns errAbandoned or errClientGone if no further write may start.
func (s *session) confirmClient() error { return s.confirmWrite(signLifetime) }

func (s *session) confirmWrite(lifetime time.Duration) error {
	if !s.abandoned && s.isClientWaiting(lifetime) {
		return nil
	}
	return s.abandon()
}

// confirmRetry is like confirmClient after a pause. The client's next connection would wait for the
// same outage, so a write gets almost no time. A late read is harmless.
func (s *session) confirmRetry(e effect) error {
	switch {
	case s.client.checkPeer().reset || s.client.draining.Err() != nil:
		return errClientGone
	case e&once != 0:
		return s.confirmWrite(minWait)
	case !s.isClientWaiting(math.MaxInt64):
		return s.abandon()
	}
	return nil
}

// abandon fails a request, and all later writes, which must not overtake it. The session continues
// for a client that has only half-closed. One that has left answers the error with a reset.
func (s *session) abandon() error {
	if s.abandoned = true; s.out.Flush() != nil || s.client.checkPeer().reset {
		return errClientGone
	}
	return errAbandoned
}

// isClientWaiting reports whether the client is connected, or has shown a sign of life within the
// given time.
func (s *session) isClientWaiting(lifetime time.Duration) bool {
	c, now := s.client, clock()
	if !c.closed.Load() && now-c.readAt < promptTime && now-time.Duration(c.waited.Load()) < checkLifetime {
		return true
	}
	peer := c.checkPeer()
	if !c.closed.Load() || c.isRecent(min(c.readAt, now-peer.quiet), lifetime) {
		return true
	}
	if s.out.Flush() != nil || !c.isRecent(c.wroteAt, lifetime) {
		return false
	}
	if now-c.confirmedAt > minWait { // otherwise earlier replies are still testing the connection
		wake.Sleep(s.ctx, c.wroteAt+2*peer.roundTrip+resetDelay-clock())
	}
	if c.checkPeer().reset {
		return false
	}
	c.confirmedAt = clock()
	return true
}

// isRecent reports whether a sign of life at the given clock value still counts.
func (c *client) isRecent(sign, lifetime time.Duration) bool {
	return sign != 0 && clock()-sign < lifetime && !c.hasWaitedSince(sign)
}

func (c *client) hasWaitedSince(since time.Duration) bool {
	waited := time.Duration(c.waited.Load())
	return waited != 0 && waited-since >= minWait
}

// checkPeer updates c.closed or c.waited.
func (c *client) checkPeer() peerState {
	now, peer := clock(), peerOf(c.conn)
	if peer.closed {
		c.markClosed()
	} else if !c.closed.Load() {
		c.waited.Store(int64(now))
	}
	return peer
}

func (c *client) markClosed() {
	c.closed.Store(true)
	c.leave()
}

// noteClosed is called repeatedly, by another goroutine, while the session is busy for a client
// that has closed its side.
func (s *session) noteClosed() {
	s.depart(s)
	s.unanswered.recall(s.client)
}

// unanswered holds the links and batches on which a session awaits the replies to writes. Nothing
// may be sent on them before clear.
type unanswered struct {
	mu      sync.Mutex
	since   time.Duration // a clock value, or 0
	links   []*link
	batches []*batch
}

// add registers b, or l if b is nil.
func (u *unanswered) add(l *link, b *batch) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.since = l.used; b != nil {
		u.batches = append(u.batches, b)
	} else {
		u.links = append(u.links, l)
	}
}

func (u *unanswered) clear() {
	if u.since == 0 { // only this goroutine sets it
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	clear(u.links)
	clear(u.batches)
	u.since, u.links, u.batches = 0, u.links[:0], u.batches[:0]
}

// recall makes the nodes discard the writes that are still waiting, as for CLIENT PAUSE.
func (u *unanswered) recall(c *client) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.since == 0 || clock()-u.since < recallDelay {
		return
	}
	for _, l := range u.links {
		// A half-close would wait behind the requests that the node is not reading.
		if l.uploading.Load() && clock()-u.since > 2*signLifetime && c.hasWaitedSince(u.since) {
			l.abort()
		}
		l.recall(c)
	}
	for _, b := range u.batches {
		b.recall(c)
	}
}

// isShared reports whether closing the session's links could lose replies to other sessions'
// writes.
func (u *unanswered) isShared() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.batches) > 0
}

// recall half-closes a link on behalf of c. The node answers the requests that have started, and
// its farewell lets a batch's other sessions send theirs again.
func (l *link) recall(c *client) {
	if !l.uploading.Load() && !l.halfClosed.Swap(true) {
		c.waited.Store(int64(clock()))
		closeWrite(socketOf(l.conn))
	}
}
