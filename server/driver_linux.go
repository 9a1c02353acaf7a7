package server

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// epollDriver serves connections with one or more event loops.
type epollDriver struct {
	srv   *Server
	loops []*loop
	next  int // round-robin index for new connections
	// spread is set once any loop but the first has been given a connection.
	spread atomic.Bool
	wg     sync.WaitGroup
}

// newDriver creates the epoll loops. The first loop owns the listeners.
func (s *Server) newDriver() (driver, error) {
	if s.o.portable {
		return newNetDriver(s), nil
	}
	d := &epollDriver{srv: s}
	for range s.conf.ColdIOThreads() {
		l, err := newLoop(s)
		if err != nil {
			return nil, err
		}
		l.driver = d
		d.loops = append(d.loops, l)
	}
	s.checkBacklog()
	for _, ln := range s.listeners {
		if err := d.loops[0].listen(ln); err != nil {
			return nil, err
		}
	}
	return d, nil
}

func (d *epollDriver) serve() error {
	for _, l := range d.loops {
		d.wg.Go(l.run)
	}
	d.wg.Wait()
	for _, l := range d.loops {
		for _, m := range l.inbox { // accepted while this loop was shutting down
			if m.kind == msgAdopt {
				_ = unix.Close(m.c.fd)
				d.srv.unregister(m.c)
			}
		}
	}
	return nil
}

func (d *epollDriver) ping(ctx context.Context) error {
	for _, l := range d.loops {
		answer := make(chan struct{})
		l.post(message{kind: msgPing, answer: answer})
		select {
		case <-answer:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (d *epollDriver) shutdown(ctx context.Context) {
	signal := func(flag func(*loop) *atomic.Bool) {
		for _, l := range d.loops {
			flag(l).Store(true)
			l.notify()
		}
	}
	signal(func(l *loop) *atomic.Bool { return &l.stopRequested })
	stop := context.AfterFunc(ctx, func() { signal(func(l *loop) *atomic.Bool { return &l.force }) })
	defer stop()
	if d.srv.started.Load() {
		<-d.srv.done
		return
	}
	for _, l := range d.loops {
		for _, ln := range l.listeners {
			_ = ln.file.Close()
		}
		l.closeFDs()
	}
}

// shutdownStep advances the loop's shutdown. The first call reads, runs and answers the requests
// already received. Connections are then closed as their replies are sent. If force is set, all
// connections not owned by a worker are closed; workers observe the cancellation themselves.
func (l *loop) shutdownStep() {
	if !l.draining {
		l.draining = true
		for _, ln := range l.listeners {
			_ = ln.file.Close()
		}
		l.listeners = nil
		for _, c := range l.conns {
			if c != nil && c.phase == serving && !c.finish && c.input.empty() && !c.fetches.Pending() && l.srv.mayContinue(c) {
				l.read(c)
			}
		}
		l.commitAndReply()
	}
	force := l.force.Load()
	for _, c := range l.conns {
		if c == nil || c.phase == working {
			continue
		}
		l.drain(c)
		switch {
		case !force || c.removed:
		case c.phase == blocking:
			l.closeBlocked(c)
		default:
			l.close(c)
		}
	}
	l.idle = false
	l.stopped = l.open == 0 && l.arriving.Load() == 0
}

// drain closes a connection that no worker owns as soon as that loses no reply.
func (l *loop) drain(c *conn) {
	switch {
	case c.queued || c.dirty || c.fetches.Pending():
	case c.phase == blocking:
		l.retireBlocked(c)
	case c.owesReply():
	case c.phase == pausing || c.phase == serving && c.pending() == 0:
		l.retire(c)
	case !c.more:
		c.finish = true
	}
}
