//go:build deployment && linux

package kubernetes

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// The lanes are spread evenly over the slots, so that each shard receives writes.
	laneCount     = 8
	writeInterval = 200 * time.Millisecond
	// Established connections would hide a broken Service, password or certificate.
	writesPerConnection = 25
)

// maxPause is the longest time without an acknowledgment that does not count as an outage. It
// allows for a planned failover, and for a connection attempt to a pod that has just gone.
func maxPause() time.Duration { return 5*time.Second + requestTimeout() }

func requestTimeout() time.Duration { return options.Stretch(2 * time.Second) }

// A writer writes to a release continuously, and checks that no acknowledged write is lost.
type writer struct {
	r     *release
	lanes []*lane
	stop  func()
}

// A lane writes the keys {TAG}0, {TAG}1 and so on. It repeats a write until it is acknowledged.
type lane struct {
	tag, owner string

	mu sync.Mutex
	progress
}

type progress struct {
	acked   int
	longest time.Duration // between two acknowledgments
	cause   error         // the last error in that time
	lastErr error         // nil after an acknowledgment
}

func (r *release) startWriter() *writer {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	w := &writer{r: r, stop: func() { cancel(); running.Wait() }}
	r.t.Cleanup(w.stop)
	for n := 0; len(w.lanes) < laneCount; n++ {
		if tag := strconv.Itoa(n); int(keys.Slot([]byte(tag)))*laneCount/keys.Slots == len(w.lanes) {
			l := &lane{tag: tag, owner: r.name}
			w.lanes = append(w.lanes, l)
			running.Go(func() { l.write(ctx, &session{r: r}) })
		}
	}
	w.check("first writes")
	return w
}

func (l *lane) key(n int) string { return fmt.Sprintf("{%s}%s:%d", l.tag, l.owner, n) }

func (l *lane) value(n int) string { return "value of " + l.key(n) }

func (l *lane) write(ctx context.Context, s *session) {
	defer s.close()
	for n, lastAck := 0, time.Now(); wake.Sleep(ctx, writeInterval) == nil; {
		_, err := s.do(ctx, "SET", l.key(n), l.value(n))
		l.mu.Lock()
		if err == nil {
			if pause := time.Since(lastAck); pause > l.longest {
				l.longest, l.cause = pause, l.lastErr
			}
			n, lastAck = n+1, time.Now()
		}
		l.acked, l.lastErr = n, err
		l.mu.Unlock()
		if n%writesPerConnection == 0 {
			s.close()
		}
	}
}

func (l *lane) snapshot() progress {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.progress
}

// check waits until all lanes have written on a new connection, and reads back all acknowledged
// writes. It logs and returns the longest outage since the previous check.
func (w *writer) check(step string) time.Duration {
	t := w.r.t
	t.Helper()
	var targets []int
	for _, l := range w.lanes {
		targets = append(targets, l.snapshot().acked+writesPerConnection+1)
	}
	var worst progress
	for i, l := range w.lanes {
		eventually(t, func() error {
			if p := l.snapshot(); p.acked < targets[i] {
				return fmt.Errorf("%s: %s is not acknowledged: %w", step, l.key(p.acked), p.lastErr)
			}
			return nil
		})
		l.mu.Lock()
		if l.longest > worst.longest {
			worst = l.progress
		}
		l.longest = 0
		l.mu.Unlock()
	}
	report := fmt.Sprintf("%s: read back %d writes; longest outage %.1f s", step, w.readBack(w.r), worst.longest.Seconds())
	if worst.cause != nil {
		report += fmt.Sprintf(" (%v)", worst.cause)
	}
	w.r.ns.Logf("%s", report)
	if err := w.r.ns.TakeHookErrors(); err != nil {
		w.r.ns.Logf("%s: %v", step, err)
	}
	return worst.longest
}

// checkOnline is like check, for a step that must not cause an outage, nor risk one by stopping
// a pod whose preStop hook has failed.
func (w *writer) checkOnline(step string) {
	w.r.t.Helper()
	if err := w.r.ns.TakeHookErrors(); err != nil {
		w.r.t.Errorf("%s: %v", step, err)
	}
	if outage := w.check(step); outage > maxPause() {
		w.r.t.Errorf("%s: writes failed for %v, want at most %v", step, outage, maxPause())
	}
}

// readBack checks that a release has all acknowledged writes, and returns their number. It retries
// after an error, but never after a wrong value.
func (w *writer) readBack(from *release) (total int) {
	t, s := from.t, &session{r: from}
	t.Helper()
	defer s.close()
	for _, l := range w.lanes {
		acked, command := l.snapshot().acked, []string{"MGET"}
		for n := range acked {
			command = append(command, l.key(n))
		}
		var reply wire.Value
		eventually(t, func() (err error) {
			reply, err = s.do(t.Context(), command...)
			return err
		})
		for n := range acked {
			if got := reply.Elems[n]; got.Text != l.value(n) {
				t.Fatalf("lost an acknowledged write: %s is %v (the lane has %d writes)", l.key(n), got, acked)
			}
		}
		total += acked
	}
	return total
}

// A session is a cluster client with one connection. After an error, it returns to the Service.
type session struct {
	r    *release
	addr string
	conn *wire.Conn
}

func (s *session) do(ctx context.Context, command ...string) (wire.Value, error) {
	client, timeout := s.r.client.Load(), requestTimeout()
	if s.conn == nil {
		s.addr = client.Addr
	}
	reply, err := wire.Router{MaxAttempts: 5, FollowAsk: true}.Do(ctx, s.addr, func(to wire.Hop) (_ wire.Value, err error) {
		if s.conn == nil || to.Addr != s.addr {
			s.close()
			dialCtx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			if s.conn, err = client.Dial(dialCtx, to.Addr); err != nil {
				return wire.Value{}, err
			}
			s.addr, s.conn.Timeout = to.Addr, timeout
		}
		if to.Ask {
			if _, err := s.conn.Must("ASKING"); err != nil {
				return wire.Value{}, err
			}
		}
		return s.conn.Do(command...)
	})
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		s.close()
	}
	return reply, err
}

func (s *session) close() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}
