package proxy

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Celery sends SUBSCRIBE without awaiting its confirmation, reads a key on another connection, and
// then waits for a message about that key. On Redis, the subscription is in effect before the read.
// A session that is changing its subscriptions therefore raises a fence, for which the other
// sessions of its application wait. The scheduler may run these before the subscriber has read its
// request, so an idle subscriber keeps a dormant fence, which counts as raised once input arrives.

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
	count   atomic.Int64 // raised and dormant ones
	mu      sync.RWMutex
	raised  map[application][]*fence
	dormant map[int32]*fence // by their keys in sockets
	idle    map[application]int
	lastKey int32
	sockets socketSet
}

func (all *fences) init() {
	all.raised, all.dormant, all.idle = map[application][]*fence{}, map[int32]*fence{}, map[application]int{}
}

// replace raises next and lowers old. Either may be nil.
func (all *fences) replace(old, next *fence) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if next != nil {
		next.deadline = clock() + fenceTimeout
		all.raised[next.owner] = append(all.raised[next.owner], next)
		all.count.Add(1)
	}
	if old != nil {
		rest := slices.DeleteFunc(all.raised[old.owner], func(f *fence) bool { return f == old })
		if all.raised[old.owner] = rest; len(rest) == 0 {
			delete(all.raised, old.owner)
		}
		all.count.Add(-1)
		old.next = next
		close(old.done)
	}
}

// addDormant returns nil if conn cannot be watched. Otherwise f must be raised before remove is
// called, and before conn is read.
func (all *fences) addDormant(f *fence, conn net.Conn) (remove func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for all.lastKey++; all.dormant[all.lastKey] != nil; {
		all.lastKey++
	}
	key := all.lastKey
	if !all.sockets.add(conn, key) {
		return nil
	}
	all.dormant[key] = f
	all.idle[f.owner]++
	all.count.Add(1)
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.sockets.remove(conn)
		delete(all.dormant, key)
		if all.idle[f.owner]--; all.idle[f.owner] == 0 {
			delete(all.idle, f.owner)
		}
		all.count.Add(-1)
	}
}

// of returns an application's fences, and the deadline of each.
func (all *fences) of(owner application) (found []*fence, deadlines []time.Duration) {
	all.mu.RLock()
	defer all.mu.RUnlock()
	for _, f := range all.raised[owner] {
		found, deadlines = append(found, f), append(deadlines, f.deadline)
	}
	if all.idle[owner] > 0 {
		for _, key := range all.sockets.readable() {
			if f := all.dormant[key]; f != nil && f.owner == owner {
				found, deadlines = append(found, f), append(deadlines, clock()+fenceTimeout)
			}
		}
	}
	return found, deadlines
}

func (s *session) newFence() *fence {
	return &fence{owner: application{s.ip, s.userName()}, done: make(chan struct{})}
}

func (s *session) raiseFence() {
	if s.fence == nil {
		s.replaceFence(s.newFence())
	}
}

func (s *session) lowerFence() {
	if s.fence != nil {
		s.replaceFence(nil)
	}
}

func (s *session) replaceFence(next *fence) {
	s.fences.replace(s.fence, next)
	s.fence, s.subscribing = next, false
}

// readFenced reads only input that has already arrived. If there is none, it waits for some.
func (s *session) readFenced() error {
	n, err := s.client.read(s.in.Space(minRead), fenceDelay)
	if s.in.Filled(n); n > 0 {
		s.replaceFence(s.newFence())
	} else if err == nil {
		return s.awaitInputFenced()
	}
	return err
}

func (s *session) awaitInputFenced() error {
	s.client.setIdle()
	defer s.client.setBusy()
	next := s.newFence()
	remove := s.fences.addDormant(next, s.client.conn)
	switch {
	case s.client.hasInput():
		if s.replaceFence(next); remove != nil {
			remove()
		}
		return nil
	case remove == nil:
		s.lowerFence()
		return s.readUnlocked()
	}
	s.lowerFence()
	s.outMu.Unlock()
	s.client.awaitInput()
	s.fences.replace(nil, next) // starts the timeout even if a stalled message holds outMu
	remove()
	s.outMu.Lock()
	s.fence = next
	return nil
}

// awaitFences waits until the subscriptions that the client's application has requested are in
// effect.
func (s *session) awaitFences() {
	if s.fences.count.Load() == 0 || s.subscription != nil || s.fence != nil {
		return
	}
	found, deadlines := s.fences.of(application{s.ip, s.userName()})
	for n, f := range found {
		timeout := time.After(deadlines[n] - clock())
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
