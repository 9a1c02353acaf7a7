package proxy

import (
	"container/list"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// A node serves blocked clients in arrival order, but that order ends with its role or its slot.
// The proxy therefore also queues the blocking pops of each key. After a disruption, a pop is sent
// only once a node confirms that its predecessor waits there, or that one has ended. Without a
// disruption, no pop waits for another.

const (
	// disruptionTime is how long after a failure new pops also wait for their turn. It must end,
	// because the pops of a busy key would otherwise run one at a time indefinitely.
	disruptionTime = 2 * time.Second
	// minTurnPoll is the first delay before a node is asked again about a predecessor.
	minTurnPoll = 200 * time.Microsecond
)

type waitKey struct {
	db   int64
	name string
}

// arrivals holds the running blocking pops of all sessions.
type arrivals struct {
	mu     sync.Mutex // also guards the queues and the waiters
	queues map[waitKey]*waitQueue
}

type waitQueue struct {
	key       waitKey
	waiters   list.List     // of *waiter, in arrival order
	disrupted time.Duration // the clock value of a waiter's last failure, or 0
}

// waiter is a blocking pop.
type waiter struct {
	entries []waitEntry
	ordered bool // it awaits its turn
	last    placement
	changed chan struct{} // if set, closed when last changes or the pop ends

	waitingSince time.Duration // a clock value, or 0; belongs to the session
}

type waitEntry struct {
	queue *waitQueue
	at    *list.Element
}

// placement describes an attempt that has been sent and has not failed. It is zero without one.
type placement struct {
	to      wire.Hop
	process string
	connID  int64         // on the node; 0 if the attempt needs no confirmation
	sent    time.Duration // a clock value
}

// add queues a pop on the arguments at the given indexes.
func (a *arrivals) add(db int64, args [][]byte, indexes []int) *waiter {
	w := new(waiter)
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, i := range indexes {
		key := waitKey{db, string(args[i])}
		q := a.queues[key]
		if q == nil {
			q = &waitQueue{key: key}
			a.queues[key] = q
		} else if q.waiters.Back().Value == w { // a repeated key
			continue
		}
		w.entries = append(w.entries, waitEntry{q, q.waiters.PushBack(w)})
	}
	return w
}

func (a *arrivals) remove(w *waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range w.entries {
		if e.queue.waiters.Remove(e.at); e.queue.waiters.Len() == 0 {
			delete(a.queues, e.queue.key)
		}
	}
	w.setLocked(placement{})
}

func (w *waiter) setLocked(p placement) {
	if w.last = p; w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}

func (a *arrivals) noteSent(w *waiter, p placement) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w.setLocked(p)
}

func (a *arrivals) noteFailure(w *waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w.ordered = true
	for _, e := range w.entries {
		e.queue.disrupted = clock()
	}
	w.setLocked(placement{})
}

// predecessor is the state of the waiter before another one in a queue.
type predecessor struct {
	placement
	changed <-chan struct{}
}

// predecessors returns those that w must await before it is sent to a process, and whether w's
// own attempt needs a confirmation.
func (a *arrivals) predecessors(w *waiter, process string) (all []predecessor, ordered bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range w.entries {
		if before := e.at.Prev(); before != nil {
			last := before.Value.(*waiter).last
			elsewhere := last.sent != 0 && last.process != process
			recent := e.queue.disrupted != 0 && clock()-e.queue.disrupted < disruptionTime
			if elsewhere && !w.ordered { // it has not noticed yet that its slot has moved
				e.queue.disrupted = clock()
			}
			w.ordered = w.ordered || elsewhere || recent
		}
	}
	for _, e := range w.entries {
		if before := e.at.Prev(); before != nil && w.ordered {
			p := before.Value.(*waiter)
			if p.changed == nil {
				p.changed = make(chan struct{})
			}
			all = append(all, predecessor{p.last, p.changed})
		}
	}
	return all, w.ordered
}

// executeInTurn is like execute, but queues a blocking pop. s.keys must hold the indexes of its
// keys.
func (s *session) executeInTurn(o *op) error {
	if o.timeout != nil && o.effect&once != 0 {
		o.waiter = s.arrivals.add(s.database(), o.args, s.keys)
		defer s.arrivals.remove(o.waiter)
	}
	return s.execute(o)
}

// takeTurn prepares the attempt of a blocking pop, which has been aimed at to. If it has had to
// wait, it returns false, and the caller must aim again at next.
func (s *session) takeTurn(o *op, to wire.Hop) (ready bool, next wire.Hop, err error) {
	w, l := o.waiter, o.link
	all, ordered := s.arrivals.predecessors(w, l.process)
	for _, p := range all {
		if s.turnBudget(o) <= 0 {
			break
		}
		placed := p.sent != 0 && p.process == l.process
		if placed && p.connID != 0 {
			if placed, err = s.isWaiting(l, p.connID); err != nil {
				return false, to, err
			}
		}
		if !placed {
			o.timeout.start()
			next, err = s.awaitPredecessor(o, p, to)
			return false, next, err
		}
	}
	attempt := placement{to: to, process: l.process}
	if ordered {
		if attempt.connID, err = s.askNumber(l, "ID"); err != nil {
			return false, to, err
		}
	}
	attempt.sent, w.waitingSince = clock(), 0
	s.arrivals.noteSent(w, attempt)
	return true, to, nil
}

// turnBudget returns how much longer a pop may wait for its turn. A predecessor that makes no
// progress, as on a paused node, must not make it fail or exceed its timeout.
func (s *session) turnBudget(o *op) time.Duration {
	if o.waiter.waitingSince == 0 {
		o.waiter.waitingSince = clock()
	}
	if s.client.gone.Err() != nil {
		return 0
	}
	return min(o.waiter.waitingSince+s.o.RetryFor*3/4-clock(), o.timeout.remaining(o.args))
}

// awaitPredecessor waits until p may be in place, and returns the node to try next.
func (s *session) awaitPredecessor(o *op, p predecessor, to wire.Hop) (wire.Hop, error) {
	delay := s.turnBudget(o)
	switch {
	case p.sent == 0: // it is waiting for its own turn, or for a node
	case p.process == o.link.process: // its request is on the way
		delay = min(delay, max(minTurnPoll, (clock()-p.sent)/2), maxBackoff)
	case p.to.Addr != to.Addr && (p.sent > o.waiter.waitingSince || p.connID != 0 && !to.Ask): // it has found the owner
		delay, to = minTurnPoll, p.to
	default: // either it or this session has an outdated owner
		if delay = min(delay, maxBackoff); !to.Ask {
			to.Addr = s.target(s.cluster.view.Load(), o.slot)
		}
	}
	if s.lowerFence(); s.out.Flush() != nil {
		return to, errClientGone
	}
	s.outMu.Unlock()
	defer s.outMu.Lock()
	select {
	case <-p.changed:
	case <-s.client.gone.Done():
	case <-time.After(delay):
	}
	return to, nil
}

// isWaiting reports whether another connection to l's node is blocked on keys.
func (s *session) isWaiting(l *link, connID int64) (bool, error) {
	n, err := s.askNumber(l, "WAITING", strconv.FormatInt(connID, 10))
	return n == 1, err
}

// askNumber runs a subcommand of CAIRN.PROXY. It returns 0 if the node does not have it.
func (s *session) askNumber(l *link, args ...string) (int64, error) {
	l.send(words(slices.Concat([]string{"CAIRN.PROXY"}, args)...))
	v, err := s.buffer(l)
	if err != nil {
		return 0, retryError{cause: err}
	}
	defer s.discard(v)
	return v.int(), nil
}
