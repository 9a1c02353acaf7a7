package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication"
)

// A replica that leaves its shard erases its copy of the data. It first asks its primary, because
// gossip shows a machine that has lost power as alive for a node timeout. It then leaves by a Raft
// request that fails if the shard has changed since the question, as it does in a failover.

// confirmErasure returns an error if this node must keep its data instead of replicating the node
// to or, if that is empty, being reset. Otherwise it returns the state of the shard for which the
// decision holds, or nil if it holds for any.
func (m *membership) confirmErasure(ctx context.Context, to slotmap.NodeID, e policy.Erasure) (*epoch.Shard, error) {
	s, err := m.confirmOtherCopy(ctx, to, e)
	if err != nil {
		return nil, err
	}
	if primary := m.table.View().Self().Primary; primary != "" && (primary == to || m.primaryIsLost(primary)) {
		return s, nil
	}
	return s, unarchivedError("this node", m.storage.whyUnarchived(ctx))
}

// confirmOtherCopy is the part of confirmErasure that protects the keys.
func (m *membership) confirmOtherCopy(ctx context.Context, to slotmap.NodeID, e policy.Erasure) (*epoch.Shard, error) {
	rep, self := m.role.Replicator(), m.table.View().Self()
	if rep == nil || self.Primary == "" {
		return nil, nil
	}
	link := rep.Status().Link
	ahead := link != nil && !link.Up && errors.Is(link.Err, replication.ErrPrimaryLostData)
	hasKeys := rep.HasKeys()
	t := m.table.Lock()
	s, members := t.ShardAtStake(to)
	quarantined := t.Quarantined()
	m.table.Unlock()
	switch {
	case ahead:
		return nil, erasureRejection(policy.Ahead)
	case !hasKeys:
		return nil, nil
	case quarantined && to == "": // no primary has its slots
		return nil, erasureRejection(policy.NoData)
	case s == nil:
		return nil, nil
	}
	own, primary, forgotten := memberByID(members, self.ID), memberByID(members, s.Primary), !s.Has(self.ID)
	own.Storage = policy.Storage(m.storage.own())
	ownCopy := m.storage.describeCopy(rep)
	ownCopy.update(own)
	// A primary that has forgotten this node rejects it, as a new node at its address would. This
	// node may not have learned of its removal, but then it still receives the log.
	streaming := link != nil && link.Up && link.LastIO < starvedAfter
	a := storageQuery{Sync: true}.ask(ctx, m.storage.calls.CallDirect, s.Primary)
	if errors.Is(a.err, peers.ErrOtherNode) && (forgotten || streaming) {
		primary.Down, forgotten, a.err = false, true, nil
	} else {
		primary.Down = a.err != nil
		a.update(primary)
	}
	if a.Copy != nil {
		own.Ahead, own.Diverged = ownCopy.compare(a.Copy)
	} else if a.err == nil { // without the primary's history, only a connection since the failover is proof
		own.Diverged = !streaming && own.Term < s.Epoch
	}
	if ok, refusals := policy.MayErase(members, own.ID, e); !ok {
		return nil, erasureRejection(refusals[0].Reason)
	}
	if forgotten {
		return nil, nil
	}
	return s, nil
}

// compare returns policy.Member's Ahead and Diverged for a replica. The primary's report must be
// the later one.
func (c *copyReport) compare(primary *copyReport) (ahead, diverged bool) {
	ahead = c.Term > primary.Term || c.Term == primary.Term && c.Offset > primary.Offset
	return ahead, len(c.Terms) > 0 && wal.CommonPoint(c.Terms, c.Offset, primary.Terms, primary.Offset) < c.Offset
}

// erasureRejection returns the reply to a command that would erase this replica's data.
func erasureRejection(reason policy.Reason) error {
	text := "may have the only copy of its shard's data. Start its master, promote it with CLUSTER FAILOVER FORCE"
	switch reason {
	case policy.Ahead:
		text = "has data that its master has lost. Promote it with CLUSTER FAILOVER FORCE"
	case policy.Diverged:
		text = "may have writes that its master lacks. Let it connect to its master so that it saves them in a rollback file, " +
			"copy its data directory"
	case policy.Differs:
		text = "differs from its master, and may have the correct data. Promote it with CLUSTER FAILOVER, repair it with CAIRN.SCRUB REPAIR"
	case policy.Corrupt, policy.Unwritable:
		text = "may have the only intact copy of its shard's data, because its master's storage is unhealthy: " +
			string(reason) + ". Promote this replica with CLUSTER FAILOVER"
	case policy.LastReplica, policy.LastZone, policy.LastHost:
		return reason
	}
	return topology.Reject("Nothing was changed: this replica %s, or discard the data with CLUSTER RESET HARD", text)
}

// depart confirms the erasure, and passes the confirmed shard, which may be nil, to propose. It
// starts over if the Raft group rejects the proposal as stale.
func (m *membership) depart(ctx context.Context, to slotmap.NodeID, propose func(from *epoch.Shard) error) error {
	for {
		grants := m.table.Grants()
		from, err := m.confirmErasure(ctx, to, policy.Departure)
		if err == nil {
			err = m.leaveWithoutCopy(func() error { return propose(from) })
		}
		if !stale(err) || grants == nil {
			return err
		}
		if err := m.group.catchUp(ctx, grants); err != nil {
			return err
		}
	}
}

// leaveWithoutCopy runs the proposal that follows confirmErasure. A node that is moved in any other
// way saves a rollback file before it erases its data.
func (m *membership) leaveWithoutCopy(propose func() error) error {
	rep, ok := m.role.Replicator().(interface{ ReleaseCopy() (undo func()) })
	if !ok {
		return propose()
	}
	undo := rep.ReleaseCopy()
	err := propose()
	if err != nil {
		undo()
	}
	return err
}

// moveRequest returns the request that makes a node a replica in the shard to. Unless from is nil,
// it is granted only if neither shard has changed.
func moveRequest(id slotmap.NodeID, from, to *epoch.Shard) epoch.Request {
	r := epoch.Request{Op: epoch.OpMember, Shard: to.ID, Node: id}
	if from != nil {
		r.Released, r.Expect, r.Revision = true, from.Revision, to.Revision
	}
	return r
}

// commitToReset returns nil once this node's data may be erased by a soft reset. Released voters
// apply OpForget unconditionally, so the condition is carried by the request before it, with which
// the replica leaves the in-sync set.
func (m *membership) commitToReset() error {
	ctx, cancel := m.group.proposeContext()
	defer cancel()
	self := m.table.View().Self().ID
	return m.depart(ctx, "", func(s *epoch.Shard) error {
		if s == nil {
			return nil
		}
		others := slices.DeleteFunc(slices.Clone(s.InSync), func(id slotmap.NodeID) bool { return id == self })
		_, err := m.group.Propose(ctx, epoch.Request{
			Op: epoch.OpInSync, Shard: s.ID, Expect: s.Epoch, Revision: s.Revision, Strict: s.Strict, InSync: others,
		})
		return err
	})
}
