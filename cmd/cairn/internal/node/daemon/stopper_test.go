package daemon

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// TestAbortStages checks that a shutdown can be aborted until the node fails over, closes or fails.
func TestAbortStages(t *testing.T) {
	t.Parallel()
	s := newStopper()
	if errText := s.abort(); errText != resp.ErrNoShutdown {
		t.Errorf("without a shutdown: got %q", errText)
	}
	for _, stage := range []stopStage{stopRequested, stopWaiting} {
		aborted := s.shutdownCommand(node.Stop{})
		cause := s.current()
		s.advance(cause, stage)
		if errText := s.abort(); errText != "" {
			t.Errorf("stage %d: %s", stage, errText)
		}
		<-aborted
		if s.current() != nil || s.advance(cause, stopCommitted) {
			t.Errorf("stage %d: the shutdown was not aborted", stage)
		}
	}
	s.shutdownCommand(node.Stop{})
	s.advance(s.current(), stopCommitted)
	if errText := s.abort(); !strings.HasPrefix(errText, "ERR It is too late") {
		t.Errorf("after the commit: got %q", errText)
	}
}

// TestFailureWhileStopping checks that a failed node neither waits nor accepts SHUTDOWN ABORT.
func TestFailureWhileStopping(t *testing.T) {
	t.Parallel()
	s, failed := newStopper(), errors.New("the disk is gone")
	waits := s.shutdownCommand(node.Stop{})
	cause := s.current()
	s.advance(cause, stopWaiting)
	s.request(stopCause{reason: "the store has failed", err: failed})
	<-waits
	if s.abort() == "" || !s.advance(cause, stopCommitted) || s.failure(cause) != failed {
		t.Errorf("the shutdown was aborted, or has the wrong cause %v", s.failure(cause))
	}
}

// TestSecondSignal checks that a second signal exits immediately, except for SIGTERM during the
// wait for replicas.
func TestSecondSignal(t *testing.T) {
	t.Parallel()
	s := newStopper()
	for range 2 { // a killed parent can cause two signals
		if s.signal(syscall.SIGTERM) {
			t.Error("the first signal forced an immediate exit")
		}
	}
	cause := s.current()
	cause.signalled = time.Now().Add(-duplicateSignalWindow)
	for stage, forces := range map[stopStage]bool{stopRequested: true, stopWaiting: false, stopCommitted: true} {
		s.advance(cause, stage)
		if got := s.signal(syscall.SIGTERM); got != forces {
			t.Errorf("stage %d: SIGTERM forces an exit: %v", stage, got)
		}
		if !s.signal(syscall.SIGINT) {
			t.Errorf("stage %d: SIGINT does not force an exit", stage)
		}
	}
}
