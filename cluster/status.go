package cluster

import (
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// View returns the current routing snapshot. It costs one atomic load.
func (c *Cluster) View() *View { return c.views.Load() }

// ViewChanged returns a channel that is closed when the next view is published. To miss no change,
// call it before reading the view.
func (c *Cluster) ViewChanged() <-chan struct{} { return c.views.Changed() }

// Serving reports whether this node may serve the slots that it owns, under either its founding
// lease or a lease from the Raft group. Call it before executing a command.
func (c *Cluster) Serving() bool { return c.lease.Serving() }

// Leads reports whether this node has started serving as a primary and has not stepped down. Unlike
// Serving, it does not check the lease.
func (c *Cluster) Leads() bool { return c.lease.Leads() }

// MayReply reports whether the reply to a command executed as the slot's primary may still be sent.
// A lease released for a handover still covers the commands executed before the release.
func (c *Cluster) MayReply() bool { return c.lease.MayReply() }

// Wait returns a channel that is closed when the caller should retry a command for a slot that this
// node owns but currently has no lease for. It returns nil if the wait has timed out.
func (c *Cluster) Wait() <-chan struct{} { return c.role.Wait() }

// MyID returns this node's ID.
func (c *Cluster) MyID() string { return string(c.View().Self().ID) }

// Nodes returns the current state of all known nodes, sorted by ID.
func (c *Cluster) Nodes() []*Node { return shared.Locked(c.table, (*topology.Table).Nodes) }

// Reachable returns all other nodes except those that the cluster has marked as failed.
func (c *Cluster) Reachable() (ids []slotmap.NodeID) {
	for _, n := range c.View().Nodes() {
		if !n.Myself && !n.Fail {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// FailureReports returns the number of other nodes that report a node as unreachable. ok is false
// if the node is unknown.
func (c *Cluster) FailureReports(node string) (n int, ok bool) {
	t := c.table.Lock()
	defer c.table.Unlock()
	return t.FailureReports(slotmap.NodeID(node))
}

// DataLost reports whether this node has lost its data. If so, replicas must not sync from it.
func (c *Cluster) DataLost() bool { return shared.Locked(c.table, (*topology.Table).DataLost) }

// LogEpoch returns the epoch of the primary whose log this node's log continues, or 0 if the node
// has none of its shard's data.
func (c *Cluster) LogEpoch() uint64 { return shared.Locked(c.table, (*topology.Table).LogEpoch) }

// Quarantined reports whether this replica does not sync, because it has data that a recovered Raft
// group does not know of.
func (c *Cluster) Quarantined() bool { return shared.Locked(c.table, (*topology.Table).Quarantined) }

// PromotionBlocked returns "behind" or "unconfirmed" if this node lacks, or may lack, writes that
// an election must not lose, and otherwise "". override is the option of CLUSTER FAILOVER that
// accepts the loss.
func (c *Cluster) PromotionBlocked() (reason, override string) {
	rep := c.role.Replicator()
	if rep == nil {
		return "", ""
	}
	st := rep.Status()
	t := c.table.Lock()
	defer c.table.Unlock()
	if override = "force"; t.Formed() && t.MayFailover(FailoverForce, t.Unclean()) != nil {
		override = "takeover"
	}
	currency := t.Currency(st)
	if t.AwaitsMembership() {
		currency = policy.Unconfirmed
	}
	if set := t.Settings(); set.ReplicaNoFailover && set.ReplicationAcks == 0 { // never joins the set
		currency = policy.Current
	}
	if s := t.ShardOf(t.Self()); currency == policy.Current && t.Unclean() && s != nil && s.Strict && len(s.Members) > 1 {
		currency = policy.Unconfirmed
	}
	return string(currency), override
}

// SamePrimary implements replication.Options.SamePrimary.
func (c *Cluster) SamePrimary() bool { return shared.Locked(c.table, (*topology.Table).SamePrimary) }

// MayLackWrites reports whether this node may have lost the tail of its log in a power failure, and
// has not been confirmed as primary since. If so, replicas must not sync from it, because they
// would truncate their logs to match, and lose the only copies of acknowledged writes.
func (c *Cluster) MayLackWrites() bool {
	return !c.Leads() && shared.Locked(c.table, (*topology.Table).Unclean)
}

// Formed reports whether a Raft group controls slots and roles.
func (c *Cluster) Formed() bool { return c.group.formed() }

// GroupStatus returns this node's view of the Raft group. ok is false if the node does not take
// part in one.
func (c *Cluster) GroupStatus() (s epoch.Status, lease time.Duration, ok bool) {
	g := c.lease.Group()
	if g == nil {
		return s, 0, false
	}
	return g.Status(), g.LeaseLeft(), true
}
