package cluster

import (
	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Until the group is formed, a node's record says which slots it owns and which node it replicates,
// as in Redis. From then on the group's table does, and the record of a node only repeats the
// table's word about the node, for peers that do not have the table yet.

// formed reports whether there is a group that decides.
func (t *table) formed() bool { return t.grants != nil && t.grants.Formed() && t.grants.Into == "" }

// isNews reports whether a table of the group is newer than the one that this node has, or of
// another group.
func (t *table) isNews(g *epoch.Table) bool {
	return g.Formed() && (t.grants == nil || t.grants.Cluster != g.Cluster || g.Newer(t.grants))
}

// learn takes a newer table of the group.
func (t *table) learn(g *epoch.Table, now int64) {
	if t.formed() && g.Cluster == t.grants.Cluster && t.grants.ShardOf(t.self) != nil {
		t.dropped = g.ShardOf(t.self) == nil
	}
	if t.grants == nil && t.me().Primary != "" && unplaced(g, t.self) {
		t.wish = t.me().Primary
	}
	t.grants = g
	t.currentEpoch = max(t.currentEpoch, g.Epoch)
	me := t.me()
	had := me.Slots
	if me.Group != g.Cluster || me.Generation != g.Generation || me.Granted != g.Granted {
		me.Group, me.Generation, me.Granted = g.Cluster, g.Generation, g.Granted
		t.touch()
	}
	t.conclude(now)
	if len(had) > 0 && len(me.Slots) == 0 || t.heir != "" || t.leaving != (slotmap.Set{}) {
		t.noteHeir(had)
	}
	t.judge(now)
}

// unplaced reports whether the group knows nothing of a node that may be a replica: it has no
// place, or one of its own, without slots.
func unplaced(g *epoch.Table, id slotmap.NodeID) bool {
	s := g.ShardOf(id)
	return s == nil || s.Primary == id && g.SlotsOf(s.ID).Len() == 0
}

// granted returns the slots' owners by the group's table.
func (t *table) granted() *slotmap.Map {
	var claims []slotmap.Claim
	t.grants.Runs(func(r slotmap.Range, owner *epoch.Shard, at uint64) {
		if owner != nil {
			claims = append(claims, slotmap.Claim{Node: owner.Primary, Epoch: at, Slots: []slotmap.Range{r}})
		}
	})
	return slotmap.Fold(claims...)
}

// assume brings this node's record in line with the group's table.
func (t *table) assume() {
	if !t.formed() {
		return
	}
	me, s := t.me(), t.grants.ShardOf(t.self)
	if s == nil {
		return
	}
	primary := t.primaryOf(t.self)
	if me.Shard != s.ID {
		t.promised = 0 // it was about the primary of another shard
		if primary != "" {
			t.follows = 0
		}
	}
	if me.Shard != s.ID || me.Primary != primary || me.Epoch != s.Epoch {
		me.Shard, me.Primary, me.Epoch = s.ID, primary, s.Epoch
		t.touch()
	}
}

// membership is which shard each node is a member of, after one table of grants.
type membership struct {
	of     *epoch.Table
	shards map[slotmap.NodeID]*epoch.Shard
}

// shardOf is the group's word on a node's shard, nil if it has none.
func (t *table) shardOf(id slotmap.NodeID) *epoch.Shard {
	if !t.formed() {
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

// primaryOf is the primary that a node replicates, empty for a primary.
func (t *table) primaryOf(id slotmap.NodeID) slotmap.NodeID {
	if s := t.shardOf(id); s != nil {
		if s.Primary != id {
			return s.Primary
		}
		if id == t.self && t.peers[t.wish] != nil && len(t.me().Slots) == 0 {
			// The group was formed a moment before it could hear of the wish, and will hear of it
			// soon.
			return t.wish
		}
		return ""
	}
	if p := t.peers[id]; p != nil {
		return p.Primary
	}
	return ""
}

func (t *table) isReplica(id slotmap.NodeID) bool { return t.primaryOf(id) != "" }

// shardID names a node's shard.
func (t *table) shardID(p *peer) slotmap.NodeID {
	if s := t.shardOf(p.ID); s != nil {
		return s.ID
	}
	if primary := t.peers[p.Primary]; primary != nil {
		return primary.Shard
	}
	return p.Shard
}

// epochOf is a node's config epoch; a replica's is its primary's.
func (t *table) epochOf(p *peer) uint64 {
	if s := t.shardOf(p.ID); s != nil {
		return s.Epoch
	}
	if primary := t.peers[p.Primary]; primary != nil {
		return primary.Epoch
	}
	return p.Epoch
}

// replicate makes this node a replica of another one, as far as it can say so itself.
func (t *table) replicate(id slotmap.NodeID) error {
	if err := t.mayReplicate(id); err != nil {
		return err
	}
	me := t.me()
	if shard := t.shardID(t.peers[id]); me.Primary != id {
		if me.Shard != shard {
			t.follows = 0
		}
		me.Primary, me.Shard, me.Slots = id, shard, nil
		t.touch()
	}
	return nil
}

// mayReplicate checks what CLUSTER REPLICATE asks for.
func (t *table) mayReplicate(id slotmap.NodeID) error {
	switch {
	case t.peers[id] == nil:
		return refuse("Unknown node %s", id)
	case id == t.self:
		return refuse("Can't replicate myself")
	case t.isReplica(id):
		return refuse("I can only replicate a master, not a replica.")
	case !t.isReplica(t.self) && t.owners.SlotsOf(t.self).Len() > 0:
		return refuse("To set a master the node must be empty and without assigned slots.")
	}
	return nil
}

// mayGrant checks SETSLOT NODE, and reports whether there is anything to ask the group for.
func (t *table) mayGrant(slot uint16, to slotmap.NodeID, keys int64) (ask bool, err error) {
	owner, from := t.owners.Owner(slot), t.importing[slot]
	switch {
	case t.peers[to] == nil:
		return false, refuse("Unknown node %s", to)
	case t.isReplica(to):
		return false, errNotMaster
	case owner == t.self && to != t.self && keys != 0:
		return false, refuse("Can't assign hashslot %d to a different node while I still hold keys for this hash slot.", slot)
	case to == t.self && owner != to && owner != "" && from != "" && from != owner:
		// A replica has taken the source's place meanwhile. It does not have the source's mark, and
		// may have taken new keys.
		return false, refuse("Slot %d is imported from %s, but belongs to %s now", slot, from, owner)
	}
	return owner != to && (owner == t.self || to == t.self || owner == "" || from != ""), nil
}

// pledge says to all, once there is nothing left to claim, that this node changes its claims no
// more by itself: the group that is about to be formed adopts what a record says, and what came
// after that would be lost with the keys that were moved for it.
func (t *table) pledge() {
	pledged := t.grouped && !t.formed() && len(t.peers) > 1 && t.owners.Assigned() == slots
	if me := t.me(); me.Pledged != pledged {
		me.Pledged = pledged
		t.touch()
	}
}

// undecided reports whether it is about to be known whether the group decides about slots and
// roles: the group is being formed, or this node will have a place in it, or the one that it was
// told to take.
func (t *table) undecided() bool {
	if !t.formed() {
		return t.me().Pledged || !t.dropped && t.grouped && t.knowsGroup()
	}
	if s := t.grants.ShardOf(t.self); s != nil {
		return s.Primary == t.self && t.isReplica(t.self)
	}
	return !t.dropped
}

// groupView is what the group should know of the nodes. A process whose port refuses is dead at
// once: that its lease has ended is for the voters to say. Where too few slot owners are reached
// for them to agree that others have failed, this node's own word has to do.
func (t *table) groupView(now int64) *epoch.View {
	agreed := t.majority()
	v := &epoch.View{Nodes: make([]epoch.Node, 0, len(t.peers))}
	for _, id := range t.ids() {
		p := t.peers[id]
		dead := p.failed || p.refuses || p.suspected && !agreed
		n := epoch.Node{
			ID: id, Host: p.IP, Shard: t.shardID(p), Primary: t.primaryOf(id) == "", Alive: !dead || id == t.self,
			Doubtful: p.Doubtful, Lost: p.Lost, Cluster: p.Group, Generation: p.Generation, Granted: p.Granted,
		}
		if !n.Alive {
			n.Dead = millis(now - p.silentSince)
		}
		v.Nodes = append(v.Nodes, n)
	}
	if !t.formed() {
		v.Electorate = t.electorate()
	}
	return v
}
