package engine

import (
	"sync"
	"sync/atomic"
	"time"
)

// commitQueue lists, in log order, the commits that are being published. They publish concurrently,
// but return in order, so the published offset covers every commit that has returned.
type commitQueue struct {
	s *Store
	// commitMu is the commit mutex. It orders the commits that share the publish lock.
	commitMu sync.Mutex
	heldFor  atomic.Int64 // total time under commitMu, in nanoseconds

	mu         sync.Mutex // guards the list and its entries
	head, tail *Txn

	observers observers
}

// queuedCommit is a transaction's entry in the commitQueue.
type queuedCommit struct {
	end      Offset
	next     *Txn
	waiting  bool // it is published, but an earlier commit is not
	finished sync.WaitGroup
}

// processStart is the origin for timing commits. time.Since reads one clock, and time.Now two.
var processStart = time.Now()

func (q *commitQueue) unlockCommit(lockedAt time.Duration) {
	q.commitMu.Unlock()
	q.heldFor.Add(int64(time.Since(processStart) - lockedAt))
}

// push adds the commit that was appended last. The commit mutex must be held.
func (q *commitQueue) push(t *Txn, end Offset) {
	q.mu.Lock()
	defer q.mu.Unlock()
	t.queued.end, t.queued.waiting = end, false
	if q.tail == nil {
		q.head = t
	} else {
		q.tail.queued.next = t
	}
	q.tail = t
}

// finish removes a published commit, once all earlier ones are published too. The oldest commit
// also finishes those that wait for it, so that they need not wake one after another.
func (q *commitQueue) finish(t *Txn) {
	q.mu.Lock()
	if q.head != t {
		t.queued.waiting = true
		t.queued.finished.Add(1)
		q.mu.Unlock()
		t.queued.finished.Wait()
		return
	}
	defer q.mu.Unlock()
	q.finishHead()
}

// finishHead removes the oldest commit and those that wait for it, even if the events hook panics.
func (q *commitQueue) finishHead() {
	t := q.head
	if q.head, t.queued.next = t.queued.next, nil; q.head == nil {
		q.tail = nil
	}
	defer func() {
		if q.s.published.Store(t.queued.end); t.queued.waiting {
			t.queued.finished.Done()
		}
		if q.head != nil && q.head.queued.waiting {
			q.finishHead()
		}
	}()
	t.deliverEvents(t.queued.end)
}
