package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// stopping is how a node hears that it has to end, and that it need not after all: SHUTDOWN ABORT
// calls a stop off while it has just been asked for, or waits for replicas.
type stopping struct {
	asked chan struct{} // has something when there may be a cause to stop

	mu    sync.Mutex
	cause *stopCause // nil as long as the node is to go on
}

type stopCause struct {
	node.Stop
	why       string
	err       error // of a node that cannot go on
	stage     stopStage
	signalled time.Time       // when a signal asked for it first
	ctx       context.Context // ends when nobody has to wait for the stop any more
	callOff   context.CancelFunc
	waited    time.Duration // for replicas
}

type stopStage uint8

const (
	stopAsked stopStage = iota
	stopWaits           // for replicas
	stopSure            // nobody can call it off any more
)

func newStopping() *stopping { return &stopping{asked: make(chan struct{}, 1)} }

// atOnce reports whether the node ends without waiting for anybody.
func (c *stopCause) atOnce() bool { return c.NoSave && c.Now }

// ask asks the node to stop. The first cause counts, but a node that cannot go on waits no longer.
func (s *stopping) ask(c stopCause) (calledOff <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.begin(c).ctx.Done()
}

// begin is ask for callers that hold mu; it returns the cause that counts.
func (s *stopping) begin(c stopCause) *stopCause {
	if s.cause == nil {
		c.ctx, c.callOff = context.WithCancel(context.Background())
		s.cause = &c
	} else if s.cause.err == nil && c.err != nil {
		s.cause.err = c.err
		s.cause.callOff()
	}
	select {
	case s.asked <- struct{}{}:
	default:
	}
	return s.cause
}

// shutdownCommand is what the SHUTDOWN command asks for.
func (s *stopping) shutdownCommand(how node.Stop) (calledOff <-chan struct{}) {
	why := "SHUTDOWN"
	if how.NoSave {
		why += " NOSAVE"
	}
	return s.ask(stopCause{why: why, Stop: how})
}

// abort is SHUTDOWN ABORT; it returns the error reply if the stop can't be called off.
func (s *stopping) abort() (refused string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.cause == nil:
		return resp.ErrNoShutdown
	case s.cause.stage == stopSure || s.cause.err != nil:
		return "ERR It is too late to abort: the node has begun to hand over, or to close"
	}
	s.cause.callOff()
	s.cause = nil
	return ""
}

// current is the cause to stop, nil if there is none any more.
func (s *stopping) current() *stopCause {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cause
}

// failure is why the node cannot go on, nil if it could.
func (s *stopping) failure(c *stopCause) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.err
}

// advance leads a stop to its next stage; it returns false if it was called off.
func (s *stopping) advance(c *stopCause, stage stopStage) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cause != c {
		return false
	}
	c.stage = stage
	return true
}

// sameRequest is how soon after a signal to stop a further one means no more than the first: a
// parent that is killed has the system send one for each of its threads.
const sameRequest = time.Second

// signal asks the node to stop. It returns true for a further signal, which ends the process at
// once. While replicas are waited for only SIGINT does, as in Redis.
func (s *stopping) signal(sig os.Signal) (insists bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.begin(stopCause{why: sig.String()})
	if c.signalled.IsZero() {
		c.signalled = time.Now()
		return false
	}
	return time.Since(c.signalled) >= sameRequest && (sig == syscall.SIGINT || c.stage != stopWaits)
}

// stopSignals turns the first SIGTERM or SIGINT into a request to stop and the second into an
// immediate exit, see signal; SIGHUP opens the log file again. done ends the listening.
func stopSignals(logs *logs) (stop *stopping, done func()) {
	stop = newStopping()
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE)
	quit := make(chan struct{})
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		for {
			select {
			case <-quit:
				return
			case s := <-signals:
				if s == syscall.SIGHUP {
					logs.reopen()
				} else if stop.signal(s) {
					logs.Warn("Stopping at once")
					os.Exit(exitFailure)
				}
			}
		}
	}()
	return stop, func() {
		signal.Stop(signals)
		close(quit)
		<-finished
	}
}

// shutdown finishes with the connections, for as long as the timeout allows, and reports whether
// the store is idle: only then may it be closed.
func shutdown(srv *server.Server, timeout time.Duration, logs *logs) (idle bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := srv.Shutdown(ctx)
	switch {
	case errors.Is(err, server.ErrBusy):
		logs.Warn("a command did not end in time and is cut off", "timeout", timeout)
		return false
	case err != nil && timeout > 0:
		logs.Warn("connections did not end in time and were closed", "timeout", timeout)
	}
	return true
}

// syncTimeout bounds the sync of the log when the process ends without closing the store:
// everything acknowledged is with the operating system by then, or on the disk where appendfsync
// says so.
const syncTimeout = 5 * time.Second

// syncOnly ends the use of a store by a sync of its log; the next start replays it.
func syncOnly(store *engine.Store, logs *logs) error {
	synced := make(chan error, 1)
	go func() { synced <- store.Log().Sync() }()
	select {
	case err := <-synced:
		if err == nil {
			logs.notice("The log is synced; the store is not closed, the next start replays the log")
		}
		return err
	case <-time.After(syncTimeout):
		logs.Warn("the log could not be synced in time; the operating system has what was acknowledged", "timeout", syncTimeout)
		return nil
	}
}
