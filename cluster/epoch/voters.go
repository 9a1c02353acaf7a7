package epoch

import (
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// MaxVoters is the maximum number of voters. Five voters tolerate two simultaneous failures.
const MaxVoters = 5

// Node is a node's state according to gossip.
type Node struct {
	ID slotmap.NodeID
	// Zone is the node's availability-zone, or empty.
	Zone string
	// Host is the node's cluster-host-label, or else its IP address.
	Host  string
	Shard ShardID
	// Primary is set if the node claims to be a primary.
	Primary bool
	// Alive is set if the node responds or its failure is not yet agreed on. Otherwise Dead is how
	// long it has been down.
	Alive bool
	Dead  time.Duration
	// Unclean is set if a primary may have lost the tail of its log (see Offer.Unclean). It does
	// not serve a strict shard until it receives a new grant.
	Unclean bool
	// Lost is set if a primary has lost its data. It then serves only a shard without replicas.
	Lost bool
	// Cluster, Generation and Granted are copied from the node's table.
	Cluster    slotmap.NodeID
	Generation uint64
	Granted    bool
}

// View is the cluster's state according to gossip. It excludes forgotten and reset nodes.
type View struct {
	Nodes []Node
	// Electorate chooses the first Raft group. It is unused once there is one.
	Electorate Electorate
}

func (v *View) node(id slotmap.NodeID) *Node {
	for i := range v.Nodes {
		if v.Nodes[i].ID == id {
			return &v.Nodes[i]
		}
	}
	return nil
}

// change is one step toward the desired voter set.
type change struct {
	add    bool
	node   slotmap.NodeID
	reason string
}

// planVoters returns the desired configuration changes, most urgent first. The caller applies only
// the first and then plans again. A failed voter is retained until it has been down for timeout.
func planVoters(v *View, current []slotmap.NodeID, timeout time.Duration) []change {
	var changes []change
	gone := func(id slotmap.NodeID) bool {
		return slices.ContainsFunc(changes, func(c change) bool { return c.node == id })
	}
	for _, id := range current {
		switch n := v.node(id); {
		case n == nil:
			changes = append(changes, change{node: id, reason: "forgotten"})
		case !n.Alive && n.Dead >= timeout && hasSpare(v, current): // only useful if there is a replacement
			changes = append(changes, change{node: id, reason: "dead"})
		}
	}
	var usable []Node
	for _, n := range v.Nodes {
		if voter := slices.Contains(current, n.ID); n.Alive || voter && !gone(n.ID) {
			usable = append(usable, n)
		}
	}
	wanted := chooseVoters(usable, current)
	for _, id := range wanted {
		if n := v.node(id); !slices.Contains(current, id) && n.Alive {
			changes = append(changes, change{add: true, node: id, reason: "spread"})
		}
	}
	for _, id := range current {
		if !gone(id) && !slices.Contains(wanted, id) {
			changes = append(changes, change{node: id, reason: "surplus"})
		}
	}
	return changes
}

// hasSpare reports whether there is a live node that is not a voter.
func hasSpare(v *View, current []slotmap.NodeID) bool {
	return slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Alive && !slices.Contains(current, n.ID) })
}
