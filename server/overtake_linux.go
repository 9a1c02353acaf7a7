package server

import (
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// horizonInterval is how often a busy loop publishes its horizon, and reads those of the others.
	horizonInterval = overtakeMargin / 4
	// lateInput is the wait in a socket from which a read is preceded by a check for a hangup.
	lateInput = overtakeMargin / 2
	// minSleep is the duration of an epoll_wait that shows that no input had been waiting, unless
	// the process was frozen or starved meanwhile.
	minSleep = 10 * time.Millisecond
)

// arrivals is the state with which a loop dates its input; see overtake.go. It keeps writes from
// being recorded while no loop has late input.
type arrivals struct {
	clock time.Duration // when the current iteration started
	// The input that the iteration finds has arrived after earliest, and probably after since.
	// earliest is the start of the previous wait, because a freeze can interrupt that one.
	earliest, since, waitStart time.Duration

	lagging   []*conn // may have input that has not run
	nextCheck time.Duration
	anyLate   bool // until nextCheck, new input may overtake that of some loop

	horizon    atomic.Int64 // all input that arrived before this time has run
	hasLagging atomic.Bool
}

// beginTurn is called after a wait for events that started at waitStart.
func (l *loop) beginTurn(waitStart time.Duration) {
	a := &l.arrivals
	a.earliest, a.waitStart = a.waitStart, waitStart
	a.since, a.clock = a.clock, l.now.Sub(l.srv.node.Started)
	if a.clock-waitStart >= minSleep {
		a.since = a.clock
	}
	if a.clock < a.nextCheck {
		return
	}
	l.publishHorizon()
	a.nextCheck = a.clock + horizonInterval
	a.anyLate = slices.ContainsFunc(l.driver.loops, func(other *loop) bool {
		hasWork := other.awake.Load() || other.arrivals.hasLagging.Load()
		return hasWork && time.Duration(other.arrivals.horizon.Load())+overtakeMargin < a.nextCheck
	})
}

func (l *loop) publishHorizon() {
	a := &l.arrivals
	horizon := a.earliest
	a.lagging = slices.DeleteFunc(a.lagging, func(c *conn) bool {
		if c.loop.Load() != l {
			return true
		}
		unread := time.Duration(c.unreadSince.Load())
		switch {
		case c.removed || c.phase == blocking: // a hangup discards a blocked request
		case c.phase == working || c.more:
			horizon = min(horizon, c.arrival.time())
			return false
		case unread != 0:
			horizon = min(horizon, unread)
			return false
		}
		c.lags = false
		return true
	})
	a.horizon.Store(int64(horizon))
	a.hasLagging.Store(len(a.lagging) > 0)
}

// noteLagging is called when an iteration leaves requests of c for later.
func (l *loop) noteLagging(c *conn) {
	if a := &l.arrivals; !c.lags {
		if c.lags, a.lagging = true, append(a.lagging, c); len(a.lagging) == 1 {
			a.hasLagging.Store(true)
		}
	}
}

// noteUnread is called when input of c stays in its socket.
func (l *loop) noteUnread(c *conn) {
	c.unreadSince.CompareAndSwap(0, int64(l.arrivals.since))
	l.noteLagging(c)
}

// dateInput is called before a read. A client that is still connected gets the current time. The
// input of one that has hung up keeps its first date.
func (l *loop) dateInput(c *conn) {
	a := &l.arrivals
	since := a.since
	if unread := c.unreadSince.Load(); unread != 0 {
		since = time.Duration(unread)
		c.unreadSince.Store(0)
	}
	c.arrival.mayOvertake = a.anyLate
	switch {
	case c.hungUp.Load():
	case a.clock-min(since, a.earliest) >= lateInput && l.srv.hasHungUp(c):
		// Earlier requests may have been dated later, and must not overtake those that follow them.
		c.arrival.setTime(max(min(since, l.lastReceived(c)), c.arrival.time()))
	default:
		c.arrival.setTime(a.clock)
	}
}

// dateAccepted dates the input of a client that has hung up while it waited for the loop to accept
// its connection.
func (l *loop) dateAccepted(c *conn) {
	if a := &l.arrivals; a.clock-a.earliest >= lateInput && l.srv.hasHungUp(c) {
		c.arrival.setTime(min(a.since, l.lastReceived(c)))
	}
}

// lastReceived returns when the kernel last received data for c. Only TCP records that; for other
// sockets, it returns the current time.
func (l *loop) lastReceived(c *conn) time.Duration {
	info, err := unix.GetsockoptTCPInfo(c.fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return l.srv.clock()
	}
	return l.srv.clock() - time.Duration(info.Last_data_recv)*time.Millisecond
}
