package replication

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/cairndb/cairn/engine"
)

// Level is the durability that an offset must have on a replica to count as acknowledged.
type Level uint8

// Acknowledgement levels.
const (
	// Written means written to the replica's log, as with appendfsync no (WAIT).
	Written Level = iota
	// Stable means stable under the replica's appendfsync policy (replication-acks).
	Stable
	// Synced means synced to the replica's disk (WAITAOF).
	Synced
	levels
)

// Rule determines which replicas count at level Stable. With the zero value, any replica counts.
type Rule struct {
	// If Bound is set, an offset is acknowledged only when every replica in Wait has it and Members
	// is at least the requested number of replicas. Members may include replicas that are about to
	// be dropped from Wait.
	Bound   bool
	Wait    []string
	Members int
}

func (r *Rule) equal(o *Rule) bool {
	return r.Bound == o.Bound && r.Members == o.Members && slices.Equal(r.Wait, o.Wait)
}

// ackState holds a replica's acknowledged offsets, indexed by Level.
type ackState [levels]engine.Offset

// Acks tracks the offsets that the connected replicas have acknowledged.
type Acks struct {
	mu sync.Mutex
	// replicas holds the streaming replicas by node ID, so a replica that reconnects before its old
	// connection has ended counts once.
	replicas map[string]*acked
	departed map[string]engine.Offset // see Manager.LastWritten
	rule     Rule
	waiters  []*ackWaiter
	waiting  [levels]int // number of waiters per level
	closed   bool
}

// acked holds the offsets that a node has acknowledged on its newest connection.
type acked struct {
	s     *session
	state ackState
}

type ackWaiter struct {
	off   engine.Offset
	n     int
	ids   []string // replicas that must have off, in addition to any n
	level Level
	fn    func(error)
}

// Count returns how many replicas have the log up to off.
func (a *Acks) Count(off engine.Offset, level Level) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.count(off, level)
}

// SetRule changes which replicas count at level Stable, with immediate effect.
func (a *Acks) SetRule(r Rule) {
	a.mu.Lock()
	if a.rule.equal(&r) {
		a.mu.Unlock()
		return
	}
	a.rule = r
	due := a.due()
	a.mu.Unlock()
	for _, w := range due {
		w.fn(nil)
	}
}

// reached reports whether n replicas have the log up to off. The caller must hold mu. The same
// applies to satisfied, boundReached, due and count.
func (a *Acks) reached(off engine.Offset, n int, level Level) bool {
	if level == Stable && a.rule.Bound {
		return a.boundReached(n) >= off
	}
	return a.count(off, level) >= n
}

func (a *Acks) satisfied(w *ackWaiter) bool {
	for _, id := range w.ids {
		if r := a.replicas[id]; r == nil || r.state[w.level] < w.off {
			return false
		}
	}
	return a.reached(w.off, w.n, w.level)
}

// boundReached returns the highest offset acknowledged by all replicas that the rule waits for.
func (a *Acks) boundReached(n int) engine.Offset {
	if a.rule.Members < max(n, 1) || len(a.rule.Wait) == 0 {
		return 0
	}
	least := engine.Offset(math.MaxUint64)
	for _, id := range a.rule.Wait {
		r := a.replicas[id]
		if r == nil {
			return 0
		}
		least = min(least, r.state[Stable])
	}
	return least
}

// due removes and returns the waiters that are satisfied.
func (a *Acks) due() (due []*ackWaiter) {
	a.waiters = slices.DeleteFunc(a.waiters, func(w *ackWaiter) bool {
		ok := a.satisfied(w)
		if ok {
			due = append(due, w)
			a.waiting[w.level]--
		}
		return ok
	})
	return due
}

func (a *Acks) count(off engine.Offset, level Level) (n int) {
	for _, r := range a.replicas {
		if r.state[level] >= off {
			n++
		}
	}
	return n
}

// Reached returns the highest offset acknowledged by n replicas, or by all replicas that the rule
// names. It returns 0 if there are too few replicas.
func (a *Acks) Reached(n int, level Level) engine.Offset {
	a.mu.Lock()
	defer a.mu.Unlock()
	if level == Stable && a.rule.Bound {
		return a.boundReached(n)
	}
	if n < 1 || n > len(a.replicas) {
		return 0
	}
	offs := make([]engine.Offset, 0, 8) // stack-allocated, because this is a hot path
	for _, r := range a.replicas {
		offs = append(offs, r.state[level])
	}
	slices.Sort(offs)
	return offs[len(offs)-n]
}

// least returns the highest offset that all connected replicas have acknowledged. It returns 0 if
// ids is empty, or if one of them is not connected.
func (a *Acks) least(ids []string, level Level) engine.Offset {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(ids) == 0 || slices.ContainsFunc(ids, func(id string) bool { return a.replicas[id] == nil }) {
		return 0
	}
	least := engine.Offset(math.MaxUint64)
	for _, r := range a.replicas {
		least = min(least, r.state[level])
	}
	return least
}

// OnAcked calls fn once: with nil when n replicas have the log up to off, or with ErrClosed if the
// manager is closed first. fn runs on one of the manager's goroutines, or immediately on the
// caller's if the condition already holds, and must not block. cancel unregisters fn and reports
// whether it prevented the call.
func (a *Acks) OnAcked(off engine.Offset, n int, level Level, fn func(error)) (cancel func() bool) {
	return a.register(&ackWaiter{off: off, n: n, level: level, fn: fn})
}

func (a *Acks) register(w *ackWaiter) (cancel func() bool) {
	a.mu.Lock()
	switch {
	case a.satisfied(w):
		a.mu.Unlock()
		w.fn(nil)
		return func() bool { return false }
	case a.closed:
		a.mu.Unlock()
		w.fn(ErrClosed)
		return func() bool { return false }
	}
	a.waiters = append(a.waiters, w)
	a.waiting[w.level]++
	for _, r := range a.replicas {
		r.s.requestAck()
	}
	a.mu.Unlock()
	return func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		i := slices.Index(a.waiters, w)
		if i >= 0 {
			a.waiters = slices.Delete(a.waiters, i, i+1)
			a.waiting[w.level]--
		}
		return i >= 0
	}
}

// Wait blocks until n replicas have the log up to off or ctx ends, and returns how many have it.
// Without an error the count is at least n, even if a replica disconnected after acknowledging.
func (a *Acks) Wait(ctx context.Context, off engine.Offset, n int, level Level) (int, error) {
	done := make(chan error, 1)
	cancel := a.OnAcked(off, n, level, func(err error) { done <- err })
	defer cancel()
	var err error
	select {
	case err = <-done:
		if err == nil {
			return max(n, a.Count(off, level)), nil
		}
	case <-ctx.Done():
		err = ctx.Err()
	}
	return a.Count(off, level), err
}

// WaitAll blocks until all replicas with the given node IDs are connected and have the log up to
// off, or ctx ends.
func (a *Acks) WaitAll(ctx context.Context, off engine.Offset, ids []string, level Level) error {
	done := make(chan error, 1)
	cancel := a.register(&ackWaiter{off: off, ids: ids, level: level, fn: func(err error) { done <- err }})
	defer cancel()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Request makes the replicas acknowledge their current offsets, and all further records, without
// delay until done is called.
func (a *Acks) Request(level Level) (done func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting[level]++
	for _, r := range a.replicas {
		r.s.requestAck()
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.waiting[level]--
	}
}

// RequestOnce makes the replicas acknowledge their current offsets immediately.
func (a *Acks) RequestOnce() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range a.replicas {
		r.s.requestAck()
	}
}

// wanted returns the frame flags that request acknowledgements at the levels that have waiters.
func (a *Acks) wanted() (flags byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for l, n := range a.waiting {
		if n > 0 {
			flags |= [levels]byte{flagAckWritten, flagAckStable, flagAckSynced}[l]
		}
	}
	return flags
}

// join starts counting a replica, replacing any older connection of the same node. leave undoes it.
func (a *Acks) join(s *session) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.replicas == nil {
		a.replicas = map[string]*acked{}
	}
	a.replicas[s.hello.nodeID] = &acked{s: s}
}

// find returns the acknowledged offsets of a session's replica, or nil if the session is not
// counted. The caller holds mu.
func (a *Acks) find(s *session) *acked {
	if r := a.replicas[s.hello.nodeID]; r != nil && r.s == s {
		return r
	}
	return nil
}

func (a *Acks) leave(s *session) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r := a.find(s); r != nil {
		a.depart(s.hello.nodeID, r.state[Written])
		delete(a.replicas, s.hello.nodeID)
	}
}

// update records a replica's acknowledged offsets, which never decrease, and calls the waiters that
// are satisfied.
func (a *Acks) update(s *session, now ackState) {
	a.mu.Lock()
	r := a.find(s)
	if r == nil {
		a.mu.Unlock()
		return
	}
	for l := range r.state {
		r.state[l] = max(r.state[l], now[l])
	}
	due := a.due()
	a.mu.Unlock()
	for _, w := range due {
		w.fn(nil)
	}
}

// of returns a replica's acknowledged offsets.
func (a *Acks) of(s *session) ackState {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r := a.find(s); r != nil {
		return r.state
	}
	return ackState{}
}

// close calls all waiters with ErrClosed.
func (a *Acks) close() {
	a.mu.Lock()
	a.closed = true
	due := a.waiters
	a.waiters = nil
	a.mu.Unlock()
	for _, w := range due {
		w.fn(ErrClosed)
	}
}
