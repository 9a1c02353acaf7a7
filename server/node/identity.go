package node

import "github.com/cairndb/cairn/server/wire"

// Proof returns the node's identity for CAIRN.IDENTIFY.
func (n *Node) Proof() wire.Proof {
	if n.Cluster == nil {
		return wire.Proof{Standalone: true}
	}
	view := n.View()
	group, _, _ := n.Cluster.GroupStatus()
	p := wire.Proof{
		ClusterID: string(group.Cluster), Nodes: []string{string(view.Self().ID)},
		Slots: view.Assigned(), Alone: len(view.Nodes()) == 1, AllIdentify: true,
	}
	// The reply may be truncated, and clients are most likely to know the nodes that have slots.
	var others []string
	for _, member := range view.Nodes() {
		switch {
		case member.Myself:
			continue
		case len(member.Slots) > 0:
			p.Nodes = append(p.Nodes, string(member.ID))
		default:
			others = append(others, string(member.ID))
		}
		p.AllIdentify = p.AllIdentify && member.Identifies
	}
	p.Nodes = append(p.Nodes, others...)
	return p
}
