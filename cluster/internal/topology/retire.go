package topology

import (
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// When a primary's last slot is granted to another shard, the primary and its replicas become
// replicas in that successor shard (cluster-allow-replica-migration; Redis
// clusterUpdateSlotsConfigWith). This must not lose data that exists only on this node, so the node
// first waits until:
//
//   - it has dropped the data of the migrated slots and has no other keys (if keys were left
//     behind, the node stays a primary);
//   - its live replicas are connected, because one that is not may have data that it has lost;
//   - no slot is being imported, after which it accepts no new imports;
//   - all replies that wait for its replicas (replication-acks) have been sent.
//
// The replicas move first. The Raft group lets a primary leave only when its shard has no other
// members and no slots, which also resolves any race with a newly granted slot.

// errRetiring rejects an import on a primary that is about to leave its shard.
const errRetiring = TryAgain("This node has lost its last slot and is about to become a replica")

// findSuccessorShard determines which shard has taken this node's last slot. prevSlots holds the
// slots that the node owned before the latest table.
func (t *Table) findSuccessorShard(prevSlots []slotmap.Range) {
	s := t.ShardOf(t.self)
	if s == nil || s.Primary != t.self || len(t.me().Slots) > 0 {
		t.successorShard = ""
		return
	}
	lost := slotmap.SetOf(prevSlots)
	if t.successorShard == "" { // a previous run may have migrated the last slots away
		for _, r := range t.leaving.Ranges() {
			lost.AddRange(r)
		}
	}
	latest, last := uint64(0), uint16(0)
	for _, r := range lost.Ranges() {
		for slot := int(r.First); slot <= int(r.Last); slot++ {
			if at := t.grants.SlotEpoch(uint16(slot)); at > latest {
				latest, last = at, uint16(slot)
			}
		}
	}
	if latest == 0 {
		return
	}
	t.successorShard = ""
	if owner, _ := t.grants.Owner(last); owner != nil {
		t.successorShard = owner.ID
	}
}

// Draining reports whether another node is a live primary that has migrated all its slots away, and
// has yet to drop their data.
func (t *Table) Draining(id slotmap.NodeID) bool {
	s := t.ShardOf(id)
	return s != nil && s.Primary == id && id != t.self && s.PendingDrop != nil &&
		t.grants.SlotsOf(s.ID).Len() == 0 && t.alive(id)
}

// MayRetire reports whether, according to the table, this node should now become a replica in the
// successor shard.
func (t *Table) MayRetire() bool {
	if t.successorShard == "" || !t.Formed() || !t.set.ReplicaMigration || len(t.importing) > 0 {
		return false
	}
	s, to := t.ShardOf(t.self), t.grants.Shard(t.successorShard)
	if s == nil || to == nil || s == to || s.PendingDrop != nil || !t.hasHealthyData(to, to.Primary) {
		return false
	}
	// Differences need no reports: a scrub tracks them only in slots that the shard owns.
	members := t.Members(s)
	return !slices.ContainsFunc(members, func(m policy.Member) bool {
		ok, _ := policy.MayErase(members, m.ID, policy.Retirement)
		return !ok
	})
}

// NextRetirement returns the request that moves the next member of this node's shard, or nil if no
// member has to move.
func (t *Table) NextRetirement() *epoch.Request {
	if !t.MayRetire() {
		return nil
	}
	s, to := t.ShardOf(t.self), t.grants.Shard(t.successorShard)
	r := &epoch.Request{Op: epoch.OpMember, Shard: to.ID, Node: t.self}
	if i := slices.IndexFunc(s.Members, func(id slotmap.NodeID) bool { return id != t.self }); i >= 0 {
		r.Node, r.Released, r.Expect, r.Revision = s.Members[i], true, s.Revision, to.Revision
	}
	return r
}

// BeginRetiring reports whether this node may retire and, if so, rejects imports until EndRetiring.
func (t *Table) BeginRetiring() bool {
	t.retiring = t.MayRetire()
	return t.retiring
}

// EndRetiring accepts imports again.
func (t *Table) EndRetiring() { t.retiring = false }

// Retiring reports whether this node is about to join the successor shard.
func (t *Table) Retiring() bool { return t.retiring }
