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
	// restEvery is cronEvery for a loop that has nothing to do, and no connection that waits for a
	// time. Each wait costs some 50 wakes more than its own: the Go runtime looks every 20 µs at
	// first whether somebody needs the processor of a thread that is in a system call.
	restEvery = time.Second
	// restLong is restEvery where no other loop's work is to be counted, and no client may be idle
	// for too long.
	restLong = 5 * time.Second
	// yieldEvery is less than the 10 ms after which the Go runtime takes the processor from a
	// goroutine. Where it never has to, its monitor wakes 100 times a second instead of 2,000.
	yieldEvery = 8 * time.Millisecond
	// maxAccepts bounds the connections accepted in a row, so that a flood does not starve those
	// that are served.
	maxAccepts = 64
)

// loop is one epoll loop. It owns the connections that it has accepted, but for those at a worker.
//
// A wake reads each ready connection once, runs what has arrived, and settles: one commit, one
// write to the log, one write to each socket. Sockets are registered level-triggered; interest in
// reading is only taken back when an event arrives that must not be served now, so the usual
// request costs no epoll_ctl.
type loop struct {
	srv    *Server
	driver *epollDriver
	x      *executor
	epfd   int
	wake   int // eventfd

	conns     []*conn // by descriptor
	open      int
	gen       int32
	listeners []*listener // of the first loop

	now       time.Time
	lastCron  time.Time
	traffic   traffic
	yielded   time.Time
	resting   bool // nothing came in the last wake, and nothing waits for a time
	input     []byte
	encrypted []byte // see chunk
	record    [maxRecord]byte
	buffers   [][]byte
	spare     int // bytes of buffers

	dirty  []*conn // have run in this wake
	again  []*conn // have requests left to run
	mail   []*conn // something has come for them
	parked []*conn // wait until the log is stable

	delayed    map[<-chan struct{}][]*conn // by what they wait for after the verdict delayed
	watches    sync.WaitGroup
	ackWatch   atomic.Bool // OnAcked has been asked to call
	handedOver bool        // to a worker in this wake

	retiring, retired bool

	notified atomic.Bool
	awake    atomic.Bool // it does not sleep, and looks at notified before it does
	retire   atomic.Bool
	force    atomic.Bool
	logErr   atomic.Pointer[error]

	mu    sync.Mutex // guards the rest
	inbox []message
	ended bool // the descriptors are closed
}

// phase names the present owner of a connection.
type phase uint8

const (
	serving phase = iota // the loop, which may read it
	working              // a worker
	waiting              // the loop; its replies wait for the log
	// pausing: the loop; the next request is delayed, by CLIENT PAUSE or another obstacle.
	pausing
	blocking // the goroutine that serves the waiter; its next request waits for keys
)

// epollConn is what a loop keeps of a connection.
type epollConn struct {
	loop     *loop
	fd       int
	gen      int32 // tells a late event for an earlier connection with the same descriptor
	events   uint32
	phase    phase
	v        verdict
	dirty    bool
	queued   bool      // in loop.again
	eof      bool      // the peer sends no more
	parkedAt time.Time // since when it waits for the log
	secure   *secure   // nil without TLS
	finish   bool      // close when the replies are sent
	gone     bool
	tally    tally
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
	// Edge-triggered: each notification wakes once, and nobody has to read the counter.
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

// run serves until the loop has retired.
func (l *loop) run() {
	events := make([]unix.EpollEvent, maxEvents)
	for !l.retired {
		l.turn(events)
	}
	l.watches.Wait()
	l.closeFetcher() // its threads call notify, which takes the mutex
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.closeFDs()
}

// turn serves one wake.
func (l *loop) turn(events []unix.EpollEvent) {
	n := l.wait(events)
	rested := l.resting
	l.resting = false
	if l.x.enter() {
		l.parkedLost()
	}
	defer l.x.leave()
	l.now = time.Now()
	if rested && l == l.driver.loops[0] {
		l.srv.node.Stats.Sample(l.now) // so that INFO knows of the rest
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
	l.submitFetches() // the disk works while the replies are sent
	l.settle()
	l.deliverAll()
	since := l.now.Sub(l.lastCron)
	if since >= cronEvery || l.srv.outgoing.Load() > replyLimit {
		l.shed()
	}
	if since >= cronEvery {
		l.lastCron = l.now
		l.traffic.endRound(since)
		l.resting = !l.cron() && n == 0
	}
	if l.retire.Load() {
		l.retireStep()
	}
}

// wait blocks in epoll_wait through the Go runtime's entersyscall, so that other goroutines get the
// processor.
func (l *loop) wait(events []unix.EpollEvent) int {
	timeout := int(cronEvery / time.Millisecond)
	if l.resting {
		timeout = int(restEvery / time.Millisecond)
		if len(l.driver.loops) == 1 && l.srv.conf.Timeout() == 0 {
			timeout = int(restLong / time.Millisecond)
		}
	}
	if l.submitFetches() || len(l.again) > 0 {
		timeout = 0
	}
	if l.handedOver && timeout > 0 || l.traffic.busy && l.now.Sub(l.yielded) >= yieldEvery {
		l.handedOver = false
		l.yielded = l.now
		runtime.Gosched() // lets the workers start before this thread sleeps on its processor
	}
	if l.traffic.nap > 0 && timeout > 0 {
		if n, _ := unix.EpollWait(l.epfd, events, 0); n > 0 {
			return n
		}
		l.traffic.sleep()
	}
	l.awake.Store(false)
	if l.notified.Load() {
		timeout = 0
	}
	n, err := unix.EpollWait(l.epfd, events, timeout)
	l.awake.Store(true)
	if err != nil && err != unix.EINTR {
		l.srv.log.Error("epoll_wait failed", "err", err)
	}
	return max(n, 0)
}

// gather lets the connections join the group that have sent something meanwhile, because one write
// to the log costs the same for all of them, and with appendfsync always one sync. It ends with the
// group: the clients whose replies that has sent come again, and others wait for the turn's end.
func (l *loop) gather(events []unix.EpollEvent) {
	if l.traffic.lone {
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

// cron enforces what depends on time. It reports whether anything waits for one that restEvery
// would be too coarse for.
func (l *loop) cron() (awaited bool) {
	for _, ln := range l.listeners {
		if !ln.resume.IsZero() && l.now.After(ln.resume) {
			ln.resume = time.Time{}
			_ = l.ctl(unix.EPOLL_CTL_ADD, ln.fd, 0, unix.EPOLLIN)
		}
		awaited = awaited || !ln.resume.IsZero()
	}
	l.expireAcks()
	awaited = awaited || len(l.parked) > 0
	if node := l.srv.node; l == l.driver.loops[0] {
		node.Stats.Sample(l.now)
		node.SweepBlocked()
		node.Events.Release() // no reply may come that would tell them
		node.WatchCopies()
		awaited = awaited || node.Events.Waiting()
		awaited = awaited || node.Cluster != nil && (node.Waiters.Any() || node.Tracking.Any())
	}
	for _, c := range l.conns {
		if c == nil || c.phase != serving {
			continue
		}
		awaited = awaited || c.pending() > 0
		switch {
		case l.srv.overLimit(c, l.now):
			l.closeOverLimit(c)
		case l.srv.idleTooLong(c, l.now):
			l.close(c)
		}
	}
	return awaited
}
