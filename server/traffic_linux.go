package server

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	// batchDelayShare bounds the latency that the batch delay adds: at most 1/batchDelayShare of
	// the interval between requests of the busiest client.
	batchDelayShare = 16
	// maxBatchDelay is long enough for several requests to arrive at the rates that enable the
	// delay.
	maxBatchDelay = 20 * time.Microsecond
	// minBatchDelay is the shortest delay that is worth the cost of its timer.
	minBatchDelay = 5 * time.Microsecond
	// batchThreshold is the longest interval between requests at which a delay still batches
	// requests.
	batchThreshold = 50 * time.Microsecond
	// busyThreshold is the longest interval between requests at which a loop counts as busy.
	busyThreshold = time.Millisecond
)

// traffic measures a loop's request rate in rounds and decides how the loop waits for input.
//
// Under load, the loop sleeps briefly (the batch delay) before it waits. Data that arrives for a
// thread blocked in epoll_wait has to wake that thread, which is a significant part of a request's
// cost for a client on the same machine, and costs the loop one iteration per request. During the
// delay, requests accumulate for free. Network cards use interrupt moderation for the same reason.
type traffic struct {
	batchDelay   time.Duration // sleep before each wait; 0 for none
	busy         bool
	singleClient bool // busy with a single client

	round        uint32
	requests     int // reads in this round
	clients      int // connections that they came from
	maxPerClient int // largest number of them from one client
}

// requestCounter is traffic's per-connection counter.
type requestCounter struct {
	round    uint32
	requests int // in that round
}

// count records a read from a client.
func (t *traffic) count(c *requestCounter) {
	if !t.counted(c) {
		t.clients++
		*c = requestCounter{round: t.round}
	}
	c.requests++
	t.requests++
	t.maxPerClient = max(t.maxPerClient, c.requests)
}

// counted reports whether the client has been read in this round.
func (t *traffic) counted(c *requestCounter) bool { return c.round == t.round && c.requests > 0 }

// endRound derives the wait strategy from a round's counts and duration, and starts the next round.
func (t *traffic) endRound(took time.Duration) {
	requestInterval, clientInterval := took/time.Duration(max(t.requests, 1)), took/time.Duration(max(t.maxPerClient, 1))
	next := traffic{round: t.round + 1, busy: requestInterval <= busyThreshold}
	next.singleClient = next.busy && t.maxPerClient == t.requests
	if delay := min(clientInterval/batchDelayShare, maxBatchDelay); requestInterval <= batchThreshold && delay >= minBatchDelay {
		next.batchDelay = delay
	}
	*t = next
}

// sleepBriefly blocks the thread. Without the prctl call, timer slack would add up to 50 µs. The
// call is repeated because the setting is per thread and the loop's goroutine moves between
// threads.
func sleepBriefly(d time.Duration) {
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
	delay := unix.NsecToTimespec(int64(d))
	_ = unix.ClockNanosleep(unix.CLOCK_MONOTONIC, 0, &delay, nil)
}
