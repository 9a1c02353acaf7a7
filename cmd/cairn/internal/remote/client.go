package remote

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// maxHops ends an attempt in which nodes redirect to each other.
	maxHops       = 5
	retryInterval = 100 * time.Millisecond
)

// Idempotence specifies whether a request may be executed more than once.
type Idempotence bool

const (
	// Idempotent requests are repeated after every outcome but Final, so they outlast a failover.
	Idempotent Idempotence = true
	// NotIdempotent requests are repeated only after a Transient outcome.
	NotIdempotent Idempotence = false
)

// Client routes and retries requests. It never dials: the caller owns the connections, with their
// credentials and session state. The zero Client follows redirections, and does not retry.
type Client struct {
	// RetryFor is how long a request is retried after its first failure.
	RetryFor time.Duration
	// NoRedirect returns MOVED and ASK instead of following them, and NoAsk returns only ASK.
	NoRedirect, NoAsk bool
	// OnRedirect, if set, is called before a redirection is followed.
	OnRedirect func(to wire.Hop)
	// Reroute, if set, returns the node for a retry. The default is the slot's last known owner.
	Reroute func(failure error, waited time.Duration) (addr string)
}

// Do calls send for each node that it tries, starting at addr. It returns the last results of send,
// or an error if RetryFor or ctx ends the retries. send may return an error reply as either result,
// but a redirection is followed only if it comes without an error.
func (c Client) Do(ctx context.Context, addr string, idempotent Idempotence, send func(to wire.Hop) (wire.Value, error)) (wire.Value, error) {
	router := wire.Router{MaxAttempts: maxHops, FollowAsk: !c.NoAsk, OnRedirect: func(to wire.Hop) {
		if !to.Ask {
			addr = to.Addr
		}
		if c.OnRedirect != nil {
			c.OnRedirect(to)
		}
	}}
	if c.NoRedirect {
		router.MaxAttempts = 1
	}
	var since time.Time
	for {
		v, err := router.Do(ctx, addr, send)
		failure := cmp.Or(err, v.Err())
		switch outcome := Classify(failure); {
		case c.RetryFor <= 0, outcome == Final, outcome != Transient && idempotent == NotIdempotent:
			return v, err
		case err != nil && ctx.Err() != nil:
			return v, err
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > c.RetryFor:
			return v, fmt.Errorf("still unavailable after %v: %w", c.RetryFor, failure)
		}
		if err := wake.Sleep(ctx, retryInterval); err != nil {
			return v, err
		}
		if c.Reroute != nil {
			addr = c.Reroute(failure, time.Since(since))
		}
	}
}
