package engine

import (
	"sync"
	"sync/atomic"
	"time"
)

// The store's background workers look after their work ten times a second while records are
// committed, and rest while none are: only a commit makes a key expire earlier than is known,
// leaves something to reclaim, or fills memtables. So the next commit wakes them, and costs no more
// than a look at a flag while they are awake.

// restMost is how long a worker rests at most: the clock may be set, and others fill the disk.
const restMost = time.Second

// restEpoch is what rests end in step with, so that all workers wake together.
var restEpoch = time.Now()

// rests are where workers wait for the next commit.
type rests struct {
	any  atomic.Bool
	mu   sync.Mutex
	ends chan struct{} // closed by the next commit, nil if nobody rests
}

// NextCommit returns a channel that the next commit closes, for a worker that rests until then.
func (s *Store) NextCommit() <-chan struct{} { return s.rests.begin() }

func (r *rests) begin() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ends == nil {
		r.ends = make(chan struct{})
		r.any.Store(true)
	}
	return r.ends
}

// end wakes all resting workers. It is called after the change that they look for.
func (r *rests) end() {
	if !r.any.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ends != nil {
		close(r.ends)
		r.ends = nil
		r.any.Store(false)
	}
}

// pacer tells a worker when to look.
type pacer struct {
	s    *Store
	poll time.Duration // between two looks, at least
	// seen is what was published at the last look. The log's end is further while a record that is in
	// the log is not known to the workers yet: a worker that remembered that end would never look at
	// the record.
	seen Offset
	// changed: records were committed since the look before.
	changed bool
}

// wait returns when the worker should look again, after a poll if it is busy or records were
// committed since its last look, and else when that is so, or after a time. It reports false when
// the store closes.
func (p *pacer) wait(busy bool, most time.Duration) bool {
	if !busy && p.s.published.Load() == p.seen {
		most = min(most, restMost-time.Since(restEpoch)%restMost)
		if ends := p.s.rests.begin(); p.s.published.Load() == p.seen && !p.sleep(max(most, p.poll), ends) {
			return false
		}
	}
	if busy || p.s.published.Load() != p.seen {
		if !p.sleep(p.poll, nil) {
			return false
		}
	}
	end := p.s.published.Load()
	p.changed, p.seen = end != p.seen, end
	p.s.looks.Add(1)
	return true
}

// sleep waits for a time, or for less if wake is closed, and reports false when the store closes.
func (p *pacer) sleep(d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-p.s.stop:
		return false
	}
	return true
}
