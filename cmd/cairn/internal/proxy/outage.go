package proxy

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Options.RetryFor counts from the start of an outage, not of a request. Otherwise the requests for
// a dead shard would occupy all of an application's connections for as long as it is dead.

// outageGap is the time without a rejection after which an outage counts as over. A waiting request
// causes one every maxBackoff.
const outageGap = time.Second

// outage is a period in which a responsive node rejects requests with CLUSTERDOWN or LOADING. It
// may concern only some slots, so a success for another request does not end it.
type outage struct {
	// total is set if the node has served no key since its last rejection.
	total atomic.Bool

	mu          sync.Mutex
	since, last time.Duration // clock values
}

// extend records a rejection, and returns the start of its outage.
func (o *outage) extend(retryFor time.Duration) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	now, gap := clock(), outageGap
	if o.total.Swap(true) && o.last-o.since >= retryFor-maxBackoff { // requests no longer wait
		gap = max(gap, retryFor)
	}
	if o.since == 0 || now-o.last > gap {
		o.since = now
	}
	o.last = now
	return o.since
}

// outageStart returns the clock value since which addr has been failing as it just did, or 0.
func (c *cluster) outageStart(addr string, failure retryError) time.Duration {
	n := c.findNode(addr)
	switch code := errorCode(failure.rejection); {
	case n == nil:
	case failure.cause != nil:
		return time.Duration(n.silentSince.Load())
	case code == "CLUSTERDOWN" || code == "LOADING":
		return n.outage.extend(c.o.RetryFor)
	}
	return 0
}

// checkHung returns an error if contacting addr would take controlTimeout, although requests no
// longer wait for that node. watchNodes notices its return.
func (c *cluster) checkHung(addr string) error {
	if n := c.findNode(addr); n != nil && n.hung.Load() {
		if since := time.Duration(n.silentSince.Load()); since != 0 && clock()-since >= c.o.RetryFor {
			return errNoResponse(addr)
		}
	}
	return nil
}

func errNoResponse(addr string) error { return fmt.Errorf("%s does not respond", addr) }
