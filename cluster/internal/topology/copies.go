package topology

import (
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// A replica that leaves its shard discards its data. The functions in this file determine, from
// gossip, which other members have that data.

const errLastCopy = Rejection("Nothing was changed: this replica may have the only copy of its shard's data. " +
	"Start its master, promote it with CLUSTER FAILOVER FORCE, or discard the data with CLUSTER RESET HARD")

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

// mayLeaveUnhealthy is MayDiscardData for a replica whose primary is alive but unhealthy.
func (t *Table) mayLeaveUnhealthy(primary Storage) error {
	if primary.Usable() && t.me().Storage != StorageOK {
		return nil // the primary has all keys, and could not be repaired from this replica
	}
	return Reject("Nothing was changed: this replica may have the only intact copy of its shard's data, because its "+
		"master's storage is %s. Promote it with CLUSTER FAILOVER, or discard the data with CLUSTER RESET HARD", primary)
}

// MayDiscardData implements Cluster.MayDiscardData. Only the primary counts as another copy. Without
// it, the other replicas may be far behind this one, or be leaving at the same time.
func (t *Table) MayDiscardData(primary slotmap.NodeID) error {
	if t.Quarantined() && primary == "" {
		return errLastCopy
	}
	if !t.Formed() || !t.isReplica(t.self) || t.logEpoch == 0 {
		return nil
	}
	s := t.grants.Shard(t.me().Shard)
	if s == nil || s.Has(primary) || t.grants.SlotsOf(s.ID).Len() == 0 || t.hasHealthyData(s, s.Primary) {
		return nil
	}
	if t.hasData(s, s.Primary) && !t.dropped {
		return t.mayLeaveUnhealthy(t.peers[s.Primary].Storage)
	}
	if p := t.peers[s.Primary]; t.dropped && (p == nil || !p.connRefused && !p.Lost) {
		return nil // a node that has forgotten this one is silent, but has not failed
	}
	return errLastCopy
}
