package replication

import (
	"bufio"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// linkState is the state of a replica's link, with the names that Redis's ROLE uses.
type linkState int32

const (
	linkConnect linkState = iota
	linkConnecting
	linkHandshake
	linkSync
	linkConnected
)

func (s linkState) String() string {
	return [...]string{"connect", "connecting", "handshake", "sync", "connected"}[s]
}

const (
	// ackPeriod is the maximum interval between acknowledgements while the log is advancing. When
	// the log is idle, an acknowledgement is sent this long before the primary's next ping. The
	// ping echoes its timestamp, so the replica's staleness estimate stays as low as it does while
	// the log is advancing.
	ackPeriod = 100 * time.Millisecond
	// maxReplyLine limits the length of the primary's replies during the handshake.
	maxReplyLine = 4 << 10
	minBackoff   = 100 * time.Millisecond
	maxBackoff   = 5 * time.Second
	// corruptBackoffFactor lengthens the backoff after a corrupt full sync, because each attempt
	// reads the files on both nodes.
	corruptBackoffFactor = 12
	// maxDiverged is the number of times that the primary's stream may fail to continue the local
	// log before the replica requests a full sync.
	maxDiverged = 3
)

var errRetry = errors.New("replication: reconnect")

// link is the replica side of replication. It reconnects to the primary until it is stopped.
type link struct {
	m    *Manager
	host string
	port int

	state    atomic.Int32
	lastIO   atomic.Int64 // wake.Nanos
	downAt   atomic.Int64
	received atomic.Uint64
	// full is set when a full sync is required. diverged counts the consecutive streams that did
	// not continue the local log.
	full     bool
	diverged int
	// ahead is set when the log has diverged from the primary's and cannot simply be truncated.
	// repairs counts the slot repairs attempted since.
	ahead   bool
	repairs int
	short   shortage
	// accepted is set once the log is known to be a prefix of the primary's.
	accepted atomic.Bool

	mu      sync.Mutex
	fresh   freshness
	sync    *progress // progress of the running full sync, or nil
	lastErr error
	// interrupt ends the current connection or backoff, and idle is closed once it has ended.
	interrupt context.CancelFunc
	idle      chan struct{}
	resumed   chan struct{} // closed at the end of a suspension; nil if there is none

	staging staging

	cancel context.CancelFunc
	done   chan struct{}
}

// freshness tracks how stale a replica's data may be. A ping can be delayed arbitrarily, so it is
// dated to the local time at which the replica sent the acknowledgement that the ping echoes. The
// clocks of two nodes are never compared.
type freshness struct {
	// awaited is the primary's end offset at time asOf. asOf is zero if no offset is awaited. Later
	// pings are ignored until this offset is applied; otherwise a replica that always lags slightly
	// would never be fresh.
	awaited engine.Offset
	asOf    time.Time
	freshAt time.Time // the primary's state as of this time is fully applied
}

// ping records the primary's end offset at time asOf. Its counterpart applied records the locally
// applied offset.
func (f *freshness) ping(end engine.Offset, asOf time.Time) {
	if f.asOf.IsZero() {
		f.awaited, f.asOf = end, asOf
	}
}

func (f *freshness) applied(end engine.Offset) {
	if f.asOf.IsZero() || end < f.awaited {
		return
	}
	if f.asOf.After(f.freshAt) {
		f.freshAt = f.asOf
	}
	f.asOf = time.Time{}
}

func (l *link) start() {
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel, l.done = cancel, make(chan struct{})
	l.downAt.Store(wake.Nanos())
	go func() {
		defer close(l.done)
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { l.m.removeOutgoing(ctx.Done()) }) // left by a repair that was interrupted
		l.run(ctx)
	}()
}

// stop ends the link and any repair, and waits for them.
func (l *link) stop() {
	l.cancel()
	_, _, _ = l.staging.claim(context.Background(), useNone)
	<-l.done
}

// run keeps the link connected, except while it is suspended, until ctx is done.
func (l *link) run(ctx context.Context) {
	for ctx.Err() == nil {
		active, interrupt := context.WithCancel(ctx)
		idle := make(chan struct{})
		l.mu.Lock()
		resumed := l.resumed
		l.interrupt, l.idle = interrupt, idle
		l.mu.Unlock()
		if resumed == nil {
			l.reconnect(active)
		}
		interrupt()
		close(idle)
		if resumed != nil {
			select {
			case <-resumed:
			case <-ctx.Done():
			}
		}
	}
}

// suspend disconnects the link. Until resume is called, the store's log does not grow, and the
// caller owns the link's state. The caller must have claimed l.staging.
func (l *link) suspend(ctx context.Context) (resume func(), err error) {
	l.mu.Lock()
	l.resumed = make(chan struct{})
	interrupt, idle := l.interrupt, l.idle
	l.mu.Unlock()
	resume = func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		close(l.resumed)
		l.resumed = nil
	}
	if interrupt == nil { // run has yet to start
		return resume, nil
	}
	interrupt()
	select {
	case <-idle:
		return resume, nil
	case <-ctx.Done():
		resume()
		return nil, context.Cause(ctx)
	}
}

// reconnect connects again and again until ctx is done.
func (l *link) reconnect(ctx context.Context) {
	failures := 0
	for ctx.Err() == nil {
		l.state.Store(int32(linkConnect))
		began := time.Now()
		err := l.connect(ctx)
		if wasUp := linkState(l.state.Swap(int32(linkConnect))) == linkConnected; wasUp {
			l.downAt.Store(wake.Nanos())
			failures = 0
		}
		if ctx.Err() != nil {
			return
		}
		l.mu.Lock()
		l.sync = nil
		l.lastErr = err
		l.mu.Unlock()
		if errors.Is(err, errRetry) {
			continue
		}
		l.m.o.Logger.Warn("replication: link to the primary failed; retrying", "primary", l.address(), "err", err, "after", time.Since(began))
		delay := backoff(failures)
		if errors.Is(err, engine.ErrCorrupt) {
			delay *= corruptBackoffFactor
		}
		_ = wake.Sleep(ctx, delay)
		failures++
	}
}

// backoff returns the delay after the given number of consecutive failures, with jitter so that
// replicas do not reconnect in lockstep.
func backoff(failures int) time.Duration {
	d := min(maxBackoff, minBackoff<<min(failures, 10))
	return d/2 + rand.N(d/2)
}

func (l *link) address() string { return net.JoinHostPort(l.host, strconv.Itoa(l.port)) }

// connect dials the primary and runs one connection until it ends.
func (l *link) connect(ctx context.Context) error {
	l.state.Store(int32(linkConnecting))
	l.m.Store().NoteReplication()
	c, err := l.dial(ctx)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = c.conn.Close() })
	defer stop()
	l.state.Store(int32(linkHandshake))
	if _, err := c.store.Log().Flush(); err != nil {
		return err
	}
	if c.store.AheadOfLog() {
		l.full = true
	}
	h := c.newHello()
	if err := c.requestSync(&h); err != nil {
		return err
	}
	if err := c.greet(&h); err != nil {
		return err
	}
	return c.follow(ctx)
}

func (l *link) dial(ctx context.Context) (*linkConn, error) {
	ctx, cancel := context.WithTimeout(ctx, l.m.timeout())
	defer cancel()
	conn, err := l.m.o.Dial(ctx, l.address())
	if err != nil {
		return nil, err
	}
	c := &linkConn{
		l: l, conn: conn, store: l.m.Store(), buffered: bufio.NewReaderSize(conn, 2*chunkSize),
		w: &frameWriter{conn: conn, timeout: l.m.timeout}, ack: make(chan byte, 1), frameArrived: make(chan struct{}, 1), began: time.Now(),
	}
	c.in = newFrameReader(conn, c.buffered, l.m.timeout)
	c.digester.store, c.digester.w = c.store, c.w
	return c, nil
}
