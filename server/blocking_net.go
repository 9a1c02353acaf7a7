package server

import (
	"time"

	"github.com/cairndb/cairn/server/internal/stats"
)

const (
	// ownRetryInterval is how often a connection tries to take back its running request.
	ownRetryInterval = 10 * time.Millisecond
	// watchRetryInterval is how often a blocked connection checks whether its queue may grow again.
	watchRetryInterval = 100 * time.Millisecond
	// finalReadTimeout lets a watch detect a hangup that arrived just before the wait ended.
	finalReadTimeout = time.Millisecond
	// hangupPollTimeout is longer, because a read does not start once its deadline has passed.
	hangupPollTimeout = 5 * time.Millisecond
)

// block parks a connection until its keys are ready. It returns blocked if the request must be
// retried, full if another executor has answered it, or ended.
func (d *netDriver) block(c *conn) verdict {
	c.woken = make(chan verdict, 1)
	v := d.awaitKeys(c)
	switch {
	case v == blocked && c.hungUp.Load():
		return d.retire(c)
	case v == blocked || c.retired || c.killed.Load():
		return v
	}
	x := d.executors.Get().(*executor)
	defer d.executors.Put(x)
	if text := x.waitSendable(d.srv.node.Context(), c.store, c); text != "" {
		c.fail(x.node, &c.unstable, text)
		c.barrier = 0
	}
	if v == ran {
		return full
	}
	return v
}

// awaitKeys gives up the ownership of a blocked connection, and returns when it has it again.
func (d *netDriver) awaitKeys(c *conn) verdict {
	watched, retry := d.watchBlocked(c, d.mayWatch(c))
	defer endWatch(c, 0)
	b := d.srv.node.Waiters
	if !b.Release(&c.Client) {
		return blocked
	}
	c.Blocked.Store(true)
	defer c.Blocked.Store(false)
	for stop := d.srv.stopped; ; {
		select {
		case v := <-c.woken:
			return v
		case <-c.arrived:
			if v := d.deliverBlocked(c); v != proceed {
				return v
			}
		case <-watched:
			watched = nil
		case <-stop:
			stop = nil
		case <-c.interrupted:
		case <-retry:
		}
		closing := stop == nil || c.hungUp.Load() || c.killed.Load()
		switch {
		case !closing && watched != nil:
		case !b.TryOwn(&c.Client):
			retry = time.After(ownRetryInterval)
		case closing:
			return d.retire(c)
		default:
			mayQueue := d.srv.mayQueueInput(c)
			if mayQueue {
				endWatch(c, 0)
				c.keepBlockedInput()
			}
			if watched, retry = d.watchBlocked(c, mayQueue); !b.Release(&c.Client) {
				return blocked
			}
		}
	}
}

// watchBlocked starts a watch, or a timer if the queued input may not grow now.
func (d *netDriver) watchBlocked(c *conn, mayGrow bool) (watched <-chan struct{}, retry <-chan time.Time) {
	if mayGrow {
		return d.watchPeer(c), nil
	}
	return nil, time.After(watchRetryInterval)
}

// mayWatch reports whether a waiting connection may queue the input that a watch reads.
func (d *netDriver) mayWatch(c *conn) bool {
	return c.input.size() <= inputBuffer || d.srv.mayQueueInput(c)
}

// resume and served implement connDriver.
func (d *netDriver) resume(c *conn) { c.woken <- blocked }

func (d *netDriver) served(_ *executor, c *conn, v verdict) { c.woken <- v }

func (d *netDriver) sweepBlocked() {
	d.srv.node.PinStore()
	defer d.srv.node.UnpinStore()
	d.srv.node.SweepBlocked()
}

// peerWatch reads from a client whose request is waiting, in order to detect a disconnect.
type peerWatch struct {
	done chan struct{}
	read []byte
}

// watchPeer returns a channel that is closed when the client has hung up, or has sent inputBuffer
// bytes. The idle timeout does not apply meanwhile.
func (d *netDriver) watchPeer(c *conn) <-chan struct{} {
	w := &peerWatch{done: make(chan struct{})}
	c.peer = w
	_ = c.nc.SetReadDeadline(time.Time{})
	go w.run(c, d.srv.node.Stats.Shared)
	return w.done
}

func (w *peerWatch) run(c *conn, shard *stats.Shard) {
	defer close(w.done)
	chunk := make([]byte, 512)
	for len(w.read) < inputBuffer {
		n, err := c.nc.Read(chunk)
		if n > 0 {
			w.read = append(w.read, chunk[:n]...)
			c.recordRead(shard, n, time.Now())
		}
		if err != nil {
			if !isTimeout(err) {
				c.hungUp.Store(true)
			}
			return
		}
	}
}

// pollHangup implements connDriver. A blocked connection is already being watched.
func (d *netDriver) pollHangup(c *conn) {
	for c.peer == nil && d.mayWatch(c) {
		w := &peerWatch{done: make(chan struct{})}
		_ = c.nc.SetReadDeadline(time.Now().Add(hangupPollTimeout))
		w.run(c, d.srv.node.Stats.Shared)
		if c.input.add(w.read); len(w.read) < inputBuffer {
			return
		}
	}
}

// endWatch stops any watch within timeout, and moves the received bytes to c's input.
func endWatch(c *conn, timeout time.Duration) {
	if c.peer == nil {
		return
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(timeout))
	<-c.peer.done
	c.peer.drain(c)
	c.peer = nil
}

// drain reports whether the watch has stopped reading. If so, it moves the received bytes to c's
// input.
func (w *peerWatch) drain(c *conn) bool {
	select {
	case <-w.done:
		c.input.add(w.read)
		w.read = nil
		return true
	default:
		return false
	}
}
