package topology

import (
	"maps"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Until the Raft group is formed, a node's record determines which slots it owns and which node it
// replicates, as in Redis. Afterwards the Raft group's table does, and the record only mirrors the
// table for peers that do not have it yet.

// Formed reports whether there is an active Raft group.
func (t *Table) Formed() bool {
	return t.grants != nil && t.grants.Formed() && t.grants.YieldedTo == ""
}

// Grants returns the Raft group's table, or nil if there is no active group.
func (t *Table) Grants() *epoch.Table {
	if !t.Formed() {
		return nil
	}
	return t.grants
}

// HasLearned reports whether this node has received a table from a Raft group. Unlike Formed, it
// stays true if that group dissolves.
func (t *Table) HasLearned() bool { return t.grants != nil }

// IsNewer reports whether g is newer than this node's table or belongs to another Raft group.
func (t *Table) IsNewer(g *epoch.Table) bool {
	// In earlier releases, a voter's saved table can predate its promotion in another shard.
	if me := t.me(); t.grants == nil && len(me.Slots) > 0 && g.Epoch < t.logEpoch {
		if s := g.ShardOf(t.self); s != nil && s.ID != me.Shard && s.Primary != t.self {
			return false
		}
	}
	return g.Formed() && (t.grants == nil || t.grants.Cluster != g.Cluster || g.Newer(t.grants))
}

// Learn applies a newer table from the Raft group. It returns the slots whose SETSLOT marks the
// table has made obsolete.
func (t *Table) Learn(g *epoch.Table, now int64) (unmarked []uint16) {
	marked := maps.Clone(t.importing)
	maps.Copy(marked, t.migrating)
	if t.Formed() && g.Cluster == t.grants.Cluster && t.grants.ShardOf(t.self) != nil {
		t.dropped = g.ShardOf(t.self) == nil
	}
	if t.grants == nil && t.me().Primary != "" && unassignedNode(g, t.self) {
		t.desiredPrimary = t.me().Primary
	}
	t.quarantined = t.quarantined || t.needsQuarantine(g)
	if t.grants != nil && (g.Cluster != t.grants.Cluster || g.Generation != t.grants.Generation) {
		t.marksEpoch = min(t.marksEpoch, g.Epoch) // the previous Raft group's last epochs may be lost
	}
	t.grants = g
	t.currentEpoch = max(t.currentEpoch, g.Epoch)
	me := t.me()
	prevSlots := me.Slots
	if me.Group != g.Cluster || me.Generation != g.Generation || me.Granted != g.Granted {
		me.Group, me.Generation, me.Granted = g.Cluster, g.Generation, g.Granted
		t.touch()
	}
	t.Recompute(now)
	if len(prevSlots) > 0 && len(me.Slots) == 0 || t.successorShard != "" || t.leaving != (slotmap.Set{}) {
		t.findSuccessorShard(prevSlots)
	}
	t.UpdateHealth(now)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(marked)), t.isMarked)
}

// unassignedNode reports whether the Raft group has no role for a node that may be a replica: the
// node is in no shard, or is the primary of a shard without slots.
func unassignedNode(g *epoch.Table, id slotmap.NodeID) bool {
	s := g.ShardOf(id)
	return s == nil || s.Primary == id && g.SlotsOf(s.ID).Len() == 0
}

// granted returns the slots' owners according to the Raft group's table.
func (t *Table) granted() *slotmap.Map {
	var claims []slotmap.Claim
	t.grants.Runs(func(r slotmap.Range, owner *epoch.Shard, at uint64) {
		if owner != nil {
			claims = append(claims, slotmap.Claim{Node: owner.Primary, Epoch: at, Slots: []slotmap.Range{r}})
		}
	})
	return slotmap.Fold(claims...)
}

// syncRecord updates this node's record from the Raft group's table.
func (t *Table) syncRecord() {
	if !t.Formed() {
		return
	}
	me, s := t.me(), t.grants.ShardOf(t.self)
	if s == nil {
		return
	}
	primary := t.PrimaryOf(t.self)
	if me.Shard != s.ID {
		t.promised = 0 // the promise concerned another shard's primary
		if primary != "" {
			t.disownData()
		}
	}
	if me.Shard != s.ID || me.Primary != primary || me.Epoch != s.Epoch {
		me.Shard, me.Primary, me.Epoch = s.ID, primary, s.Epoch
		t.syncMinOffset()
		t.touch()
	}
}

// membership indexes one epoch.Table by node.
type membership struct {
	of     *epoch.Table
	shards map[slotmap.NodeID]*epoch.Shard
}

// ShardOf returns a node's shard according to the Raft group, or nil if it has none.
func (t *Table) ShardOf(id slotmap.NodeID) *epoch.Shard {
	if !t.Formed() {
		return nil
	}
	if t.shards.of != t.grants {
		t.shards = membership{t.grants, make(map[slotmap.NodeID]*epoch.Shard)}
		for _, s := range t.grants.Shards {
			for _, member := range s.Members {
				t.shards.shards[member] = s
			}
		}
	}
	return t.shards.shards[id]
}

// PrimaryOf returns the primary that a node replicates, or "" if the node is a primary.
func (t *Table) PrimaryOf(id slotmap.NodeID) slotmap.NodeID {
	if s := t.ShardOf(id); s != nil {
		if s.Primary != id {
			return s.Primary
		}
		if id == t.self && t.peers[t.desiredPrimary] != nil && len(t.me().Slots) == 0 {
			// The Raft group was formed just before CLUSTER REPLICATE could reach it. The group
			// will apply the change soon.
			return t.desiredPrimary
		}
		return ""
	}
	if p := t.peers[id]; p != nil {
		return p.Primary
	}
	return ""
}

func (t *Table) isReplica(id slotmap.NodeID) bool { return t.PrimaryOf(id) != "" }

// shardID returns the ID of a node's shard.
func (t *Table) shardID(p *peer) slotmap.NodeID {
	if s := t.ShardOf(p.ID); s != nil {
		return s.ID
	}
	if primary := t.peers[p.Primary]; primary != nil {
		return primary.Shard
	}
	return p.Shard
}

// epochOf returns a node's config epoch. A replica has its primary's.
func (t *Table) epochOf(p *peer) uint64 {
	if s := t.ShardOf(p.ID); s != nil {
		return s.Epoch
	}
	if primary := t.peers[p.Primary]; primary != nil {
		return primary.Epoch
	}
	return p.Epoch
}

// Replicate records locally that this node is a replica of another one.
func (t *Table) Replicate(id slotmap.NodeID) error {
	if err := t.MayReplicate(id); err != nil {
		return err
	}
	me := t.me()
	if shard := t.shardID(t.peers[id]); me.Primary != id {
		if me.Shard != shard {
			t.disownData()
			clear(t.importing)
		}
		me.Primary, me.Shard, me.Slots = id, shard, nil
		t.touch()
	}
	return nil
}

// DesirePrimary records the argument of CLUSTER REPLICATE, until the Raft group has applied it.
func (t *Table) DesirePrimary(id slotmap.NodeID) { t.desiredPrimary = id }

// JoinRequest returns the request that adds this node to the right shard: that of the primary
// passed to DesirePrimary or, for a new node, its own. It returns nil if none is needed. A
// forgotten node waits for an explicit command. The Raft group must be formed.
func (t *Table) JoinRequest() *epoch.Request {
	s, to := t.grants.ShardOf(t.self), t.grants.ShardOf(t.desiredPrimary)
	switch {
	case to != nil && to == s:
		t.desiredPrimary = ""
	case to != nil:
		return &epoch.Request{Op: epoch.OpMember, Shard: to.ID, Node: t.self}
	case s == nil && !t.dropped && t.desiredPrimary == "":
		id := t.me().Shard
		if t.grants.Shard(id) != nil {
			id = slotmap.NewNodeID()
		}
		return &epoch.Request{Op: epoch.OpMember, Shard: id, Node: t.self}
	}
	return nil
}

// MayReplicate validates CLUSTER REPLICATE.
func (t *Table) MayReplicate(id slotmap.NodeID) error {
	switch {
	case t.peers[id] == nil:
		return Reject("Unknown node %s", id)
	case id == t.self:
		return Reject("Can't replicate myself")
	case t.isReplica(id):
		return Reject("I can only replicate a master, not a replica.")
	case !t.isReplica(t.self) && t.owners.SlotsOf(t.self).Len() > 0:
		return Reject("To set a master the node must be empty and without assigned slots.")
	}
	return nil
}

// ConfirmsPrimary returns nil if a node's own record shows that it follows the Raft group as a
// primary. Until then, it may have accepted a CLUSTER REPLICATE that the group does not know of.
func (t *Table) ConfirmsPrimary(id slotmap.NodeID) error {
	switch p := t.peers[id]; {
	case p == nil:
		return Reject("Unknown node %s", id)
	case p.Primary != "" || t.isReplica(id):
		return errNotMaster
	case p.Group == "":
		return Reject("Node %s has not been added to a shard yet", id)
	}
	return nil
}

// GroupView returns the node states to report to the Raft group. A node whose port refuses
// connections is reported as dead immediately; the voters decide when its lease has expired. If too
// few slot owners are reachable to agree on failures, this node's own suspicion is used instead.
func (t *Table) GroupView(now int64) *epoch.View {
	agreed := t.majority()
	v := &epoch.View{Nodes: make([]epoch.Node, 0, len(t.peers))}
	for _, id := range t.ids() {
		p := t.peers[id]
		dead := p.failed || p.connRefused || p.suspected && !agreed
		n := epoch.Node{
			ID: id, Zone: p.Zone, Host: p.machine(), Shard: t.shardID(p), Primary: t.PrimaryOf(id) == "", Alive: !dead || id == t.self,
			Cluster: p.Group, Generation: p.Generation, Granted: p.Granted,
		}
		// These faults make the leader replace a primary. A grant travels faster than gossip, so a
		// replica's record may show a fault from which it recovered before it was promoted.
		if p.Primary == "" {
			n.Unclean, n.Lost = p.Unclean, p.Lost
		}
		if !n.Alive {
			n.Dead = millis(now - p.silentSince)
		}
		v.Nodes = append(v.Nodes, n)
	}
	if !t.Formed() {
		v.Electorate = t.electorate()
	}
	return v
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
