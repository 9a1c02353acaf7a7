package server

import (
	"context"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/resp"
)

// workers is a pool of goroutines that run connections whose requests block. Goroutines are started
// on demand, up to max, and then kept.
type workers struct {
	srv *Server
	max int

	mu      sync.Mutex
	wake    sync.Cond
	queue   []job // FIFO
	running int
	idle    int
	closed  bool
	wg      sync.WaitGroup
}

// job is a connection to run. The worker owns it until it calls done with the verdict.
type job struct {
	c    *conn
	done func(c *conn, v verdict)
}

func newWorkers(s *Server, limit int) *workers {
	w := &workers{srv: s, max: limit}
	w.wake.L = &w.mu
	return w
}

// submit queues a job.
func (w *workers) submit(j job) {
	w.mu.Lock()
	w.queue = append(w.queue, j)
	// A signaled worker counts as idle until it runs, so each queued job needs its own idle worker.
	if len(w.queue) > w.idle && w.running < w.max {
		w.running++
		w.wg.Add(1)
		go w.work()
	}
	w.mu.Unlock()
	w.wake.Signal()
}

// close stops the workers once the queue is empty and waits for them.
func (w *workers) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.wake.Broadcast()
	w.wg.Wait()
}

func (w *workers) next() (j job, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.idle++
	for len(w.queue) == 0 && !w.closed && w.running <= w.max {
		w.wake.Wait()
	}
	w.idle--
	if len(w.queue) == 0 {
		w.running--
		return job{}, false
	}
	j = w.queue[0]
	w.queue[0] = job{}
	w.queue = w.queue[1:]
	return j, true
}

// releaseSlot lets another worker run while the caller waits for its client. The caller must call
// reclaimSlot afterwards.
func (w *workers) releaseSlot() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running--
	if len(w.queue) > w.idle {
		w.running++
		w.wg.Add(1)
		go w.work()
	}
}

func (w *workers) reclaimSlot() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running++
}

// setWaitingForClient notifies the pool, if any, that the executor's worker has started or stopped
// waiting for its client.
func (x *executor) setWaitingForClient(waits bool) {
	switch {
	case x.pool == nil:
	case waits:
		x.pool.releaseSlot()
	default:
		x.pool.reclaimSlot()
	}
}

func (w *workers) work() {
	defer w.wg.Done()
	x := w.srv.newExecutor(true)
	x.pool = w
	for {
		j, ok := w.next()
		if !ok {
			return
		}
		x.preload(j.c)
		v := x.runStable(w.srv.node.Context(), j.c)
		x.trim(j.c, w.max)
		j.done(j.c, v)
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
		c.fail(&c.unstable, text)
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
		return resp.ErrNotAcked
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
