package server

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/keys"
)

// lockID identifies what a request waits for: a slot, or one of the constants below.
type lockID uint16

const (
	worldLock    lockID = keys.Slots + iota
	orderedLocks        // several slots, in ascending order
	// The end of a write stall is awaited like a lock. Some stalls spare deletions.
	stalledWrites
	stalledDeletes
)

const (
	// ticketsPerLock and maxTickets limit the tickets for one lock and for all locks.
	ticketsPerLock = 16
	maxTickets     = 512
	// starvationDelay is how long new jobs may overtake a parked one by finding its lock free.
	starvationDelay = 50 * time.Millisecond
	// maxLockBackoff is the longest interval between the attempts of a job without a queue.
	maxLockBackoff = 250 * time.Millisecond
)

// lockQueues bounds the memory of the workers' jobs that wait for locks. Blocking on a lock keeps
// readers and writers from starving each other, but takes a goroutine and an executor, so it needs
// a ticket. A job that gets none is parked, which takes neither. A job that has acquired its lock
// passes its ticket to the oldest job that is parked for that lock.
//
// Invariant: every queue has issued a ticket, so a parked job depends on no lock but its own. If no
// ticket is left for a new queue, the job polls instead.
type lockQueues struct {
	limit  int // of tickets
	resume func(job)
	parked atomic.Int64 // jobs in queues

	mu      sync.Mutex
	queues  map[lockID]*lockQueue
	tickets int
}

type lockQueue struct {
	id      lockID
	tickets int
	parked  []job // FIFO
}

// lockTurn is the state of a job in lockQueues.
type lockTurn struct {
	ticket   *lockQueue // the issuer of the job's ticket, or nil
	parkedAt time.Time  // when the job was first parked
	starting bool       // the job has taken no lock since a worker started or resumed it
	mustPark bool       // it got no ticket for wanted
	wanted   lockID
}

// enter gets a ticket for a lock. If it fails, the worker must park the job.
func (l *lockQueues) enter(t *lockTurn, id lockID) bool {
	t.starting, t.wanted = false, id
	if t.ticket != nil && t.ticket.id == id {
		return true
	}
	l.leave(t)
	l.mu.Lock()
	defer l.mu.Unlock()
	t.mustPark = !l.issueLocked(t)
	return !t.mustPark
}

// issueLocked tries to issue a ticket for t.wanted. Half of the tickets are reserved for new
// queues. A job that has already been parked skips the queue: if it needs several locks, it could
// otherwise alternate between their queues indefinitely.
func (l *lockQueues) issueLocked(t *lockTurn) bool {
	q := l.queues[t.wanted]
	switch {
	case q == nil && l.tickets < l.limit:
		q = &lockQueue{id: t.wanted}
		l.queues[q.id] = q
	case q == nil, l.tickets >= l.limit/2:
		return false
	case t.parkedAt.IsZero() && (q.tickets >= ticketsPerLock || len(q.parked) > 0):
		return false
	}
	q.tickets++
	l.tickets++
	t.ticket = q
	return true
}

// leave gives up the job's ticket, if it has one.
func (l *lockQueues) leave(t *lockTurn) {
	q := t.ticket
	if q == nil {
		return
	}
	t.ticket = nil
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(q.parked) == 0 || q.tickets > ticketsPerLock {
		l.tickets--
		if q.tickets--; q.tickets == 0 {
			delete(l.queues, q.id)
		}
		return
	}
	next := q.parked[0]
	q.parked[0] = job{}
	q.parked = q.parked[1:]
	l.parked.Add(-1)
	next.turn.ticket = q
	l.resume(next)
}

// park takes over a job for which enter has failed.
func (l *lockQueues) park(j job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	issued := l.issueLocked(&j.turn) // the queue may have drained since
	if j.turn.parkedAt.IsZero() {
		j.turn.parkedAt = time.Now()
	}
	switch q := l.queues[j.turn.wanted]; {
	case issued:
		l.resume(j)
	case q != nil:
		q.parked = append(q.parked, j)
		l.parked.Add(1)
	default:
		backoff := min(time.Millisecond+time.Since(j.turn.parkedAt)/2, maxLockBackoff)
		time.AfterFunc(backoff, func() { l.resume(j) })
	}
}

// starving returns one of the slots for which a job has been parked for starvationDelay.
func (l *lockQueues) starving(slots []uint16) (slot uint16, found bool) {
	if l.parked.Load() == 0 {
		return 0, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, slot := range slots {
		if q := l.queues[lockID(slot)]; q != nil && len(q.parked) > 0 && time.Since(q.parked[0].turn.parkedAt) >= starvationDelay {
			return slot, true
		}
	}
	return 0, false
}
