package daemon

import (
	"context"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// stopper tracks requests to shut down the node. SHUTDOWN ABORT cancels a request that is new or
// still waiting for replicas.
type stopper struct {
	requested chan struct{} // signaled when cause may have been set

	mu    sync.Mutex
	cause *stopCause // nil unless a shutdown is pending
}

type stopCause struct {
	node.Stop
	reason    string
	err       error // set if the node has failed
	stage     stopStage
	announced bool            // other nodes have been told, so it can no longer be aborted
	signalled time.Time       // time of the first signal
	ctx       context.Context // canceled when the shutdown is aborted or the node fails
	cancel    context.CancelFunc
	waited    time.Duration // time spent waiting for replicas
}

type stopStage uint8

const (
	stopRequested stopStage = iota
	stopWaiting             // waiting for replicas
	stopCommitted           // can no longer be aborted
)

func newStopper() *stopper { return &stopper{requested: make(chan struct{}, 1)} }

// immediate reports whether the node should exit without waiting for replicas or clients.
func (c *stopCause) immediate() bool { return c.NoSave && c.Now }

// request requests a shutdown. The first cause wins, but a later failure ends the wait for
// replicas.
func (s *stopper) request(c stopCause) (aborted <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requestLocked(c).ctx.Done()
}

// requestLocked implements request and returns the effective cause. s.mu must be held.
func (s *stopper) requestLocked(c stopCause) *stopCause {
	if s.cause == nil {
		c.ctx, c.cancel = context.WithCancel(context.Background())
		s.cause = &c
	} else if s.cause.err == nil && c.err != nil {
		s.cause.err = c.err
		s.cause.cancel()
	}
	wake.Notify(s.requested)
	return s.cause
}

// shutdownCommand handles the SHUTDOWN command.
func (s *stopper) shutdownCommand(how node.Stop) (aborted <-chan struct{}) {
	why := "SHUTDOWN"
	if how.NoSave {
		why += " NOSAVE"
	}
	return s.request(stopCause{reason: why, Stop: how})
}

// abort handles SHUTDOWN ABORT. It returns an error reply if the shutdown cannot be aborted.
func (s *stopper) abort() (errReply string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.cause == nil:
		return resp.ErrNoShutdown
	case s.cause.stage == stopCommitted || s.cause.announced || s.cause.err != nil:
		return "ERR It is too late to abort: the node has started to fail over or to close"
	}
	s.cause.cancel()
	s.cause = nil
	return ""
}

// current returns the cause of the pending shutdown, or nil if there is none.
func (s *stopper) current() *stopCause {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cause
}

// failure returns the error that forced the shutdown, or nil.
func (s *stopper) failure(c *stopCause) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.err
}

// advance moves a shutdown to the given stage. It returns false if the shutdown was aborted.
func (s *stopper) advance(c *stopCause, stage stopStage) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cause != c {
		return false
	}
	c.stage = stage
	return true
}

// markAnnounced rejects any further SHUTDOWN ABORT.
func (s *stopper) markAnnounced(c *stopCause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.announced = true
}

// duplicateSignalWindow is the time after the first signal during which further signals count as
// the same request. If the parent process is killed, the kernel sends one for each of its threads.
const duplicateSignalWindow = time.Second

// signal requests a shutdown. It returns true for a repeated signal, which must exit the process
// immediately. While the node waits for replicas, only SIGINT does that, as in Redis.
func (s *stopper) signal(sig os.Signal) (force bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.requestLocked(stopCause{reason: sig.String()})
	if c.signalled.IsZero() {
		c.signalled = time.Now()
		return false
	}
	return time.Since(c.signalled) >= duplicateSignalWindow && (sig == syscall.SIGINT || c.stage != stopWaiting)
}
