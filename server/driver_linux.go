package server

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// epollDriver serves with one or more loops.
type epollDriver struct {
	srv   *Server
	loops []*loop
	next  int // the loop that takes the next connection
	wg    sync.WaitGroup
}

// newDriver prepares the epoll loops; the listeners belong to the first.
func (s *Server) newDriver() (driver, error) {
	if s.o.portable {
		return newNetDriver(s), nil
	}
	d := &epollDriver{srv: s}
	for range max(s.conf.IOThreads(), 1) {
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
		d.wg.Add(1)
		go func() {
			defer d.wg.Done()
			l.run()
		}()
	}
	d.wg.Wait()
	for _, l := range d.loops {
		for _, m := range l.inbox { // accepted while this loop ended
			if m.kind == adopted {
				_ = unix.Close(m.c.fd)
				d.srv.forget(m.c)
			}
		}
	}
	return nil
}

func (d *epollDriver) answers(ctx context.Context) error {
	for _, l := range d.loops {
		answer := make(chan struct{})
		l.post(message{kind: asked, answer: answer})
		select {
		case <-answer:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (d *epollDriver) shutdown(ctx context.Context) {
	tell := func(flag func(*loop) *atomic.Bool) {
		for _, l := range d.loops {
			flag(l).Store(true)
			l.notify()
		}
	}
	tell(func(l *loop) *atomic.Bool { return &l.retire })
	stop := context.AfterFunc(ctx, func() { tell(func(l *loop) *atomic.Bool { return &l.force }) })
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

// retireStep ends the loop: once, what has arrived is read, run and answered; then connections are
// closed as their replies are sent. force closes all that no worker has; workers give up by
// themselves.
func (l *loop) retireStep() {
	if !l.retiring {
		l.retiring = true
		for _, ln := range l.listeners {
			_ = ln.file.Close()
		}
		l.listeners = nil
		for _, c := range l.conns {
			if c != nil && c.phase == serving && !c.finish && !c.fetches.Pending() && l.srv.mayContinue(c) {
				l.read(c)
			}
		}
		l.settle()
	}
	force := l.force.Load()
	for _, c := range l.conns {
		switch {
		case c == nil || c.phase == working || (c.queued || c.fetches.Pending()) && !force:
		case c.phase == blocking:
			l.closeBlocked(c)
		case force || c.phase == pausing || c.phase == serving && c.pending() == 0:
			l.close(c)
		case !c.more:
			c.finish = true
		}
	}
	l.retired = l.open == 0
}
