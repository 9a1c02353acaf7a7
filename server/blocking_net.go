package server

import (
	"net"
	"sync/atomic"
	"time"
)

// block parks a connection until its keys are ready. It returns blocked if the request must be
// retried, full if another executor has answered it, or ended.
func (d *netDriver) block(c *conn) verdict {
	if !d.clearReadDeadline(c) {
		return c.abort()
	}
	c.woken = make(chan verdict, 1)
	peer := watchPeer(c)
	defer peer.end(c)
	b := d.srv.node.Waiters
	if !b.Release(&c.Client) {
		return blocked
	}
	c.Blocked.Store(true)
	defer c.Blocked.Store(false)
	var v verdict
	for waits := true; waits; {
		select {
		case v = <-c.woken:
			waits = false
		case <-c.arrived:
			if v = d.deliverBlocked(c); v != proceed {
				return v
			}
		case <-peer.disconnected:
			if !b.TryOwn(&c.Client) {
				<-c.woken
			}
			return c.abort()
		}
	}
	if v == blocked || c.killed.Load() {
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

// clearReadDeadline removes the idle timeout, which does not apply to a waiting client. It returns
// false if the server is shutting down.
func (d *netDriver) clearReadDeadline(c *conn) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.draining.Load() && c.nc.SetReadDeadline(time.Time{}) == nil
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
	nc           net.Conn
	disconnected chan struct{}
	done         chan struct{}
	ended        atomic.Bool
	read         []byte
}

func watchPeer(c *conn) *peerWatch {
	w := &peerWatch{nc: c.nc, disconnected: make(chan struct{}), done: make(chan struct{})}
	c.peer = w
	go w.run()
	return w
}

// run buffers up to inputBuffer bytes. If the peer sends more, it is no longer watched.
func (w *peerWatch) run() {
	defer close(w.done)
	chunk := make([]byte, 512)
	for len(w.read) < inputBuffer {
		n, err := w.nc.Read(chunk)
		w.read = append(w.read, chunk[:n]...)
		if err != nil {
			if !w.ended.Load() {
				close(w.disconnected)
			}
			return
		}
	}
}

// end stops the watch and moves the received bytes to c's input.
func (w *peerWatch) end(c *conn) {
	w.ended.Store(true)
	_ = w.nc.SetReadDeadline(time.Unix(1, 0))
	<-w.done
	w.drain(c)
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
