package cluster

import (
	"context"
	"net"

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

// HandleSettings registers the handler for those streams.
func (c *Cluster) HandleSettings(serve func(conn net.Conn)) {
	c.peers.Channel(kindSettings).Handle(func(_ slotmap.NodeID, conn net.Conn) { serve(conn) })
}

// Directives holds a node's cluster-wide directives. Its methods must not block.
type Directives interface {
	ClusterValues() string
	// AppliedClusterValues reports whether another node's ClusterValues contain nothing newer.
	AppliedClusterValues(text string) bool
}

// leaseSettings implements epoch.Settings. Applying directives needs locks and the disk, so it is
// left to MergeVoterSettings.
type leaseSettings struct {
	own    Directives
	missed chan string
}

func (s leaseSettings) Text() string { return s.own.ClusterValues() }

func (s leaseSettings) Applied(text string) bool {
	if s.own.AppliedClusterValues(text) {
		return true
	}
	select {
	case s.missed <- text:
	default: // the next promise repeats it
	}
	return false
}

// MergeVoterSettings passes the directives that this node lacks for a lease to merge, until ctx is
// canceled.
func (c *Cluster) MergeVoterSettings(ctx context.Context, merge func(text string)) {
	for {
		select {
		case text := <-c.missedSettings:
			merge(text)
			if g := c.lease.Group(); g != nil && c.o.Directives.AppliedClusterValues(text) {
				g.RenewLease()
			}
		case <-ctx.Done():
			return
		}
	}
}
