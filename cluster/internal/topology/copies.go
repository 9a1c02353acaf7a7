package topology

import (
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// A replica that leaves its shard discards its data. The functions in this file determine, from
// gossip, which other members have that data.

// hasData reports whether a node is alive, and has announced that it has the data of shard s.
func (t *Table) hasData(s *epoch.Shard, id slotmap.NodeID) bool {
	p := t.peers[id]
	return t.alive(id) && !p.Lost && (id == s.Primary || p.Primary == s.Primary && !p.Unsynced)
}

// hasHealthyData is like hasData, but also requires healthy storage, as the source of a full sync
// needs.
func (t *Table) hasHealthyData(s *epoch.Shard, id slotmap.NodeID) bool {
	return t.hasData(s, id) && t.peers[id].Storage == StorageOK
}

// linkedReplicas returns the healthy replicas that have a shard's data and receive its writes, in
// ascending order.
func (t *Table) linkedReplicas(s *epoch.Shard) []slotmap.NodeID {
	return slices.DeleteFunc(t.liveReplicas(s), func(id slotmap.NodeID) bool { return !t.hasHealthyData(s, id) || t.peers[id].Unlinked })
}

// ShardAtStake returns the shard that loses a copy if this node replicates the node to or, if that
// is empty, is reset. It returns nil if there is none. The members include this node, even if the
// Raft group has forgotten it.
func (t *Table) ShardAtStake(to slotmap.NodeID) (*epoch.Shard, []policy.Member) {
	if !t.Formed() || !t.isReplica(t.self) || t.logEpoch == 0 && !t.DataLost() {
		return nil, nil
	}
	s := t.grants.Shard(t.me().Shard)
	if s == nil || s.Has(to) || t.grants.SlotsOf(s.ID).Len() == 0 || t.dropped && t.peers[s.Primary] == nil {
		return nil, nil
	}
	members := t.Members(s)
	if !s.Has(t.self) {
		members = append(members, policy.Member{ID: string(t.self)})
	}
	return s, members
}
