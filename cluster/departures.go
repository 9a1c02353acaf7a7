package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// When this node asks the Raft group to take slots from it, the slots are suspended: no command for
// them runs here until the outcome is known. Otherwise a key written after its slot was found empty
// would be left behind.

const (
	// resolveTimeout limits one attempt to learn the Raft group's decision. resolveRetryInterval is
	// the time between attempts.
	resolveTimeout       = 5 * time.Second
	resolveRetryInterval = 200 * time.Millisecond
)

// giveUpSlots suspends the slots while request asks the Raft group to take them from this node. If
// the outcome is unknown, they stay suspended until it is resolved. check runs first and may cancel
// the request by returning an error.
func (c *groupClient) giveUpSlots(set *slotmap.Set, check, request func() error) error {
	hold := c.table.Views().Suspend(set)
	err := check()
	if err == nil {
		if err = request(); mayBeGranted(err) {
			c.log.Warn("cluster: failed to determine the owner of slots that this node was giving up; commands for them are suspended", "slots", set.Ranges(), "err", err)
			c.releaseWhenResolved(hold)
			return err
		}
	}
	c.table.Views().Release(hold)
	return err
}

// mayBeGranted reports whether a request that failed with err may have been granted or may still
// be.
func mayBeGranted(err error) bool {
	var rejected *epoch.RejectedError
	switch {
	case err == nil, errors.As(err, &rejected), IsRejection(err), errors.Is(err, epoch.ErrLeaderUnreachable), errors.Is(err, topology.ErrStaleView):
		return false
	}
	return true
}

// releaseWhenResolved ends a suspension once the slots' owner is known for certain. If the cluster
// is closed first, the suspension stays, because the node no longer serves anything.
func (c *groupClient) releaseWhenResolved(hold *topology.Hold) {
	c.tasks.Go(func() {
		for views := c.table.Views(); views.Suspends(hold); {
			ctx, cancel := context.WithTimeout(c.tasks.Context(), resolveTimeout)
			mine, err := c.resolveOwnership(ctx, hold.Slots())
			cancel()
			if err == nil {
				c.log.Info("cluster: determined the owner of slots that this node was giving up", "slots", hold.Slots().Ranges(), "mine", mine.Ranges())
				views.Release(hold)
				return
			}
			if wake.Sleep(c.tasks.Context(), resolveRetryInterval) != nil {
				return
			}
		}
	})
}

// resolveMigrating suspends the slots that a previous run marked MIGRATING until their owner is
// known, because that run may have asked the Raft group to take them.
func (c *groupClient) resolveMigrating() {
	if set := shared.Locked(c.table, (*topology.Table).MigratingSlots); set.Len() > 0 && c.lease.Fenced() {
		c.releaseWhenResolved(c.table.Views().Suspend(set))
	}
}

// resolveOwnership grants the slots to their current owners again, which invalidates all earlier
// requests for them. It returns the slots that belong to this node's shard.
func (c *groupClient) resolveOwnership(ctx context.Context, set *slotmap.Set) (*slotmap.Set, error) {
	for {
		t := c.table.Grants()
		if t == nil {
			return nil, topology.ErrStaleView
		}
		retry, err := c.confirm(ctx, t, set)
		if err != nil {
			return nil, err
		}
		if !retry {
			return c.owned(set), nil
		}
		if err := c.catchUp(ctx, t); err != nil {
			return nil, err
		}
	}
}

// confirm makes one attempt based on t. retry is true if t was stale.
func (c *groupClient) confirm(ctx context.Context, t *epoch.Table, set *slotmap.Set) (retry bool, err error) {
	for _, s := range t.Shards {
		part := slotmap.Intersect(t.SlotsOf(s.ID), set)
		if part.Len() == 0 {
			continue
		}
		_, err := c.Propose(ctx, epoch.Request{Op: epoch.OpSlots, Slots: t.Expect(part), Shard: s.ID, Expect: s.Epoch})
		switch {
		case stale(err):
			return true, nil
		case err != nil:
			return false, err
		}
	}
	return false, nil
}

// owned returns the slots in set that belong to this node's shard.
func (c *groupClient) owned(set *slotmap.Set) *slotmap.Set {
	t := c.table.Lock()
	defer c.table.Unlock()
	if s := t.ShardOf(t.Self()); s != nil {
		return slotmap.Intersect(t.Grants().SlotsOf(s.ID), set)
	}
	return new(slotmap.Set)
}
