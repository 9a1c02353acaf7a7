package proxy

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Celery sends SUBSCRIBE without awaiting its confirmation, reads a key on another connection, and
// then waits for a message about that key. On Redis, the subscription is in effect before the read.
// A session that is changing its subscriptions therefore raises a fence, for which the other
// sessions of its application wait.

const (
	// fenceTimeout keeps a stalled subscriber or node from blocking the application.
	fenceTimeout = 2 * time.Second
	// fenceDelay is how long a session looks for further input before it lowers its fence.
	fenceDelay = 100 * time.Microsecond
	// maxRenewals is the number of reads that may precede the input for which a session waits.
	maxRenewals = 32
)

type application struct {
	ip   netip.Addr
	user string
}

// fence covers the input of one read.
type fence struct {
	owner    application
	deadline time.Duration // a clock value
	done     chan struct{}
	next     *fence // for the input that had already arrived; set before done is closed
}

type fences struct {
	count  atomic.Int64
	mu     sync.Mutex
	raised map[application][]*fence
}

func (s *session) raiseFence() {
	if s.fence == nil {
		s.renewFence()
	}
}

func (s *session) renewFence() {
	s.replaceFence(&fence{owner: application{s.ip, s.userName()}, deadline: clock() + fenceTimeout, done: make(chan struct{})})
}

func (s *session) lowerFence() {
	if s.fence != nil {
		s.replaceFence(nil)
	}
}

func (s *session) replaceFence(next *fence) {
	all := &s.fences
	all.mu.Lock()
	defer all.mu.Unlock()
	if next != nil {
		all.raised[next.owner] = append(all.raised[next.owner], next)
		all.count.Add(1)
	}
	if old := s.fence; old != nil {
		rest := slices.DeleteFunc(all.raised[old.owner], func(f *fence) bool { return f == old })
		if all.raised[old.owner] = rest; len(rest) == 0 {
			delete(all.raised, old.owner)
		}
		all.count.Add(-1)
		old.next = next
		close(old.done)
	}
	s.fence, s.subscribing = next, false
}

// readFenced reads only input that has already arrived, and lowers the fence if there is none.
func (s *session) readFenced() error {
	n, err := s.client.read(s.in.Space(minRead), fenceDelay)
	switch s.in.Filled(n); {
	case n > 0 && s.subscribing:
		s.renewFence()
	case n > 0 || isQuiet(s.client.conn): // otherwise the delay ended before the read started
		s.lowerFence()
	}
	return err
}

// awaitFences waits until the subscriptions that the client's application has requested are in
// effect.
func (s *session) awaitFences() {
	all := &s.fences
	if all.count.Load() == 0 || s.subscription != nil || s.fence != nil {
		return
	}
	all.mu.Lock()
	raised := slices.Clone(all.raised[application{s.ip, s.userName()}])
	all.mu.Unlock()
	for _, f := range raised {
		timeout := time.After(f.deadline - clock())
		for i := 0; f != nil && i < maxRenewals; i++ {
			select {
			case <-f.done:
				f = f.next
			case <-timeout:
				f = nil
			}
		}
	}
}
