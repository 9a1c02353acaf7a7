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

// linkedReplicas returns the replicas that have a shard's data and receive its writes, in ascending
// order.
func (t *Table) linkedReplicas(s *epoch.Shard) []slotmap.NodeID {
	return slices.DeleteFunc(t.liveReplicas(s), func(id slotmap.NodeID) bool { return !t.hasData(s, id) || t.peers[id].Unlinked })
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
	if s == nil || s.Has(primary) || t.grants.SlotsOf(s.ID).Len() == 0 || t.hasData(s, s.Primary) {
		return nil
	}
	if p := t.peers[s.Primary]; t.dropped && (p == nil || !p.connRefused && !p.Lost) {
		return nil // a node that has forgotten this one is silent, but has not failed
	}
	return errLastCopy
}
