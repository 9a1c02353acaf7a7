package cluster

import (
	"context"
	"net"
	"sync"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Membership describes the cluster that a node belongs to.
type Membership struct {
	// Cluster is the ID of the Raft group, or "" if the node has none.
	Cluster slotmap.NodeID
	Voters  []slotmap.NodeID
	// Established is set if this node had slots when the Raft group was formed, or was a member when
	// it started. Otherwise it is joining.
	Established bool
}

// Membership returns this node's current membership.
func (c *Cluster) Membership() Membership {
	grants := c.table.Grants()
	if grants == nil {
		return Membership{}
	}
	return Membership{Cluster: grants.Cluster, Voters: grants.Voters, Established: c.group.established.Load()}
}

// DialSettings opens a stream on which two nodes synchronize the cluster-wide directives.
func (c *Cluster) DialSettings(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	return c.peers.Channel(kindSettings).Dial(ctx, to)
}

// HandleSettings registers the handler for those streams. A primary that has been away calls
// catchUp before it uses its lease again.
func (c *Cluster) HandleSettings(serve func(conn net.Conn), catchUp func(context.Context)) {
	c.peers.Channel(kindSettings).Handle(func(_ slotmap.NodeID, conn net.Conn) { serve(conn) })
	c.catchUpSettings.Store(&catchUp)
}

// survey implements epoch.Options.Survey, and catches up on the directives meanwhile.
func (c *Cluster) survey(ctx context.Context, cluster slotmap.NodeID) uint64 {
	var wg sync.WaitGroup
	defer wg.Wait()
	if catchUp := c.catchUpSettings.Load(); catchUp != nil {
		wg.Go(func() { (*catchUp)(ctx) })
	}
	return c.peers.Survey(ctx, cluster)
}
