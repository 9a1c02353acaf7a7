package topology

import (
	"errors"
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Once all slots are assigned, the nodes form the Raft group. This file decides which node tries,
// and which nodes are the electors. cluster/epoch guarantees that the attempts yield one group.
//
// The group may form without an unreachable primary and then replace it. A primary therefore serves
// only under a founding lease from the electors until it holds a lease from the group.

// minOwnerElectors is the smallest number of slot owners that retains a majority after losing one.
const minOwnerElectors = 3

// unreachable reports whether a peer's process is gone or has been silent for the node timeout.
func (p *peer) unreachable() bool { return p.connRefused || p.suspected }

// electorate returns the nodes that choose the group: the owners of the lowest slots, on which all
// nodes agree even while they are still meeting each other.
//
// With fewer than three owners every node is an elector, and the nodes' lists may differ. A node
// then abstains until it has been in contact with all nodes on its list. Otherwise nodes that join
// one side of a partition could form a majority that the other side knows nothing about.
func (t *Table) electorate() epoch.Electorate {
	var e epoch.Electorate
	for _, id := range t.owners.All() {
		if len(e.Nodes) < epoch.MaxVoters && !slices.Contains(e.Nodes, id) && t.peers[id] != nil {
			e.Nodes = append(e.Nodes, id)
		}
	}
	if len(e.Nodes) < minOwnerElectors {
		e.Nodes, e.Abstain = t.ids(), len(t.peers) < 2
		for id, p := range t.peers {
			e.Abstain = e.Abstain || id != t.self && p.lastAnswer == 0 && !p.stored
		}
	}
	e.Quorum = len(e.Nodes)/2 + 1
	return e
}

// FounderRank returns this node's position among the candidates for forming the group: the owner of
// slot 0, then the other reachable nodes by ID. ok is false if this node must not form it now.
func (t *Table) FounderRank(now int64) (rank int, ok bool) {
	if !t.me().ClaimsFrozen || t.KnowsGroup() || t.duplicates.lost || t.MayBeDuplicate(now) {
		return 0, false
	}
	first := t.owners.Owner(0)
	for id, p := range t.peers {
		switch {
		case id == t.self, p.unreachable():
		case p.stored || !p.gossipAlive || !p.ClaimsFrozen:
			return 0, false
		case id == first || id < t.self:
			rank++
		}
	}
	if first == t.self {
		return 0, true
	}
	return rank, true
}

// Founders returns all shards as gossip knows them, for the group to adopt. ok is false while a
// slot is unassigned or the records contradict each other.
func (t *Table) Founders() (all []epoch.Founder, ok bool) {
	if t.owners.Assigned() != slots {
		return nil, false
	}
	sets, ids := t.owners.Sets(), t.ids()
	replicas := make(map[slotmap.NodeID][]slotmap.NodeID)
	for _, id := range ids {
		if of := t.peers[id].Primary; of != "" {
			replicas[of] = append(replicas[of], id)
		}
	}
	seen := make(map[slotmap.NodeID]bool)
	for _, id := range ids {
		p := t.peers[id]
		if p.Primary != "" && t.peers[p.Primary] != nil && t.peers[p.Primary].Primary == "" {
			continue
		}
		// If two primaries report the same shard, one of them was a replica until very recently.
		if p.Shard == "" || seen[p.Shard] {
			return nil, false
		}
		seen[p.Shard] = true
		f := epoch.Founder{Strict: true, Shard: p.Shard, Primary: id, Epoch: p.Epoch, Replicas: replicas[id]}
		if set := sets[id]; set != nil {
			f.Slots = set.Ranges()
		}
		all = append(all, f)
	}
	return all, true
}

// NeedsFoundingLease reports whether the group could form without this node and replace it.
func (t *Table) NeedsFoundingLease() bool {
	return t.grants == nil && t.me().ClaimsFrozen && len(t.me().Slots) > 0
}

// freezeClaims announces, once all slots are assigned, that this node will no longer change its own
// claims. The Raft group that is about to form adopts the claims in the records, so a later change
// would be lost along with the keys migrated for it.
func (t *Table) freezeClaims() {
	frozen := t.grouped && !t.Formed() && len(t.peers) > 1 && t.owners.Assigned() == slots
	if me := t.me(); me.ClaimsFrozen != frozen {
		me.ClaimsFrozen = frozen
		t.touch()
	}
}

// FormationPending reports whether this node is waiting to learn if the Raft group controls its
// slots and role: the group is forming, or has yet to add this node to a shard or to the requested
// one.
func (t *Table) FormationPending() bool {
	if !t.Formed() {
		return t.me().ClaimsFrozen || !t.dropped && t.grouped && t.KnowsGroup()
	}
	if s := t.grants.ShardOf(t.self); s != nil {
		return s.Primary == t.self && t.isReplica(t.self)
	}
	return !t.dropped
}

// KnowsGroup reports whether another node has a Raft group, which this node will then follow.
func (t *Table) KnowsGroup() bool {
	for _, p := range t.peers {
		if p.Group != "" && p.ID != t.self {
			return true
		}
	}
	return false
}

// ErrClaimsFrozen is the result of a change that UnlessFrozen has prevented.
var ErrClaimsFrozen = errors.New("claims are frozen while the Raft group forms")

// UnlessFrozen wraps a change so that it applies only while this node controls its own claims.
func UnlessFrozen(fn func(t *Table, now int64) error) func(t *Table, now int64) error {
	return func(t *Table, now int64) error {
		if t.Formed() || t.me().ClaimsFrozen {
			return ErrClaimsFrozen
		}
		return fn(t, now)
	}
}
