package proxy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// outsiderLogInterval limits the warnings about nodes of other clusters.
const outsiderLogInterval = time.Minute

// verifyLink returns an error unless a new link leads to a node of the pinned cluster.
//
// A client's user may not be permitted to ask that, or may not be logged in yet. However, the
// control connection has passed the pin. If it still responds from the same IP address and port
// after the link was opened, both lead to the same process, or the link is dead.
func (c *cluster) verifyLink(ctx context.Context, l *link) error {
	if !c.o.Access.Pin.Bound() {
		return nil
	}
	err := c.control(ctx, l.addr, func(conn *wire.Conn) error {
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
	if wire.IsReply(err, "") {
		return fmt.Errorf("%s rejects the proxy's own account, or belongs to another cluster: %w", l.addr, err)
	}
	return err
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
