package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/config"
)

// netDriver is the portable driver for systems without epoll. It serves each connection with its
// own goroutine, using package net.
type netDriver struct {
	srv       *Server
	executors sync.Pool
	draining  atomic.Bool

	mu    sync.Mutex
	conns map[*conn]struct{}
	wg    sync.WaitGroup
}

func newNetDriver(s *Server) *netDriver {
	d := &netDriver{srv: s, conns: make(map[*conn]struct{})}
	d.executors.New = func() any { return s.newExecutor(true) }
	return d
}

func (d *netDriver) serve() error {
	var accepting sync.WaitGroup
	for _, l := range d.srv.listeners {
		accepting.Go(func() { d.accept(l) })
	}
	stop := make(chan struct{})
	sampling := make(chan struct{})
	go func() {
		defer close(sampling)
		d.sample(stop)
	}()
	<-d.srv.stopped
	accepting.Wait()
	d.wg.Wait()
	close(stop)
	<-sampling
	return nil
}

// sample periodically updates INFO's rates and does other periodic work.
func (d *netDriver) sample(stop <-chan struct{}) {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-stop:
			return
		case now := <-ticker.C:
			d.srv.node.Stats.Sample(now)
			d.srv.node.Events.Release()
			d.srv.node.InvalidateLostSlots()
			d.sweepBlocked()
			d.srv.resizeBudget()
			d.srv.evictClients(now)
		}
	}
}

// ping returns immediately: there is no shared loop that a connection could block.
func (d *netDriver) ping(context.Context) error { return nil }

func (d *netDriver) accept(l net.Listener) {
	for {
		nc, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of descriptors: wait for other connections to close
			d.srv.log.Error("accept failed", "err", err)
			select {
			case <-d.srv.stopped:
				return
			case <-time.After(100 * time.Millisecond):
			}
			continue
		}
		if isSecure(l) {
			nc = config.TLSServer(nc, d.srv.tls.config())
		}
		d.openConn(nc)
	}
}

func (d *netDriver) openConn(nc net.Conn) {
	c := &conn{nc: nc, driver: d, arrived: make(chan struct{}, 1), interrupted: make(chan struct{}, 1)}
	c.FD, c.Conn = -1, c
	c.arrival.mayOvertake = true // this driver does not track the other connections' input
	c.Kill = func() {
		c.killed.Store(true)
		d.srv.node.UnsubscribeAll(&c.Client) // unregister before the client can observe the close
		d.srv.node.Clients.Remove(&c.Client)
		_ = nc.Close()
		wake.Notify(c.interrupted)
	}
	remote := nc.RemoteAddr()
	if tcp, ok := socketOf(nc).(*net.TCPConn); ok {
		period := d.srv.conf.TCPKeepAlive()
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: period > 0, Idle: period, Interval: period / 3, Count: 3})
	}
	if _, ok := remote.(*net.TCPAddr); !ok {
		remote = nil
	}
	if rejection := d.srv.register(c, nc.LocalAddr(), remote); rejection != "" {
		_, _ = nc.Write([]byte("-" + rejection + "\r\n"))
		_ = nc.Close()
		return
	}
	d.mu.Lock()
	d.conns[c] = struct{}{}
	d.mu.Unlock()
	d.wg.Go(func() {
		if d.handshake(c, nc) == nil {
			d.handle(c)
		}
		if c.takingOver {
			d.release(c)
			return
		}
		d.srv.node.UnsubscribeAll(&c.Client) // unsubscribe before the client can observe the close
		if c.retired && c.appendFarewell() && d.send(c) {
			closeWrite(nc)
			d.srv.linger(socketOf(nc))
		} else {
			_ = nc.Close()
		}
		d.untrack(c)
		d.srv.unregister(c)
	})
}

// socketOf returns the connection underneath TLS, or nc itself.
func socketOf(nc net.Conn) net.Conn {
	if t, ok := nc.(*tls.Conn); ok {
		return config.TLSSocket(t)
	}
	return nc
}

// retire discards the requests that have not run. The caller has sent the replies to the others,
// and must close the connection.
func (d *netDriver) retire(c *conn) verdict {
	d.srv.discardRequest(c)
	c.retired = true
	return ended
}

// untrack removes c from the connections that shutdown closes.
func (d *netDriver) untrack(c *conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.conns, c)
}

// release passes a connection to its Takeover function. It is no longer treated as a client, so
// that during shutdown a replica receives the rest of the log after the clients have closed.
func (d *netDriver) release(c *conn) {
	d.untrack(c)
	d.srv.replicas.Go(func() {
		defer d.srv.unregister(c)
		defer c.nc.Close()
		d.srv.takeover(c, c.nc)
	})
}

// handshake performs the TLS handshake if nc is a TLS connection.
func (d *netDriver) handshake(c *conn, nc net.Conn) error {
	t, ok := nc.(*tls.Conn)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	err := t.HandshakeContext(ctx)
	if err == nil {
		c.InitTLS(d.srv.node, d.srv.certificateUser(t.ConnectionState()))
	}
	return err
}

// handle serves a connection until it closes.
func (d *netDriver) handle(c *conn) {
	for {
		for !c.input.empty() {
			if !d.process(c) {
				return
			}
		}
		buf := c.reader.Space(0)
		if !d.setReadDeadline(c) {
			d.retire(c)
			return
		}
		n, err := c.nc.Read(buf)
		woken := d.endRead(c)
		c.reader.Filled(n)
		if n > 0 {
			now := time.Now()
			c.recordRead(d.srv.node.Stats.Shared, n, now)
			c.arrival.setTime(now.Sub(d.srv.node.Started))
			if !d.process(c) {
				return
			}
		}
		if woken && isTimeout(err) && d.deliver(c) {
			continue
		}
		if err != nil {
			d.retire(c)
			return
		}
	}
}

// setReadDeadline applies the idle timeout to the next read. It returns false during shutdown, so
// that only requests already received are served.
func (d *netDriver) setReadDeadline(c *conn) bool {
	deadline := time.Time{}
	if timeout := d.srv.conf.Timeout(); timeout > 0 && !c.mayIdle() {
		deadline = time.Now().Add(timeout)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.draining.Load() {
		return false
	}
	if c.reading = true; len(c.arrived) > 0 {
		deadline = pastDeadline
	}
	return c.nc.SetReadDeadline(deadline) == nil
}

// process runs the buffered requests and sends the replies. It returns false if the driver is done
// with the connection.
func (d *netDriver) process(c *conn) bool {
	c.setLimits(d.srv.node)
	v := d.run(c)
	for {
		if c.killed.Load() || !d.srv.mayReply(c) {
			return false
		}
		d.srv.awaitSync(d.srv.finalizeAndSync(c))
		c.takeMail(false)
		if !d.send(c) {
			return false
		}
		c.reader.Shrink()
		c.account()
		c.setAwaitsClient(v == ran || v == blocked)
		switch v {
		case ran:
			c.publishBuffers()
			return !c.HasMail() || d.deliver(c)
		case ended:
			c.takingOver = c.Takeover != nil
			return false
		case delayed:
			if !d.pause(c) || c.abandoned() {
				d.retire(c)
				return false
			}
			c.LastActive.Store(time.Now().UnixMilli())
		case blocked:
			if v = d.block(c); v != blocked {
				continue
			}
		}
		v = d.run(c)
	}
}

// pause waits until the next request may be retried, delivering messages in the meantime. It
// returns false if the connection must be closed.
func (d *netDriver) pause(c *conn) bool {
	c.Blocked.Store(true)
	defer c.Blocked.Store(false)
	var watched <-chan struct{}
	switch {
	case c.suspended() && d.mayWatch(c):
		watched = d.watchPeer(c)
		defer endWatch(c, finalReadTimeout)
	case c.AwaitsQuery():
		watched = d.watchPeer(c)
		defer endWatch(c, 0)
	}
	var stop <-chan struct{} = d.srv.stopped
	if c.owesReply() {
		stop = d.srv.node.Context().Done()
	}
	var graceEnded <-chan time.Time
	for !c.abandoned() {
		select {
		case <-d.srv.dismissal.retried():
			return true
		case <-c.wait:
			return !d.draining.Load() || c.owesReply()
		case <-stop:
			return !d.draining.Load()
		case <-c.interrupted:
			return false
		case <-graceEnded:
		case <-watched:
			c.peer.drain(c)
			if watched = nil; c.hungUp.Load() {
				c.AbandonQuery()
				graceEnded = time.After(time.Until(c.suspension.graceEnds))
			} else if c.suspended() && d.srv.mayQueueInput(c) {
				watched = d.watchPeer(c)
			}
		case <-c.arrived:
			if !d.deliver(c) {
				return false
			}
		}
	}
	return false
}

// run runs the buffered requests.
func (d *netDriver) run(c *conn) verdict {
	x := d.executors.Get().(*executor)
	defer d.executors.Put(x)
	x.preload(c)
	v := x.runStable(d.srv.node.Context(), c)
	// Input that has waited in the socket meanwhile is queued, and after a hangup keeps its date.
	if v == delayed && c.wait == afterPoll || v == ran && d.srv.writeTimes.hasNewerThan(c) {
		d.srv.hasHungUp(c)
	}
	return v
}

// send writes all replies. A peer that does not read them blocks its own requests, for as long as
// the output limits allow.
func (d *netDriver) send(c *conn) bool {
	if c.pending() == 0 {
		return true
	}
	c.account()
	defer c.setAwaitsClient(c.awaitsClient.Load())
	defer c.account()
	c.setAwaitsClient(true)
	c.publishBuffers()
	if d.srv.overLimit(c, time.Now()) {
		d.overLimit(c)
		return false
	}
	deadline := time.Time{}
	if limit := d.srv.outputLimit(c); limit.Soft > 0 && int64(c.pending()) > limit.Soft {
		deadline = time.Now().Add(limit.SoftFor)
	}
	_ = c.nc.SetWriteDeadline(deadline)
	for c.pending() > 0 { // in pieces, each of which shows that the client is still reading
		n, err := d.write(c, c.Out.Buf[c.sent:min(c.sent+outputBurst, len(c.Out.Buf))])
		c.recordWrite(d.srv.node.Stats.Shared, n, time.Now())
		if c.sent += n; err != nil {
			if isTimeout(err) && !deadline.IsZero() {
				d.overLimit(c)
			}
			return false
		}
	}
	c.Out.Buf, c.sent, c.softSince = c.Out.Buf[:0], 0, time.Time{}
	if cap(c.Out.Buf) > maxReusedOutput {
		c.Out.Buf = nil
	}
	return true
}

// push implements connDriver.
func (d *netDriver) push(c *conn, wait time.Duration) (int, error) {
	if _, ok := c.nc.(*tls.Conn); ok {
		wait = chunkTimeout // a TLS connection is unusable after a write times out
	}
	_ = c.nc.SetWriteDeadline(time.Now().Add(wait))
	n, err := d.write(c, c.Out.Buf[c.sent:])
	if isTimeout(err) {
		err = nil
	}
	return n, err
}

func (d *netDriver) overLimit(c *conn) {
	d.srv.node.Stats.ClientOutLimit.Add(1)
	d.srv.log.Warn("client is not reading its replies; closing the connection", "client", c.Addr, "bytes", c.pending())
}

func (d *netDriver) shutdown(ctx context.Context) {
	d.mu.Lock()
	d.draining.Store(true)
	for c := range d.conns {
		_ = c.nc.SetReadDeadline(time.Now())
	}
	d.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		for c := range d.conns {
			_ = c.nc.Close()
		}
	})
	defer stop()
	if d.srv.started.Load() {
		<-d.srv.done
	}
}
