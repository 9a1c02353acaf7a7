package cluster

import (
	"cmp"
	"context"
	"errors"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// The following methods implement the CLUSTER subcommands that concern nodes. Their error texts
// match Redis's, without "ERR ". They return after nodes.conf has been saved.

// Meet joins this node and the node at the given address, and all nodes known to either, into one
// cluster (CLUSTER MEET). It returns immediately and keeps trying in the background for one node
// timeout.
func (c *Cluster) Meet(ip string, port, busPort int) {
	c.MeetAfter(ip, cmp.Or(busPort, port+topology.BusPortOffset), func(context.Context) error { return nil })
}

// MeetAfter is like Meet, but calls prepare before each attempt, which needs it to succeed. After
// the first call, the channel yields its error if that is an ErrNotAdmitted, and otherwise nil.
func (c *Cluster) MeetAfter(ip string, busPort int, prepare func(context.Context) error) <-chan error {
	return c.peers.Meet(ip, busPort, prepare)
}

// Replicate makes this node a replica of another one (CLUSTER REPLICATE), unless MayDiscardData
// fails.
func (c *Cluster) Replicate(node string) error {
	id := slotmap.NodeID(node)
	ctx, cancel := c.group.proposeContext()
	defer cancel()
	return c.membership.depart(ctx, id, func(from *epoch.Shard) error { return c.replicate(ctx, id, from) })
}

// replicate is one attempt of Replicate. See moveRequest for from.
func (c *Cluster) replicate(ctx context.Context, id slotmap.NodeID, from *epoch.Shard) error {
	t := c.table.Lock()
	err := t.MayReplicate(id)
	s, self := t.ShardOf(id), t.Self()
	c.table.Unlock()
	switch {
	case err != nil:
		return err
	case s == nil && from != nil: // a deferred request would outlive the confirmation
		return &epoch.RejectedError{Outcome: epoch.Stale}
	case s == nil:
		return c.replicateUngrouped(id)
	}
	if _, err := c.group.Propose(ctx, moveRequest(self, from, s)); err != nil {
		return err
	}
	// A new node may have just requested its own shard. If the Raft group applies that request
	// last, the node ends up in the wrong shard, and membership has to repeat this request.
	t = c.table.Lock()
	t.DesirePrimary(id)
	t.EndQuarantine()
	c.table.PublishDeferred()
	c.table.Unlock()
	return nil
}

// replicateUngrouped makes this node a replica of a primary that the Raft group has not added to a
// shard yet. membership submits the request later.
func (c *Cluster) replicateUngrouped(id slotmap.NodeID) error {
	var formed bool
	err := c.table.Change(func(t *topology.Table, _ int64) error {
		if err := t.Replicate(id); err != nil {
			return err
		}
		t.DesirePrimary(id)
		formed = t.Formed()
		return nil
	})
	if err != nil || !formed {
		return err
	}
	// This node has already confirmed that it is a primary, so it can still be granted a slot.
	if err := c.group.awaitFormation(); err != nil {
		return err
	}
	t := c.table.Lock()
	defer c.table.Unlock()
	if err = t.MayReplicate(id); err != nil {
		t.DesirePrimary("")
	}
	return err
}

// MayDiscardData returns an error if this node may have the only copy of its shard's data, or of
// log that the backup needs. primary is the node that it is about to replicate, or empty if it is
// about to be reset. A replica waits for an answer from its current primary.
func (c *Cluster) MayDiscardData(primary string) error {
	_, err := c.membership.confirmErasure(c.tasks.WaitContext(), slotmap.NodeID(primary), policy.Departure)
	return err
}

// Bump gives this node the greatest config epoch. changed is false if the node's epoch was already
// the greatest.
func (c *Cluster) Bump() (epoch uint64, changed bool, err error) {
	if c.Formed() { // only the Raft group mints epochs
		return c.View().Self().Epoch, false, nil
	}
	err = c.table.Change(func(t *topology.Table, _ int64) error {
		changed = t.Bump()
		epoch = t.Own().Epoch
		return nil
	})
	return epoch, changed, err
}

// SetEpoch sets a new node's config epoch.
func (c *Cluster) SetEpoch(epoch uint64) error {
	return c.table.Change(func(t *topology.Table, _ int64) error { return t.SetEpoch(epoch) })
}

// Forget removes a node and prevents gossip from adding it back for one minute.
func (c *Cluster) Forget(node string) error {
	id := slotmap.NodeID(node)
	// Removing a shard clears its pending drops. A primary that was just drained would then keep the
	// migrated keys, and reject the CLUSTER RESET that usually follows.
	if !c.awaitDrop(func() bool { return shared.Locked(c.table, func(t *topology.Table) bool { return t.Draining(id) }) }) {
		return topology.ErrDraining
	}
	if err := c.membership.confirmArchived(c.tasks.WaitContext(), id); err != nil {
		return err
	}
	// A node that is forgotten only in memory would return with the next restart, and spread.
	if err := c.table.Save(); err != nil {
		return err
	}
	if err := c.group.dismiss(id); err != nil {
		return err
	}
	if err := c.group.forgetGrants(id); err != nil {
		return err
	}
	return c.table.Change(func(t *topology.Table, now int64) error { return t.Forget(id, now) })
}

// Reset is like Leave, for a node that has no data to delete.
func (c *Cluster) Reset(hard bool) error {
	_, err := c.Leave(hard, func() error { return nil })
	return err
}

// Leave leaves the cluster. If hard is set, it also assigns a new ID and sets the epoch to 0. The
// node's role and data can change while it waits for the voters, so check may cancel the reset
// after that wait, and replica reports the role in which the node left. A soft reset fails if
// MayDiscardData does.
func (c *Cluster) Leave(hard bool, check func() error) (replica bool, err error) {
	if !hard {
		if err := c.MayDiscardData(""); err != nil {
			return false, err
		}
	}
	if err := c.group.giveUpVote(hard); err != nil {
		return false, err
	}
	replica = c.table.View().Self().Primary != ""
	if err := check(); err != nil {
		return false, err
	}
	if !hard {
		if err := c.membership.commitToReset(); err != nil {
			return false, err
		}
	}
	if needed := c.group.leaveShard(); needed && replica {
		return false, topology.Reject("The node was not reset, because it has just been promoted to master")
	}
	c.resetMu.Lock()
	defer c.resetMu.Unlock()
	if c.tasks.Context().Err() != nil {
		return false, epoch.ErrClosed
	}
	c.peers.StopGossip()
	if err = c.group.reset(); err == nil {
		err = c.table.Change(func(t *topology.Table, now int64) error {
			replica = replica || t.PrimaryOf(t.Self()) != ""
			t.Reset(hard, now)
			c.views.ReleaseAll()
			c.pending.finishAll()
			c.peers.Reset()
			return nil
		})
	}
	if err == nil {
		err = c.resetSecrets()
	}
	return replica, errors.Join(err, c.group.open(), c.peers.StartGossip())
}

// Save writes nodes.conf.
func (c *Cluster) Save() error { return c.table.Save() }
