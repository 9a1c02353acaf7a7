package wire

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// Hop is the node to which a request is sent next.
type Hop struct {
	Addr string
	// Ask is set after an ASK redirection: ASKING must precede the request, and the slot's owner
	// has not changed.
	Ask bool
}

// Redirect returns the target of a MOVED or ASK reply from the node at sender.
func (v Value) Redirect(sender string) (to Hop, ok bool) {
	code := v.Code()
	if code != "MOVED" && code != "ASK" {
		return Hop{}, false
	}
	words := strings.Fields(v.Text)
	if len(words) != 3 {
		return Hop{}, false
	}
	return Hop{Addr: NodeAddr(words[2], sender), Ask: code == "ASK"}, true
}

// Temporary reports whether v is an error with which a node asks to repeat a request later. The
// request was not executed.
func (v Value) Temporary() bool {
	code := v.Code()
	return code == "TRYAGAIN" || code == "CLUSTERDOWN" || code == "LOADING"
}

// NodeAddr converts a host:port that the node at sender reported into an address that can be
// dialed. An empty host means that of the sender, and IPv6 addresses come without brackets.
func NodeAddr(reported, sender string) string {
	colon := strings.LastIndexByte(reported, ':')
	host := strings.Trim(reported[:max(colon, 0)], "[]")
	if host == "" {
		host, _, _ = net.SplitHostPort(sender)
	}
	return net.JoinHostPort(host, reported[colon+1:])
}

// Router sends a request to the node that serves it. The caller provides the connections. At least
// one of MaxAttempts and RetryFor must be set, since nodes can redirect to each other indefinitely.
type Router struct {
	// MaxAttempts, if positive, limits how often the request is sent. The last reply is returned
	// even if it is a redirection.
	MaxAttempts int
	// RetryFor, if positive, enables retries after temporary errors. Once it has elapsed, a
	// redirection or a temporary error fails the request.
	RetryFor time.Duration
	// FollowAsk enables following ASK as well as MOVED.
	FollowAsk bool
	// OnRedirect, if set, is called with each redirection that is followed.
	OnRedirect func(to Hop)
}

// retryInterval is the delay after a temporary error.
const retryInterval = 100 * time.Millisecond

// Do calls send for each attempt, starting at addr, and returns the final reply. An error from send
// ends the request, which may have been executed.
func (r Router) Do(ctx context.Context, addr string, send func(to Hop) (Value, error)) (Value, error) {
	to, deadline := Hop{Addr: addr}, time.Now().Add(r.RetryFor)
	for attempt := 1; ; attempt++ {
		v, err := send(to)
		if err != nil || attempt == r.MaxAttempts {
			return v, err
		}
		next, redirected := v.Redirect(to.Addr)
		follow := redirected && (r.FollowAsk || !next.Ask)
		retry := r.RetryFor > 0 && v.Temporary()
		switch {
		case !follow && !retry:
			return v, nil
		case r.RetryFor > 0 && time.Now().After(deadline):
			return v, fmt.Errorf("unavailable for %v: %w", r.RetryFor, v.Err())
		case retry:
			if err := wake.Sleep(ctx, retryInterval); err != nil {
				return v, err
			}
		default:
			if to = next; r.OnRedirect != nil {
				r.OnRedirect(to)
			}
		}
	}
}
