package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// outsiderLogInterval limits the warnings about nodes of other clusters.
const outsiderLogInterval = time.Minute

// verifyLink returns an error if a new link leads to a node outside the pinned cluster. If the
// proxy's own account cannot decide that, it sets l.unverified.
//
// A client's user may not be permitted to ask that, or may not be logged in yet. However, the
// control connection has passed the pin. If it still responds from the same IP address and port
// after the link was opened, both lead to the same process, or the link is dead.
func (c *cluster) verifyLink(ctx context.Context, l *link) error {
	if !c.o.Access.Pin.Bound() {
		return nil
	}
	err := c.controlWith(ctx, atAddress(c.o.Access, l.conn.RemoteAddr()), l.addr, func(conn *wire.Conn) error {
		if conn.RemoteAddr().String() != l.conn.RemoteAddr().String() {
			return fmt.Errorf("the IP address of %s has changed", l.addr)
		}
		if l.node.confirmed > l.opened { // links that open together share a round trip
			return nil
		}
		l.node.confirmed = clock()
		_, err := conn.Do("HELLO")
		return err
	})
	if isOutsider(err) {
		return err
	}
	l.unverified = err
	return nil
}

// atAddress makes a connect to one of the addresses of a host name. TLS still verifies the name.
func atAddress(a wire.Access, addr net.Addr) wire.Access {
	dial := a.Dialer
	a.Dialer = func(ctx context.Context, _ string) (net.Conn, error) {
		if dial != nil {
			return dial(ctx, addr.String())
		}
		return new(net.Dialer).DialContext(ctx, addr.Network(), addr.String())
	}
	return a
}

// verifyAsClient checks an unverified link with the client's user, so that an outdated password of
// the proxy causes no outage. The link must be logged in and idle.
func (c *cluster) verifyAsClient(l *link) error {
	if l.unverified == nil {
		return nil
	}
	conn := wire.NewConn(l.conn)
	conn.Timeout = controlTimeout
	if err := c.o.Access.Pin.Check(conn); isOutsider(err) {
		c.exclude(l.node, err)
		return err
	} else if err != nil {
		return fmt.Errorf("%w; the proxy's own account failed too: %w", err, l.unverified)
	}
	l.unverified = nil
	return l.conn.SetDeadline(time.Time{})
}

// isOutsider reports whether err means that a node is not in the pinned cluster.
func isOutsider(err error) bool {
	return errors.Is(err, wire.ErrOtherCluster) || errors.Is(err, wire.ErrNoCluster)
}

// exclude stops using an outsider. It can have links, because a reset closes no connections.
func (c *cluster) exclude(n *node, reason error) {
	if h := c.hub.Load(); h != nil && h.addr == n.addr {
		c.replaceHub(h)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for l := range n.links {
		l.abort()
	}
	if errors.Is(reason, wire.ErrOtherCluster) && clock() >= c.nextOutsiderLog {
		c.nextOutsiderLog = clock() + outsiderLogInterval
		c.o.Logger.Warn("an address leads to another cluster; sending no requests there. To switch clusters, restart the proxy",
			"node", n.addr, "err", reason)
	}
}
