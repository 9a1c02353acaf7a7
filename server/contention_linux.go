package server

import (
	"slices"
	"time"

	"github.com/cairndb/cairn/server/internal/budget"
)

// contentionDelay is how long a loop with no other work sleeps before it retries requests that
// found a slot locked. maxCollisions delays outlast another loop's run of short commands.
const contentionDelay = 50 * time.Microsecond

// postpone sets aside a connection with the verdict contended. Its replies are withheld, so that a
// pipeline still needs one sync and one socket write.
func (l *loop) postpone(c *conn) {
	if c.retained() > budget.Small { // accounting takes a global lock
		c.account()
	}
	c.phase = waiting
	l.contended = append(l.contended, c)
}

// retryContended runs each postponed connection once.
func (l *loop) retryContended() {
	n := len(l.contended)
	for i := range n {
		l.retry(l.contended[i])
	}
	l.contended = slices.Delete(l.contended, 0, n)
}
