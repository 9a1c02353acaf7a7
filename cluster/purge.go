package cluster

import (
	"context"
	"net"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// DialPurge opens a stream on which two nodes exchange their latest request to purge deleted data.
func (c *Cluster) DialPurge(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	return c.peers.Channel(kindPurge).Dial(ctx, to)
}

// HandlePurge registers the handler for those streams.
func (c *Cluster) HandlePurge(serve func(conn net.Conn)) {
	c.peers.Channel(kindPurge).Handle(func(_ slotmap.NodeID, conn net.Conn) { serve(conn) })
}
