package topology

import (
	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

// Members describes the members of a shard from gossip.
func (t *Table) Members(s *epoch.Shard) []policy.Member {
	members := make([]policy.Member, len(s.Members))
	for i, id := range s.Members {
		m := &members[i]
		*m = policy.Member{
			ID: string(id), Primary: id == s.Primary, Down: !t.alive(id), Behind: !s.Eligible(id), Priority: policy.DefaultPriority,
		}
		if p := t.peers[id]; p != nil {
			m.NoData = p.Lost || !m.Primary && p.Unsynced
			m.Unlinked = !m.Primary && (p.Unlinked || p.Primary != s.Primary)
			m.Storage, m.NoFailover = policy.Storage(p.Storage.known()), p.NoFailover
			m.Zone, m.Host = p.Zone, p.machine()
		}
	}
	return members
}

// ObserveLinks updates members from their primary's replication status, which is more recent than
// gossip.
func ObserveLinks(members []policy.Member, view *View, st replication.Status) {
	for i := range members {
		m := &members[i]
		if m.Primary {
			continue
		}
		link := ReplicaStatus(st, view.Node(slotmap.NodeID(m.ID)))
		if m.Unlinked = link == nil; link != nil {
			m.NoData, m.Offset = false, link.Written
		}
	}
}
