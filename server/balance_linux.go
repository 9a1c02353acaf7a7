package server

import (
	"cmp"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/internal/stats"
)

// New connections are assigned to loops in turn. That is not enough, because the number of loops in
// use changes with the data, and the busy connections of a pool may share a loop. After each round
// of traffic, a loop therefore passes active connections to loops that have fewer.

const (
	// minBalancedReads is the number of socket reads per round below which a loop keeps its
	// connections.
	minBalancedReads = 16
	// A loop tolerates a surplus of one connection plus 1/imbalanceShare of its own, so that random
	// variation moves few.
	imbalanceShare = 8
)

// loopsInUse returns the loops that should have connections. Requests for cached keys are cheapest
// on few loops, where more clients share each log write. A cold read takes twice the CPU time, so a
// store that exceeds its cache uses all loops.
func (d *epollDriver) loopsInUse(store *engine.Store) []*loop {
	if n := d.srv.conf.IOThreads(); n < len(d.loops) && !store.ExceedsCache() {
		return d.loops[:n]
	}
	return d.loops
}

// pick chooses the loop for the next connection.
func (d *epollDriver) pick(store *engine.Store) *loop {
	if d.next = (d.next + 1) % len(d.loopsInUse(store)); d.next > 0 {
		d.spread.Store(true)
	}
	return d.loops[d.next]
}

// balance moves connections that were active in the current round to less loaded loops. A loop that
// is no longer in use gives up all of them. The commit group must be empty.
func (l *loop) balance() {
	loops := l.driver.loopsInUse(l.x.store)
	l.x.setLoops(len(loops))
	l.load.Store(int64(l.traffic.clients))
	inUse := slices.Contains(loops, l)
	if inUse && l.traffic.requests < minBalancedReads || l.stopRequested.Load() {
		return
	}
	for _, c := range l.conns {
		if c == nil || !l.traffic.counted(&c.requestCounter) || !c.movable() {
			continue
		}
		target := slices.MinFunc(loops, func(a, b *loop) int { return cmp.Compare(a.load.Load(), b.load.Load()) })
		if own := l.load.Load(); inUse && own-target.load.Load() <= 1+own/imbalanceShare {
			return
		}
		l.move(c, target)
	}
}

// movable reports whether the connection only waits for input, so that none of the loop's lists
// refers to it.
func (c *conn) movable() bool {
	return c.phase == serving && c.v == ran && !c.dirty && !c.queued && !c.more && !c.finish && !c.eof &&
		c.pending() == 0 && !c.fetches.Pending()
}

// move passes a movable connection to another loop. Messages about it that still reach l are
// forwarded; see receive.
func (l *loop) move(c *conn, target *loop) {
	// Either the target sees this count before it stops, or l sees that it is stopping.
	target.arriving.Add(1)
	if target.stopRequested.Load() || l.ctl(unix.EPOLL_CTL_DEL, c.fd, 0, 0) != nil {
		target.arriving.Add(-1)
		target.notify()
		return
	}
	l.conns[c.fd] = nil
	l.open--
	l.load.Add(-1)
	target.load.Add(1)
	l.driver.spread.Store(true)
	l.x.stats.Add(stats.Moves, 1)
	c.gen, c.requestCounter, c.lags = 0, requestCounter{}, false
	c.loop.Store(target) // l must not access c from here on
	target.post(message{c: c, kind: msgMoved})
}
