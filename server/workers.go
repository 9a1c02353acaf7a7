package server

import (
	"context"
	"sync"

	"github.com/cairndb/cairn/engine"
)

// workers is a pool of goroutines that run connections whose requests block. A job starts only
// while fewer than max are active. A job that waits for a lock, a write stall or a peer is not
// active. Goroutines are started on demand, and up to max idle ones are kept.
type workers struct {
	srv   *Server
	max   int
	locks lockQueues // its mutex precedes mu

	mu     sync.Mutex
	wake   sync.Cond
	queue  []job // FIFO
	active int
	idle   int // goroutines without a job, including those that have just been started or signaled
	closed bool
	wg     sync.WaitGroup
}

// job is a connection to run. The pool owns it until it calls done with the verdict.
type job struct {
	c    *conn
	done func(c *conn, v verdict)
	turn lockTurn
}

func newWorkers(s *Server, limit, tickets int) *workers {
	w := &workers{srv: s, max: limit}
	w.locks = lockQueues{limit: tickets, resume: w.submit, queues: make(map[lockID]*lockQueue)}
	w.wake.L = &w.mu
	return w
}

// submit queues a job.
func (w *workers) submit(j job) {
	w.mu.Lock()
	w.queue = append(w.queue, j)
	w.dispatchAndUnlock()
}

// startableLocked returns the number of queued jobs that may start now.
func (w *workers) startableLocked() int { return max(min(len(w.queue), w.max-w.active), 0) }

// dispatchAndUnlock finds a goroutine for a job that may have become startable.
func (w *workers) dispatchAndUnlock() {
	startable := w.startableLocked()
	if startable > w.idle {
		w.idle++
		w.wg.Go(w.work)
	}
	w.mu.Unlock()
	if startable > 0 {
		w.wake.Signal()
	}
}

// close stops the workers once the queue is empty and waits for them.
func (w *workers) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.wake.Broadcast()
	w.wg.Wait()
}

// next waits for a job. finished is set if the caller has just run one. If ok is false, the
// goroutine must exit.
func (w *workers) next(finished bool) (j job, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if finished {
		w.active--
		w.idle++
	}
	for w.startableLocked() == 0 && !w.closed && w.idle <= w.max {
		w.wake.Wait()
	}
	w.idle--
	if w.startableLocked() == 0 {
		return job{}, false
	}
	w.active++
	j = w.queue[0]
	w.queue[0] = job{}
	w.queue = w.queue[1:]
	return j, true
}

// setWaiting notifies the pool, if any, that the executor's job has started or stopped waiting. The
// job continues even if the pool is full, because it may hold locks.
func (x *executor) setWaiting(waits bool) {
	w := x.pool
	if w == nil {
		return
	}
	w.mu.Lock()
	if waits {
		w.active--
		w.dispatchAndUnlock()
		return
	}
	w.active++
	w.mu.Unlock()
}

func (w *workers) work() {
	x := w.srv.newExecutor(true)
	x.pool = w
	for j, ok := w.next(false); ok; j, ok = w.next(true) {
		w.run(x, j)
	}
}

// run runs a job until it is done or parked.
func (w *workers) run(x *executor, j job) {
	x.turn = lockTurn{ticket: j.turn.ticket, parkedAt: j.turn.parkedAt, starting: true}
	if j.turn.parkedAt.IsZero() {
		x.preload(j.c)
	}
	buffered := j.c.reader.Buffered()
	v := x.runStable(w.srv.node.Context(), j.c)
	w.locks.leave(&x.turn) // the request may have ended before it needed its lock
	x.trim(j.c, w.max)
	switch {
	case !x.turn.mustPark:
		j.done(j.c, v)
	case j.c.reader.Buffered() < buffered: // send the replies to the earlier requests first
		j.done(j.c, full)
	default:
		j.turn = x.turn
		w.locks.park(j)
	}
}

// runStable runs the buffered requests and waits until their replies are safe to send. Only the
// lease check remains, which the driver performs when it sends them.
func (x *executor) runStable(ctx context.Context, c *conn) verdict {
	x.pinStore()
	v := x.run(c)
	x.commitGroup()
	store := x.store
	x.unpinStore()
	if text := x.waitSendable(ctx, store, c); text != "" {
		c.fail(x.node, &c.unstable, text)
		c.barrier = 0
	}
	return v
}

// waitSendable waits until the replies may be sent. It is called after leaving the node. On failure
// it returns the error reply that replaces them.
func (x *executor) waitSendable(ctx context.Context, store *engine.Store, c *conn) string {
	if err := waitStable(ctx, store, c.barrier); err != nil {
		x.srv.log.Error("failed to confirm that a write is durable", "err", err)
		return uncertainWriteReply(err)
	}
	if c.needsAcks && x.node.Replication.WaitAcked(ctx, c.barrier) != nil {
		_, text := x.node.Replication.AcksTimeout()
		return text
	}
	return ""
}

func waitStable(ctx context.Context, store *engine.Store, barrier engine.Offset) error {
	if barrier <= store.Stable() {
		return nil
	}
	if stable, err := store.FlushLog(); err != nil || barrier <= stable {
		return err
	}
	return store.WaitStable(ctx, barrier)
}
