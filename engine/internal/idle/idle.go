// Package idle lets the background workers of a store sleep while there are no commits.
//
// The workers poll ten times a second while there are commits, and sleep otherwise: only a commit
// can make a key expire earlier than expected, create garbage or fill memtables. The next commit
// wakes them. While they are awake, this costs a commit only one flag check.
package idle

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// MaxSleep limits how long a worker sleeps, because the clock may be changed and other processes
// may fill the disk.
const MaxSleep = time.Second

// epoch aligns the workers' idle timeouts, so that they all wake together.
var epoch = time.Now()

// Waiters lets workers wait for the next commit.
type Waiters struct {
	published *atomic.Uint64
	stop      <-chan struct{}
	polls     atomic.Uint64

	any        atomic.Bool
	mu         sync.Mutex
	nextCommit chan struct{} // closed by the next commit; nil if there are no waiters
}

// Init prepares w. published is the log offset up to which commits are visible to workers, and
// closing stop ends all waits.
func (w *Waiters) Init(published *atomic.Uint64, stop <-chan struct{}) {
	w.published, w.stop = published, stop
}

// Polls returns the number of polls by all workers.
func (w *Waiters) Polls() uint64 { return w.polls.Load() }

// NextCommit returns a channel that is closed by the next Wake.
func (w *Waiters) NextCommit() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nextCommit == nil {
		w.nextCommit = make(chan struct{})
		w.any.Store(true)
	}
	return w.nextCommit
}

// Wake wakes all idle workers. It must be called after the change is visible to them.
func (w *Waiters) Wake() {
	if !w.any.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nextCommit != nil {
		close(w.nextCommit)
		w.nextCommit = nil
		w.any.Store(false)
	}
}

// Poller schedules the polls of a worker.
type Poller struct {
	w        *Waiters
	Interval time.Duration // minimum interval between polls
	// Early, if not nil, cuts the interval short.
	Early <-chan struct{}
	// seen is the published offset at the last poll. The end of the log cannot be used instead: it
	// advances before a record is visible to workers, so a worker could miss that record.
	seen uint64
	// Changed is set if there were commits between the last two polls.
	Changed bool
}

// Poller returns a Poller for one worker.
func (w *Waiters) Poller(interval time.Duration) Poller { return Poller{w: w, Interval: interval} }

// Wait blocks until the next poll is due. If the worker is busy or there were commits since its
// last poll, that is after one poll interval. Otherwise it first waits for a commit, or until
// timeout. It returns false if the store is closing.
func (p *Poller) Wait(busy bool, timeout time.Duration) bool {
	if !busy && p.w.published.Load() == p.seen {
		timeout = min(timeout, MaxSleep-time.Since(epoch)%MaxSleep)
		if ends := p.w.NextCommit(); p.w.published.Load() == p.seen && !p.Sleep(max(timeout, p.Interval), ends) {
			return false
		}
	}
	if busy || p.w.published.Load() != p.seen {
		if !p.Sleep(p.Interval, p.Early) {
			return false
		}
	}
	end := p.w.published.Load()
	p.Changed, p.seen = end != p.seen, end
	p.w.polls.Add(1)
	return true
}

// Sleep waits for d or until wake is closed. It returns false if the store is closing.
func (p *Poller) Sleep(d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-p.w.stop:
		return false
	}
	return true
}

// ContextUntil returns a context that is canceled when stop is closed.
func ContextUntil(stop <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		select {
		case <-stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
