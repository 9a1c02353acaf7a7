package cluster

import "slices"

// ReplicaScope selects the replicas that a primary waits for.
type ReplicaScope uint8

const (
	// AllReplicas includes the replicas that are down.
	AllReplicas ReplicaScope = iota
	// PromotableReplicas skips the replicas that the Raft group will not promote until they have
	// caught up with the log and the SETSLOT marks. See ExcludeAbsentReplicas.
	PromotableReplicas
	// LiveReplicas skips the replicas that have failed. No data may depend on such a wait.
	LiveReplicas
)

// AwaitedReplicas returns this node's replicas in a scope.
func (c *Cluster) AwaitedReplicas(scope ReplicaScope) []*Node {
	view := c.table.View()
	return slices.DeleteFunc(view.Replicas(view.Self().ID), func(n *Node) bool {
		return scope == LiveReplicas && n.Fail || scope == PromotableReplicas && c.role.Excluded(n.ID)
	})
}

// ExcludeAbsentReplicas starts to remove the replicas that have failed, or are loading a full copy,
// from PromotableReplicas. It does not block.
func (c *Cluster) ExcludeAbsentReplicas() { c.role.ExcludeAbsent() }
