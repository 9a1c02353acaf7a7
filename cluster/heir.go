package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// A primary whose last slot was granted to another shard, its heir, becomes a replica there, and
// its replicas go along (cluster-allow-replica-migration; Redis clusterUpdateSlotsConfigWith).
// Nothing that exists only here may be lost by it, so the node first waits until
//
//   - it has dropped the data of the slots that were handed over, and has no other key either: what
//     was not moved stays, and so does the node;
//   - no slot is on its way to it, and from then on none is taken in;
//   - all replies that wait for its replicas (replication-acks) are sent.
//
// The replicas go first: the group lets a primary go only when its shard has no other member and no
// slot, which also decides any race with a new slot.

// errRetiring refuses a slot to a primary that is about to leave its shard.
const errRetiring = TryAgain("This node has lost its last slot, and is about to become a replica")

// noteHeir finds out which node has taken the last slot of this node, which had some when its table
// was last looked at.
func (t *table) noteHeir(had []slotmap.Range) {
	s := t.shardOf(t.self)
	if s == nil || s.Primary != t.self || len(t.me().Slots) > 0 {
		t.heir = ""
		return
	}
	lost := slotmap.SetOf(had)
	if t.heir == "" { // a process before this one may have given the last slots away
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
	t.heir = ""
	if owner, _ := t.grants.Owner(last); owner != nil {
		t.heir = owner.ID
	}
}

// mayRetire reports whether this node should become a replica of its heir now, as far as the table
// tells.
func (t *table) mayRetire() bool {
	if t.heir == "" || !t.formed() || !t.set.ReplicaMigration || len(t.importing) > 0 {
		return false
	}
	s, to := t.shardOf(t.self), t.grants.Shard(t.heir)
	return s != nil && to != nil && s != to && s.Remains == nil && t.alive(to.Primary)
}

// nextToGo is what to ask of the group for the next member of this node's shard, nil when nobody
// has to go any more.
func (t *table) nextToGo() *epoch.Request {
	if !t.mayRetire() {
		return nil
	}
	s, to := t.shardOf(t.self), t.grants.Shard(t.heir)
	r := &epoch.Request{Op: epoch.OpMember, Shard: to.ID, Node: t.self}
	if i := slices.IndexFunc(s.Members, func(id slotmap.NodeID) bool { return id != t.self }); i >= 0 {
		r.Node, r.Released, r.Expect, r.Revision = s.Members[i], true, s.Revision, to.Revision
	}
	return r
}

// retire makes this node and its replicas members of its heir's shard, if nothing speaks against
// it. It is tried again until it is done.
func (c *Cluster) retire() error {
	rep := c.replicator()
	if rep == nil || rep.HasKeys() || !c.beginToRetire() {
		return nil
	}
	defer c.endRetiring()
	ctx, cancel := context.WithTimeout(c.ctx, proposeTimeout)
	defer cancel()
	if rep.HasKeys() || rep.WaitAcked(ctx, rep.End()) != nil {
		return nil
	}
	for {
		c.mu.Lock()
		r, t, heir := c.mu.table.nextToGo(), c.mu.table.grants, c.mu.table.heir
		c.mu.Unlock()
		if r == nil {
			return nil
		}
		_, err := c.propose(ctx, *r)
		var refused *epoch.Refused
		switch {
		case errors.As(err, &refused): // the shards have changed meanwhile
			if err := c.catchUp(ctx, t); err != nil {
				return err
			}
		case err != nil:
			return err
		case r.Node == c.View().self.ID:
			c.log.Info("cluster: this primary has lost its last slot, and becomes a replica of the shard that has it", "shard", heir)
			c.wakeRole()
			return nil
		}
	}
}

// beginToRetire has this node take no slots in until endRetiring, unless it may not retire.
func (c *Cluster) beginToRetire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.table.retiring = c.mu.table.mayRetire()
	return c.mu.table.retiring
}

func (c *Cluster) endRetiring() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.table.retiring = false
}
