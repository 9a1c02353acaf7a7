package migrate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

var (
	errNoAnswer = errors.New("the target did not respond in time")
	errRejected = errors.New("the target rejected the migration")
)

// sourceLink is the source's end of a link. One goroutine reads responses, and another sends
// heartbeats.
type sourceLink struct {
	l    *link
	j    *job
	stop context.CancelFunc
	ctx  context.Context
	wg   sync.WaitGroup

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when a frame arrives
	last    [256]uint64   // by kind: 1 + the last number received
	err     error
}

func newSourceLink(m *Manager, j *job, conn net.Conn) *sourceLink {
	s := &sourceLink{l: newLink(conn), j: j, changed: make(chan struct{})}
	s.ctx, s.stop = context.WithCancel(m.ctx)
	context.AfterFunc(s.ctx, func() { _ = conn.Close() })
	s.wg.Go(s.read)
	s.wg.Go(func() { keepAlive(s.ctx, s.l, frameHeartbeat) })
	return s
}

// keepAlive sends heartbeats until ctx is canceled or a write fails.
func keepAlive(ctx context.Context, l *link, kind byte) {
	for wake.Sleep(ctx, heartbeatInterval) == nil {
		if _, err := l.write(kind); err != nil {
			return
		}
	}
}

func (s *sourceLink) close() {
	s.stop()
	s.wg.Wait()
}

func (s *sourceLink) read() {
	for {
		kind, payload, err := s.l.read()
		if err == nil {
			err = s.take(kind, payload)
		}
		if err != nil {
			s.mu.Lock()
			s.err = err
			close(s.changed)
			s.changed = make(chan struct{})
			s.mu.Unlock()
			s.stop()
			return
		}
	}
}

func (s *sourceLink) take(kind byte, payload []byte) error {
	s.j.touch()
	n := uint64(0)
	switch kind {
	case frameAlive:
		return nil
	case frameRefuse:
		if len(payload) < 1 || len(payload) > 1+maxText {
			return errFrame
		}
		err := fmt.Errorf("%w: %s", errRejected, payload[1:])
		if payload[0] == 0 {
			err = fatal{err}
		}
		return err
	case frameMarked:
		var ok bool
		if n, ok = parseNumber(payload); !ok {
			return errFrame
		}
	case frameAccept:
		fields := [2]byte{1, 1} // see exportRun.establish
		copy(fields[:], payload)
		n = uint64(fields[0]) | uint64(fields[1])<<8
	case frameEnded:
	default:
		return errFrame
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last[kind] = max(s.last[kind], n+1)
	close(s.changed)
	s.changed = make(chan struct{})
	return nil
}

// send writes a frame. On failure it returns the reason why the link closed.
func (s *sourceLink) send(kind byte, payload []byte) error {
	if _, err := s.l.write(kind, payload); err != nil {
		return s.writeError(err)
	}
	return nil
}

// writeError returns the cause of a failed write: the target's rejection if it sent one, and
// otherwise err.
func (s *sourceLink) writeError(err error) error {
	s.stop()
	s.wg.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(s.err, errRejected) {
		return s.err
	}
	return err
}

// wait waits for a response of the given kind with at least the given number.
func (s *sourceLink) wait(ctx context.Context, timeout time.Duration, kind byte, number uint64) (uint64, error) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		s.mu.Lock()
		last, err, changed := s.last[kind], s.err, s.changed
		s.mu.Unlock()
		switch {
		case last > number:
			return last - 1, nil
		case err != nil:
			return 0, err
		}
		select {
		case <-changed:
		case <-timer.C:
			return 0, errNoAnswer
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}
