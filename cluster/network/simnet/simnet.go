// Package simnet is an in-memory IP network for tests, with latency, slow links, partitions,
// pauses and crashes. It is not a stable API.
//
// All waits are on channels and timers, so the network runs in the virtual time of
// testing/synctest as well as in real time. Faults follow TCP and UDP as an application sees them:
// a partition drops datagrams, stalls streams without an error, and lets dials time out. After the
// partition, a stream resumes at its next retransmission.
package simnet

import (
	"net/netip"
	"sync"
	"time"
)

// Net is a network of hosts. Faults apply to IP addresses, so they outlast a restart of the host.
// It is safe for concurrent use.
type Net struct {
	latency time.Duration

	// mu guards the network and all of its hosts and sockets. It is never held while waiting.
	mu     sync.Mutex
	hosts  map[netip.Addr]*Host
	cut    map[path]bool
	rate   map[path]int // bytes per second
	paused map[netip.Addr]bool
	delay  map[netip.Addr]time.Duration
	queues map[*queue]struct{} // all queues that have a reader
	// resumed is signaled when a host resumes or crashes.
	resumed signal
}

// path is one direction between two hosts.
type path struct{ from, to netip.Addr }

// New returns a network with the given one-way latency between hosts.
func New(latency time.Duration) *Net {
	return &Net{
		latency: latency,
		hosts:   make(map[netip.Addr]*Host),
		cut:     make(map[path]bool),
		rate:    make(map[path]int),
		paused:  make(map[netip.Addr]bool),
		delay:   make(map[netip.Addr]time.Duration),
		queues:  make(map[*queue]struct{}),
	}
}

// Cut blocks the traffic from one host to another. The opposite direction is unaffected.
func (n *Net) Cut(from, to netip.Addr) {
	n.change(func() { n.cut[path{from, to}] = true })
}

// Partition blocks all traffic between two sets of hosts, in both directions.
func (n *Net) Partition(left, right []netip.Addr) {
	n.change(func() {
		for _, l := range left {
			for _, r := range right {
				n.cut[path{l, r}], n.cut[path{r, l}] = true, true
			}
		}
	})
}

// Throttle limits each stream from one host to another to a number of bytes per second. As with
// fair queuing, a busy stream delays neither other streams nor datagrams.
func (n *Net) Throttle(from, to netip.Addr, rate int) {
	n.change(func() { n.rate[path{from, to}] = rate })
}

// Heal undoes every Cut, Partition and Throttle. Buffered data still leaves at the old rate.
func (n *Net) Heal() {
	n.change(func() {
		now := time.Now()
		for q := range n.queues {
			q.retransmit(now)
		}
		clear(n.cut)
		clear(n.rate)
	})
}

// Pause holds all traffic to and from a host until Resume. Nothing is lost, and the host's
// listeners still complete connections, as the kernel does for a stopped process.
func (n *Net) Pause(host netip.Addr) { n.change(func() { n.paused[host] = true }) }

// Resume undoes Pause.
func (n *Net) Resume(host netip.Addr) {
	n.change(func() {
		delete(n.paused, host)
		n.resumed.notify()
	})
}

// Delay adds d to the latency of everything that a host sends or receives from now on. It replaces
// the previous delay.
func (n *Net) Delay(host netip.Addr, d time.Duration) { n.change(func() { n.delay[host] = d }) }

// change applies a fault. Data that has arrived by now is unaffected by it.
func (n *Net) change(apply func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	for q := range n.queues {
		q.deliver(now)
	}
	apply()
	for q := range n.queues {
		if len(q.inFlight) > 0 {
			q.changed.notify()
		}
	}
}

// transit returns the one-way latency of a path.
func (n *Net) transit(p path) time.Duration {
	if p.from == p.to {
		return 0
	}
	return n.latency + n.delay[p.from] + n.delay[p.to]
}

// signal wakes all goroutines that wait for a change. Net.mu guards it.
type signal struct{ ch chan struct{} }

func (s *signal) notify() {
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// wait releases n.mu until s is signaled, cancel is closed, or the time until has come. A zero time
// never comes.
func (n *Net) wait(s *signal, until time.Time, cancel <-chan struct{}) {
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	signaled := s.ch
	n.mu.Unlock()
	defer n.mu.Lock()
	var timeout <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case <-signaled:
	case <-timeout:
	case <-cancel:
	}
}

// earliest returns the earlier of two times, ignoring a zero time.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func expired(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }
