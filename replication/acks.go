package replication

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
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

// Rule determines which replicas a primary's replies wait for. With the zero value, they wait only
// for replication-acks, for which any replica counts.
type Rule struct {
	// Wait lists the awaited replicas; see gate.go.
	Wait []string
	// If Bound is set, replication-acks needs every replica in Wait, and Members must be at least
	// the requested number of replicas.
	Bound   bool
	Members int
	// Without replication-acks, AnyLag lifts the limit on their lag, and Stopping lists those that
	// may not lag at all.
	AnyLag   bool
	Stopping []string
	// Outside lists the replicas that WAIT and WAITAOF do not count until they are in the in-sync
	// set, because a failover would not promote them.
	Outside []string
}

// ackState holds a replica's acknowledged offsets, indexed by Level.
type ackState [levels]engine.Offset

// Acks tracks the offsets that the connected replicas have acknowledged.
type Acks struct {
	mu sync.Mutex
	// replicas holds the streaming replicas by node ID, so a replica that reconnects before its old
	// connection has ended counts once.
	replicas map[string]*acked
	departed map[string]ackState // see position
	rule     Rule
	waiters  []*ackWaiter
	waiting  [levels]int // number of waiters per level
	closed   bool
	demanded bool // see TakeDemand
	watcher  chan struct{}
	gate
}

// acked holds the offsets that a node has acknowledged on its newest connection.
type acked struct {
	s     *session
	state ackState
	once  byte // flags of acknowledgements that are requested with the next frame
}

type ackWaiter struct {
	off   engine.Offset
	n     int
	ids   []string // replicas that must have off, in addition to any n
	level Level
	// gated waits for the gate instead, and inSync for all awaited replicas.
	gated, inSync bool
	fn            func(error)
}

// Count returns how many replicas have the log up to off.
func (a *Acks) Count(off engine.Offset, level Level) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.count(off, level)
}

// SetRule changes which replicas count, with immediate effect.
func (a *Acks) SetRule(r Rule) {
	a.mu.Lock()
	a.rule = r
	due := a.due()
	a.mu.Unlock()
	for _, w := range due {
		w.fn(nil)
	}
}

// Counts reports whether WAIT counts a replica; see Rule.Outside.
func (a *Acks) Counts(id string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !slices.Contains(a.rule.Outside, id)
}

// Watch signals ch when a replica connects or disconnects, or may start to lag, and when a caller
// starts to wait for a number of replicas.
func (a *Acks) Watch(ch chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.watcher = ch
}

// TakeDemand reports whether WAIT or WAITAOF has waited since the last call, or is waiting.
func (a *Acks) TakeDemand() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	demanded := a.demanded
	a.demanded = slices.ContainsFunc(a.waiters, (*ackWaiter).counts)
	return demanded
}

// counts reports whether w is a WAIT or WAITAOF.
func (w *ackWaiter) counts() bool { return w.n > 0 && w.level != Stable }

// reached reports whether n replicas have the log up to off. The caller must hold mu. The same
// applies to satisfied, boundReached, due, count and reachedBy.
func (a *Acks) reached(off engine.Offset, n int, level Level) bool {
	if level == Stable && a.rule.Bound {
		return a.boundReached(n) >= off
	}
	return a.count(off, level) >= n
}

func (a *Acks) satisfied(w *ackWaiter) bool {
	if w.gated {
		return a.isOpen(w.off, time.Now())
	}
	if w.inSync {
		return a.inSyncHave(w.off, w.level)
	}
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
		least = min(least, a.position(id)[Stable])
	}
	return least
}

// due removes and returns the waiters that are satisfied.
func (a *Acks) due() (due []*ackWaiter) {
	a.noteOpen()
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
	for id, r := range a.replicas {
		if r.state[level] >= off && !slices.Contains(a.rule.Outside, id) {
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
	return a.reachedBy(n, level)
}

func (a *Acks) reachedBy(n int, level Level) engine.Offset {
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
	if w.counts() {
		a.demanded = true
		wake.Notify(a.watcher)
	}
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
	return a.await(ctx, &ackWaiter{off: off, ids: ids, level: level})
}

// await blocks until w is satisfied, or ctx ends.
func (a *Acks) await(ctx context.Context, w *ackWaiter) error {
	done := make(chan error, 1)
	w.fn = func(err error) { done <- err }
	cancel := a.register(w)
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

// RequestOnce makes the replicas bring their current offsets to a level, and acknowledge them.
func (a *Acks) RequestOnce(level Level) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requestOnce(level)
}

func (a *Acks) requestOnce(level Level) {
	for _, r := range a.replicas {
		r.once |= ackFlags[level]
		r.s.requestAck()
	}
}

// ackFlags holds the frame flag that requests an acknowledgement at each level.
var ackFlags = [levels]byte{flagAckWritten, flagAckStable, flagAckSynced}

// wanted returns the flags for a session's next frame.
func (a *Acks) wanted(s *session) (flags byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for l, n := range a.waiting {
		if n > 0 {
			flags |= ackFlags[l]
		}
	}
	if r := a.find(s); r != nil {
		flags, r.once = flags|r.once, 0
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
	if has, ok := a.departed[s.hello.nodeID]; ok && has[Written] > s.hello.end {
		delete(a.departed, s.hello.nodeID) // it has lost a part of its log
	}
	wake.Notify(a.watcher)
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
	if r := a.find(s); r != nil {
		a.depart(s.hello.nodeID, r.state)
		delete(a.replicas, s.hello.nodeID)
		wake.Notify(a.watcher)
	}
	due := a.due()
	a.mu.Unlock()
	for _, w := range due {
		w.fn(nil)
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
