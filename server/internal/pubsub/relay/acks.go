package relay

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// ackTimeout is how long a client waits for an unresponsive peer.
const ackTimeout = time.Second

// acks tracks a peer's acknowledgements of ascending sequence numbers. After a timeout, nothing
// waits for the peer until it has caught up, so that a hung peer delays clients only once.
type acks struct {
	mu      sync.Mutex
	acked   uint64
	overdue uint64 // the last sequence number whose wait timed out
	failed  bool   // the stream or the attempt to open it has failed
	waits   []ackWait
}

type ackWait struct {
	seq     uint64
	barrier *barrier
	timeout *time.Timer
}

// await makes b wait until the peer has acknowledged seq.
func (a *acks) await(b *barrier, seq uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.settled(seq) {
		return
	}
	b.pending.Add(1)
	a.waits = append(a.waits, ackWait{seq, b, time.AfterFunc(ackTimeout, func() {
		a.update(func() { a.overdue = max(a.overdue, seq) })
	})})
}

// settled reports whether there is no reason to wait for seq. The caller holds mu.
func (a *acks) settled(seq uint64) bool { return a.acked >= seq || a.failed || a.acked < a.overdue }

func (a *acks) reached(seq uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.acked >= seq
}

func (a *acks) ack(seq uint64) { a.update(func() { a.acked = max(a.acked, seq) }) }

func (a *acks) setFailed(failed bool) { a.update(func() { a.failed = failed }) }

// update applies a change, and ends the waits that it settles.
func (a *acks) update(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
	a.waits = slices.DeleteFunc(a.waits, func(w ackWait) bool {
		if !a.settled(w.seq) {
			return false
		}
		w.timeout.Stop()
		w.barrier.release()
		return true
	})
}

// barrier waits for the acknowledgements of several peers.
type barrier struct {
	pending atomic.Int32 // includes the creator until it calls wait
	done    chan struct{}
}

func newBarrier() *barrier {
	b := &barrier{done: make(chan struct{})}
	b.pending.Store(1)
	return b
}

func (b *barrier) release() {
	if b.pending.Add(-1) == 0 {
		close(b.done)
	}
}

// wait returns a channel that is closed once all waits have ended, or nil if they have.
func (b *barrier) wait() <-chan struct{} {
	b.release()
	return unlessClosed(b.done)
}

func unlessClosed(done <-chan struct{}) <-chan struct{} {
	select {
	case <-done:
		return nil
	default:
		return done
	}
}
