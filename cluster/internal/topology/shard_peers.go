package topology

import "slices"

// HasShardPeers reports whether this node had a primary or a replica.
func (s *Saved) HasShardPeers() bool {
	return s.Replica() || slices.ContainsFunc(s.records, func(r Record) bool { return r.Primary == s.self })
}
