package topology

import "github.com/cairndb/cairn/cluster/slotmap"

// Exclusion is the reason why a node serves nothing although its cluster may be healthy, or empty.
// Its values appear in CLUSTER INFO.
type Exclusion string

const (
	// Superseded means that the Raft group was recovered without this node (epoch/superseded.go).
	Superseded Exclusion = "superseded"
	// Forgotten means that most of the other voters no longer know this node.
	Forgotten Exclusion = "forgotten"
	// Diverged means that this node's slot table differs from the majority's (epoch/audit.go).
	Diverged Exclusion = "diverged"
)

// standing is what the Raft group has found out about this node's slot table.
type standing struct {
	supersededBy uint64 // a generation
	diverged     bool
}

// SetStanding records the generation that has superseded this node's Raft group, if any, and
// whether its slot table is wrong.
func (t *Table) SetStanding(supersededBy uint64, diverged bool) {
	t.up.standing = standing{supersededBy, diverged}
}

// Superseded reports whether there is a later generation than that of this node's slot table.
func (t *Table) Superseded() bool { return t.Formed() && t.up.supersededBy > t.grants.Generation }

// SetKnownTo records whether a peer knew this node in their last exchange.
func (t *Table) SetKnownTo(id slotmap.NodeID, known bool) {
	if p := t.peers[id]; p != nil {
		p.disowns = !known
	}
}

// forgotten reports whether most of the other voters are in the cluster, but have rejected this
// node for a node timeout. A node that has just joined is unknown to them only briefly.
func (t *Table) forgotten() bool {
	others, disowning := 0, 0
	for _, id := range t.grants.Voters {
		if id == t.self {
			continue
		}
		others++
		if p := t.peers[id]; p != nil && p.disowns && p.suspected && p.Group == t.grants.Cluster {
			disowning++
		}
	}
	return 2*disowning > others
}

// Exclusion returns the reason why this node must serve nothing, if there is one.
func (t *Table) Exclusion() Exclusion {
	switch {
	case !t.Formed():
	case t.Superseded():
		return Superseded
	case t.up.diverged:
		return Diverged
	case t.forgotten():
		return Forgotten
	}
	return ""
}

// Exclusion returns the reason why this node serves nothing, if there is one.
func (v *View) Exclusion() Exclusion { return v.exclusion }
