package server

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/resp"
)

// A client whose connection is closed cannot know whether its write has run. Before a node shuts
// down, it therefore answers each request that would wait with a redirect, or with an error on
// which clients retry. Writes are paused by then, so none of them runs.

const (
	// dismissQuiet is how long the node waits for a further request, which may be in flight.
	dismissQuiet = 200 * time.Millisecond
	// dismissTimeout keeps clients that retry on this node from delaying its shutdown.
	dismissTimeout = time.Second
	dismissPoll    = 20 * time.Millisecond
)

// dismissal is the state of Server.Dismiss.
type dismissal struct {
	active   atomic.Bool
	answered atomic.Bool                   // since the last poll
	retry    atomic.Pointer[chan struct{}] // closed to retry the delayed requests
}

func (d *dismissal) retried() <-chan struct{} { return *d.retry.Load() }

func (d *dismissal) retryDelayed() {
	next := make(chan struct{})
	if last := d.retry.Swap(&next); last != nil {
		close(*last)
	}
}

// Dismiss permanently stops writes, and answers the requests that are paused, blocked or in flight.
// It takes about a second at most, or a few if proxies are slow to move their subscribers. It
// should be followed by Shutdown.
func (s *Server) Dismiss() {
	awaitSubscribers, _ := s.node.MoveSubscribers()
	defer awaitSubscribers()
	d, began := &s.dismissal, time.Now()
	s.node.Clients.PauseForStop(began)
	d.active.Store(true)
	if !s.hasActiveClients(began.Add(-dismissTimeout)) {
		return
	}
	// Polls are counted, so that a stall of the process does not look like silence.
	for quiet := time.Duration(0); quiet < dismissQuiet && time.Since(began) < dismissTimeout; quiet += dismissPoll {
		d.retryDelayed()
		s.node.Clients.Each(func(c *clients.Client) bool {
			c.Unblock("")
			return true
		})
		time.Sleep(dismissPoll)
		if d.answered.Swap(false) {
			quiet = 0
		}
	}
}

// hasActiveClients reports whether a client is waiting for anything but the shutdown, or has sent a
// request since the given time.
func (s *Server) hasActiveClients(since time.Time) (found bool) {
	s.node.Clients.Each(func(c *clients.Client) bool {
		if cmd := c.LastCmd.Load(); cmd == nil || *cmd != "shutdown" {
			found = c.Blocked.Load() || c.LastActive.Load() >= since.UnixMilli()
		}
		return !found
	})
	return found
}

// dismiss answers a request that has not run.
func (x *executor) dismiss(c *conn, args [][]byte) verdict {
	x.srv.dismissal.answered.Store(true)
	cmd, _ := x.recent.Lookup(x.table, args)
	cmd = cmd.ForRequest(x.node, args)
	view := x.node.View()
	if !view.Enabled() {
		return x.redirect(c, cmd, resp.ErrStopping)
	}
	var n footprint
	if cmd.Name == "exec" {
		n = x.queueFootprint(c, cmd, args)
	} else {
		n = x.footprint(c, cmd, args)
	}
	if text := x.routeView(view, c, &n); strings.HasPrefix(text, moved) {
		return x.redirect(c, cmd, text)
	}
	return x.redirect(c, cmd, resp.ErrNodeStopping)
}
