package server

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxEvents = 512
	// cronEvery is the resolution of timeouts, soft limits and retries.
	cronEvery = 100 * time.Millisecond
	// idleInterval replaces cronEvery when the loop is idle and no connection has a pending
	// deadline. Each epoll_wait causes about 50 additional wakeups, because the Go runtime
	// initially polls every 20 µs to decide whether to retake the processor of a thread in a system
	// call.
	idleInterval = time.Second
	// longIdleInterval replaces idleInterval if there is no other loop whose statistics need
	// sampling and no idle timeout is configured.
	longIdleInterval = 5 * time.Second
	// yieldEvery is below the 10 ms after which the Go runtime preempts a goroutine. If it never
	// has to preempt, its monitor thread wakes 100 times per second instead of 2,000.
	yieldEvery = 8 * time.Millisecond
	// maxAccepts limits the connections accepted in a row, so that a flood of new connections does
	// not starve existing ones.
	maxAccepts = 64
)

// loop is an epoll event loop. It owns its connections, except while a worker has them.
//
// Each iteration reads every ready connection once, runs the requests, and finishes them with one
// commit, one log write and one write per socket. Sockets are level-triggered. Read interest is
// removed only when an event arrives that cannot be served yet, so a typical request needs no
// epoll_ctl.
type loop struct {
	srv    *Server
	driver *epollDriver
	x      *executor
	epfd   int
	wake   int // eventfd

	conns     []*conn // indexed by file descriptor
	open      int
	gen       int32
	listeners []*listener // first loop only

	now       time.Time
	lastCron  time.Time
	traffic   traffic
	arrivals  arrivals
	yielded   time.Time
	idle      bool // the last iteration had no events, and no deadline is pending
	input     []byte
	encrypted []byte // see chunk
	record    [maxRecord]byte
	buffers   [][]byte
	spare     int // total capacity of buffers

	dirty     []*conn // ran in this iteration
	again     []*conn // have requests left to run
	mail      []*conn // have new messages in their mailboxes
	parked    []*conn // wait until the log is stable
	contended []*conn // found a slot locked

	delayed    map[<-chan struct{}][]*conn // delayed connections, by the channel they wait on
	watches    sync.WaitGroup
	ackWatch   atomic.Bool // an OnAcked callback is registered
	handedOver bool        // a connection went to a worker in this iteration

	draining, stopped bool
	drained           chan struct{} // closed once stopped is set

	load          atomic.Int64 // active connections; see balance
	arriving      atomic.Int64 // connections that are moving to this loop
	notified      atomic.Bool
	awake         atomic.Bool // the loop is running and will check notified before it sleeps
	stopRequested atomic.Bool
	force         atomic.Bool
	logErr        atomic.Pointer[error]

	mu    sync.Mutex // guards the fields below
	inbox []message
	ended bool // the file descriptors are closed
}

// phase identifies the current owner of a connection.
type phase uint8

const (
	serving phase = iota // the loop, which may read from it
	working              // a worker
	waiting              // the loop; replies are waiting for the log, or the next request for a slot
	// pausing: the loop; the next request is delayed by CLIENT PAUSE or another condition.
	pausing
	blocking // whichever goroutine serves the waiter; the next request is blocked on keys
)

// epollConn is the event loop's per-connection state.
type epollConn struct {
	loop           atomic.Pointer[loop] // changed only by that loop; see move
	fd             int
	gen            int32 // detects stale events for an earlier connection with the same descriptor
	events         uint32
	phase          phase
	v              verdict
	dirty          bool
	queued         bool      // in loop.again
	eof            bool      // the peer has closed its write side
	parkedAt       time.Time // when it started waiting for the log
	secure         *tlsState // nil without TLS
	finish         bool      // close when the replies are sent
	removed        bool      // closed, or detached from the loop
	requestCounter requestCounter

	lags        bool         // in arrivals.lagging
	unreadSince atomic.Int64 // when input was first left in the socket, or 0; see arrival
}

func newLoop(s *Server) (*loop, error) {
	epfd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	wake, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		_ = unix.Close(epfd)
		return nil, os.NewSyscallError("eventfd", err)
	}
	l := &loop{srv: s, x: s.newExecutor(false), epfd: epfd, wake: wake, input: make([]byte, inputBuffer), delayed: make(map[<-chan struct{}][]*conn)}
	l.drained = make(chan struct{})
	l.x.stats = s.node.Stats.NewShard()
	l.x.setLoops(s.conf.IOThreads())
	// Edge-triggered, so that each notification wakes the loop once and the counter need not be
	// read.
	if err := l.ctl(unix.EPOLL_CTL_ADD, wake, 0, unix.EPOLLIN|unix.EPOLLET); err != nil {
		l.closeFDs()
		return nil, err
	}
	if err := l.openFetcher(); err != nil {
		l.closeFDs()
		return nil, err
	}
	return l, nil
}

func (l *loop) closeFDs() {
	l.closeFetcher()
	_ = unix.Close(l.epfd)
	_ = unix.Close(l.wake)
}

func (l *loop) ctl(op, fd int, gen int32, events uint32) error {
	ev := unix.EpollEvent{Events: events, Fd: int32(fd), Pad: gen}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(l.epfd, op, fd, &ev))
}

// notify wakes the loop from any goroutine.
func (l *loop) notify() {
	if !l.notified.CompareAndSwap(false, true) || l.awake.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		_, _ = unix.Write(l.wake, []byte{1, 0, 0, 0, 0, 0, 0, 0})
	}
}

// run serves connections until the loop has shut down.
func (l *loop) run() {
	events := make([]unix.EpollEvent, maxEvents)
	for !l.stopped {
		l.turn(events)
	}
	close(l.drained)
	l.watches.Wait()
	l.closeFetcher() // its threads call notify, which takes the mutex
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.closeFDs()
}

// turn runs one iteration of the loop.
func (l *loop) turn(events []unix.EpollEvent) {
	waitStart := l.srv.clock()
	n := l.wait(events)
	wasIdle := l.idle
	l.idle = false
	if l.x.pinStore() {
		l.failParked()
	}
	defer l.x.unpinStore()
	l.now = time.Now()
	l.beginTurn(waitStart)
	if wasIdle && l == l.driver.loops[0] {
		l.srv.node.Stats.Sample(l.now) // so that INFO's rates reflect the idle period
	}
	l.completeFetches()
	for i := range events[:n] {
		l.event(&events[i])
	}
	l.gather(events)
	if l.notified.Load() {
		l.notified.Store(false)
		l.receive()
	}
	l.runAgain()
	l.retryContended()
	l.submitFetches() // overlap disk reads with sending replies
	l.commitAndReply()
	l.deliverAll()
	since := l.now.Sub(l.lastCron)
	if l.srv.node.ClientMemory.Excess() > 0 {
		l.srv.evictClients(l.now)
	}
	if since >= cronEvery {
		l.lastCron = l.now
		l.balance()
		l.traffic.endRound(since)
		l.idle = !l.cron() && n == 0
	}
	if l.stopRequested.Load() {
		l.shutdownStep()
	}
}

// wait blocks in epoll_wait. It goes through the Go runtime's entersyscall, so that other
// goroutines can use the processor.
func (l *loop) wait(events []unix.EpollEvent) int {
	timeout := int(cronEvery / time.Millisecond)
	if l.idle {
		timeout = int(idleInterval / time.Millisecond)
		if !l.driver.spread.Load() && l.srv.conf.Timeout() == 0 {
			timeout = int(longIdleInterval / time.Millisecond)
		}
	}
	if l.submitFetches() || len(l.again) > 0 {
		timeout = 0
	}
	if l.handedOver && timeout > 0 || l.traffic.busy && l.now.Sub(l.yielded) >= yieldEvery {
		l.handedOver = false
		l.yielded = l.now
		runtime.Gosched() // let workers start before this thread sleeps while holding its processor
	}
	delay := l.traffic.batchDelay
	if len(l.contended) > 0 {
		delay = contentionDelay
	}
	if delay > 0 && timeout > 0 {
		if n, _ := unix.EpollWait(l.epfd, events, 0); n > 0 {
			return n
		}
		sleepBriefly(delay)
	}
	l.awake.Store(false)
	if l.notified.Load() || len(l.contended) > 0 {
		timeout = 0
	}
	n, err := unix.EpollWait(l.epfd, events, timeout)
	l.awake.Store(true)
	if err != nil && err != unix.EINTR {
		l.srv.log.Error("epoll_wait failed", "err", err)
	}
	return max(n, 0)
}

// gather polls again and adds newly ready connections to the commit group, because they can all
// share one log write and, with appendfsync always, one sync. It stops once the group has been
// committed: otherwise clients that just got their replies would keep sending, while others wait
// for the iteration to end.
func (l *loop) gather(events []unix.EpollEvent) {
	if l.traffic.singleClient {
		return
	}
	queued := len(l.again)
	for len(l.again) == queued && len(l.x.members) > 0 && len(l.dirty) < maxEvents {
		before := len(l.dirty)
		n, _ := unix.EpollWait(l.epfd, events, 0)
		for i := range events[:max(n, 0)] {
			l.event(&events[i])
		}
		if len(l.dirty) == before {
			return
		}
	}
}

// cron enforces timeouts and does periodic work. It reports whether a deadline is pending for which
// idleInterval is too coarse.
func (l *loop) cron() (hasPendingWork bool) {
	for _, ln := range l.listeners {
		if !ln.resume.IsZero() && l.now.After(ln.resume) {
			ln.resume = time.Time{}
			_ = l.ctl(unix.EPOLL_CTL_ADD, ln.fd, 0, unix.EPOLLIN)
		}
		hasPendingWork = hasPendingWork || !ln.resume.IsZero()
	}
	l.expireAcks()
	hasPendingWork = l.srv.evictClients(l.now) || hasPendingWork || len(l.parked) > 0
	if node := l.srv.node; l == l.driver.loops[0] {
		node.Stats.Sample(l.now)
		node.SweepBlocked()
		l.srv.resizeBudget()
		node.Events.Release() // there may be no further reply to trigger this
		node.InvalidateLostSlots()
		hasPendingWork = hasPendingWork || node.Events.Waiting()
		hasPendingWork = hasPendingWork || node.Cluster != nil && (node.Waiters.Any() || node.Tracking.Any())
	}
	for _, c := range l.conns {
		if c != nil && c.hungUp.Load() {
			hasPendingWork = true
			l.retireIfAbandoned(c)
		} else if c != nil && c.missesInput() {
			hasPendingWork = true
			l.queueBlockedInput(c)
		}
		if c == nil || c.removed || c.phase != serving {
			continue
		}
		hasPendingWork = hasPendingWork || c.pending() > 0
		switch {
		case l.srv.overLimit(c, l.now):
			l.closeOverLimit(c)
		case l.srv.idleTooLong(c, l.now):
			if c.pending() == 0 {
				l.retire(c)
			}
			l.close(c)
		case !c.dirty && l.awaitsReader(c):
			l.checkReader(c)
		case c.pending() > 0 && !c.dirty: // memory may have become available
			l.handleBacklog(c)
		}
	}
	return hasPendingWork
}
