package topology

import "slices"

// HasShardPeers reports whether this node had a primary or a replica.
func (s *Saved) HasShardPeers() bool {
	return s.Replica() || slices.ContainsFunc(s.records, func(r Record) bool { return r.Primary == s.self })
}

// HasShardPeers reports whether this node has a primary or a replica.
func (v *View) HasShardPeers() bool {
	return v.self.Primary != "" || slices.ContainsFunc(v.nodes, func(n *Node) bool { return n.Primary == v.self.ID })
}
