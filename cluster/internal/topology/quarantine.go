package topology

import "github.com/cairndb/cairn/cluster/epoch"

// A recovered Raft group lacks the decisions that had reached only the lost nodes. If such a node
// returns, the group may make it a replica of a primary that never had the node's slots, and the
// sync would discard what may be their only copy. The node is quarantined instead: it keeps its
// data and replicates no node until an operator sends CLUSTER REPLICATE or CLUSTER RESET HARD.

// Quarantined reports whether this node is a replica that must keep its data.
func (t *Table) Quarantined() bool { return t.quarantined && t.isReplica(t.self) }

// EndQuarantine lets this node sync from its primary.
func (t *Table) EndQuarantine() { t.quarantined = false }

// needsQuarantine reports whether g, the next table, results from a recovery that has lost this
// node's move to another shard, or a move of slots to its shard.
func (t *Table) needsQuarantine(g *epoch.Table) bool {
	was := t.Grants()
	if was == nil || g.Cluster != was.Cluster || g.Generation == was.Generation || t.logEpoch == 0 {
		return false
	}
	from, to := was.ShardOf(t.self), g.ShardOf(t.self)
	if from == nil || to == nil || to.Primary == t.self || to.ID == from.ID && to.Primary == from.Primary {
		return false
	}
	had, has := was.SlotsOf(from.ID), g.SlotsOf(to.ID)
	for slot := range uint16(slots) {
		// A slot with a newer grant has left the node's shard by a decision that still stands.
		if had.Has(slot) && !has.Has(slot) && g.SlotEpoch(slot) <= was.SlotEpoch(slot) {
			return true
		}
	}
	return false
}
