package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// A node that is reset or forgotten may be a voter. It is removed from the voters first, while all
// nodes still know each other, because a Raft group that has lost a majority of its voters cannot
// commit anything.

const (
	// voteTimeout limits how long the removal of a voter may take.
	voteTimeout = 3 * time.Second
	// leaveTimeout limits how long a reset waits for leaveShard.
	leaveTimeout = time.Second
)

// giveUpVote removes this node from the voters. If hard is set, it also succeeds when no other
// voter is reachable. If the other voters are permanently lost, the node could otherwise never be
// removed. If they are only partitioned from it, its vote is of no use to them.
func (c *groupClient) giveUpVote(hard bool) error {
	g := c.lease.Group()
	if g == nil || c.table.View().Withdrawn() { // the vote belongs to the other process with this ID
		return nil
	}
	ctx, cancel := context.WithTimeout(c.tasks.Context(), voteTimeout)
	defer cancel()
	err := g.Leave(ctx)
	switch {
	case errors.Is(err, epoch.ErrVoterNeeded):
		return topology.Reject("Nothing was changed: this node is a voter that the cluster still needs for quorum. " +
			"Start the nodes that are down, or CLUSTER FORGET them, and try again in a few seconds")
	case errors.Is(err, epoch.ErrNoMajority):
		return topology.Reject("Nothing was changed: a majority of the voters is unreachable, and this node is " +
			"one of the remaining ones. Start the others. Only if they are permanently lost, run " +
			"CLUSTER RECOVER on this node, then try again")
	case errors.Is(err, epoch.ErrNoOtherVoter) && !hard:
		return topology.Reject("Nothing was changed: this node is a voter and cannot reach any other " +
			"voter. Start the others. Only if they are permanently lost, run CLUSTER RESET HARD")
	case errors.Is(err, epoch.ErrNoOtherVoter):
		c.log.Warn("cluster: resetting although no other voter is reachable; " +
			"the surviving voters may need cairn cluster recover")
		return nil
	}
	return err
}

// dismiss removes a live node from the voters before it is forgotten. If the node is dead or the
// Raft group has no quorum, it is forgotten anyway.
func (c *groupClient) dismiss(id slotmap.NodeID) error {
	g, v := c.lease.Group(), c.table.View()
	n := v.Node(id)
	if g == nil || n == nil || n.Fail || n.Suspected || id == v.Self().ID || id == v.Self().Primary {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.tasks.Context(), voteTimeout)
	defer cancel()
	if errors.Is(g.Dismiss(ctx, id), epoch.ErrVoterNeeded) {
		return topology.Reject("Nothing was changed: node %s is a voter that the cluster still needs for quorum. "+
			"Start the nodes that are down, or forget them first, and try again in a few seconds", id)
	}
	return nil
}

// forgetGrants asks the Raft group to remove a node from its shard. A primary with slots or
// replicas is not removed.
func (c *groupClient) forgetGrants(id slotmap.NodeID) error {
	t := c.table.Grants()
	v := c.table.View()
	if t == nil || t.ShardOf(id) == nil || id == v.Self().ID || v.Node(id) == nil || v.Self().Primary == id {
		return nil
	}
	ctx, cancel := c.proposeContext()
	defer cancel()
	_, err := c.Propose(ctx, epoch.Request{Op: epoch.OpForget, Node: id})
	if rejected := (*epoch.RejectedError)(nil); errors.As(err, &rejected) {
		return nil
	}
	return err
}

// leaveShard asks the Raft group to remove this node from its shard before a reset, on a
// best-effort basis. A primary that the shard still needs is not removed.
func (c *groupClient) leaveShard() (needed bool) {
	t, self := c.table.Grants(), c.table.View().Self()
	if needed = self.Primary == "" && len(self.Slots) > 0; needed || t == nil || t.ShardOf(self.ID) == nil {
		return needed
	}
	ctx, cancel := context.WithTimeout(c.tasks.Context(), leaveTimeout)
	defer cancel()
	_, err := c.Propose(ctx, epoch.Request{Op: epoch.OpForget, Node: self.ID})
	if err != nil {
		c.log.Warn("cluster: failed to leave the shard before reset", "err", err)
	}
	rejected, ok := errors.AsType[*epoch.RejectedError](err)
	return ok && rejected.Outcome == epoch.Owned
}
