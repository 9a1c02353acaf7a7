package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// Migrations returns the operations that atomic slot migration needs from the cluster.
func (c *Cluster) Migrations() migrate.Cluster {
	return &migrations{env: c.group.env, group: c.group, channel: c.peers.Channel(kindMove), firstBackup: c.firstBackup}
}

// migrations implements migrate.Cluster.
type migrations struct {
	env
	group       *groupClient
	channel     *peers.Channel
	firstBackup *firstBackup
}

func (m *migrations) DialMove(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	return m.channel.Dial(ctx, to)
}

func (m *migrations) Suspend(set *slotmap.Set) (release func()) {
	hold := m.table.Views().Suspend(set)
	return func() { m.table.Views().Release(hold) }
}

func (m *migrations) Serving() bool { return m.lease.Serving() }

func (m *migrations) Owned(set *slotmap.Set) *slotmap.Set { return m.group.owned(set) }

func (m *migrations) ResolveOwnership(ctx context.Context, set *slotmap.Set) (*slotmap.Set, error) {
	return m.group.resolveOwnership(ctx, set)
}

func (m *migrations) AwaitVersion(ctx context.Context, version uint64) error {
	return m.group.awaitVersion(ctx, version)
}

// MoveTarget checks that this node may migrate slots to another node's shard, and returns that
// shard's primary.
func (m *migrations) MoveTarget(set *slotmap.Set, to slotmap.NodeID) (slotmap.NodeID, error) {
	t := m.table.Lock()
	defer m.table.Unlock()
	if !t.Formed() {
		return "", topology.Reject("The cluster has not formed its Raft group yet")
	}
	mine, other := t.Grants().ShardOf(t.Self()), t.Grants().ShardOf(to)
	switch {
	case mine == nil || mine.Primary != t.Self():
		return "", topology.Reject("Slot migration can only be used on primary nodes.")
	case !t.Knows(to):
		return "", topology.Reject("Unknown node name: %s", to)
	case other == nil:
		return "", topology.Reject("Node %s has not been added to a shard yet", to)
	case other.ID == mine.ID:
		return "", topology.Reject("The target node belongs to this node's shard")
	case !t.Grants().Owns(t.Self(), set):
		return "", topology.Reject("Slots are not served by this node.")
	}
	// A primary that has lost data, or the tail of its log, never starts serving. It must not
	// export slots either, because its copy would replace the complete copy on its replicas.
	if !m.lease.Leads() {
		return "", fmt.Errorf("%w: this node has not started serving as a primary", migrate.ErrUnavailable)
	}
	if t.Down(other.Primary) {
		return "", fmt.Errorf("%w: the primary of the target's shard is unreachable", migrate.ErrUnavailable)
	}
	return other.Primary, nil
}

// MayImport returns an error if this node cannot import the slots from another node. The two nodes'
// tables may differ.
func (m *migrations) MayImport(set *slotmap.Set, from slotmap.NodeID) error {
	if err := m.firstBackup.await(); err != nil {
		return err
	}
	t := m.table.Lock()
	defer m.table.Unlock()
	if !t.Formed() {
		return fmt.Errorf("%w: the cluster has not formed its Raft group yet", migrate.ErrUnavailable)
	}
	switch mine := t.Grants().ShardOf(t.Self()); {
	case mine == nil || mine.Primary != t.Self() || !m.lease.Serving():
		return fmt.Errorf("%w: this node is not a primary", migrate.ErrUnavailable)
	case t.Retiring():
		return fmt.Errorf("%w: this node is about to become a replica", migrate.ErrUnavailable)
	case !t.Grants().Owns(from, set):
		return fmt.Errorf("%w: target node does not agree about current slot ownership", migrate.ErrUnavailable)
	case mine.PendingDrop != nil && slotmap.Intersect(mine.PendingDrop, set).Len() > 0:
		return fmt.Errorf("%w: this node has not yet dropped its stale data for the slots", migrate.ErrUnavailable)
	}
	if slotmap.Intersect(t.ImportingSlots(), set).Len() > 0 {
		return fmt.Errorf("%w: slots are being manually imported", migrate.ErrUnavailable)
	}
	return t.Own().Storage.CheckImport()
}

// SaveLeaving durably records the slots that this node may migrate away.
func (m *migrations) SaveLeaving(set *slotmap.Set) error {
	return m.table.Change(func(t *topology.Table, _ int64) error {
		t.SetLeaving(set)
		return nil
	})
}

// Leaving returns the slots recorded by SaveLeaving.
func (m *migrations) Leaving() *slotmap.Set {
	return shared.Locked(m.table, (*topology.Table).Leaving)
}

// PlanMove prepares the grant of some of this node's slots to another node's shard.
func (m *migrations) PlanMove(set *slotmap.Set, to slotmap.NodeID) (migrate.Plan, error) {
	t := m.table.Grants()
	if t == nil {
		return nil, topology.ErrStaleView
	}
	self := m.table.View().Self().ID
	from, dest := t.ShardOf(self), t.ShardOf(to)
	if from == nil || dest == nil || from.Primary != self || dest.Primary != to || !t.Owns(self, set) {
		return nil, topology.ErrStaleView
	}
	r := epoch.Request{
		ID: epoch.NewRequestID(), Op: epoch.OpSlots, Slots: t.Expect(set), Released: true,
		Shard: dest.ID, Expect: dest.Epoch, Node: self, Revision: from.Epoch,
	}
	return func(ctx context.Context) (uint64, error) {
		res, err := m.group.Propose(ctx, r)
		var rejected *epoch.RejectedError
		switch {
		case errors.As(err, &rejected):
			return m.deniedMove(ctx, res.Version, set, to, err)
		case err != nil:
			return 0, err
		}
		return res.Version, nil
	}, nil
}

// deniedMove distinguishes a real rejection from the retry of a successful grant whose result the
// Raft group no longer retains.
func (m *migrations) deniedMove(ctx context.Context, at uint64, set *slotmap.Set, to slotmap.NodeID, rejected error) (uint64, error) {
	if err := m.group.awaitVersion(ctx, at); err != nil {
		return 0, err
	}
	if t := m.table.Grants(); t != nil && t.Owns(to, set) {
		return t.Version, nil
	}
	return 0, fmt.Errorf("%w: %w", migrate.ErrDenied, rejected)
}

// PendingDrop returns the slots that this node's shard has migrated away but whose data it has not
// yet dropped. On a replica the result is empty.
func (m *migrations) PendingDrop() *slotmap.Set {
	t := m.table.Lock()
	defer m.table.Unlock()
	if s := t.ShardOf(t.Self()); s != nil && s.Primary == t.Self() {
		return t.PendingDrop()
	}
	return new(slotmap.Set)
}

// ConfirmedDrop returns the result of PendingDrop for a table that a quorum of voters has
// confirmed.
func (m *migrations) ConfirmedDrop(ctx context.Context) (*slotmap.Set, error) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	for pause := dropPollInterval; ; pause = min(2*pause, resolveRetryInterval) {
		g, t, set := m.lease.Group(), m.table.Grants(), m.PendingDrop()
		if set.Len() == 0 || g != nil && t != nil && t == m.table.Grants() && g.Confirmed(ctx, t) {
			return set, nil
		}
		if wake.Sleep(ctx, pause) != nil {
			return nil, errors.New("no quorum of voters has the same slot table as this node")
		}
	}
}

// Dropped reports to the Raft group that this node has dropped its data for the slots.
func (m *migrations) Dropped(ctx context.Context, set *slotmap.Set) error {
	for {
		t, self := m.table.Grants(), m.table.View().Self().ID
		if t == nil {
			return topology.ErrStaleView
		}
		s := t.ShardOf(self)
		if s == nil || s.Primary != self || s.PendingDrop == nil {
			return nil
		}
		part := slotmap.Intersect(s.PendingDrop, set)
		if part.Len() == 0 {
			return nil
		}
		_, err := m.group.Propose(ctx, epoch.Request{Op: epoch.OpDropped, Slots: t.Expect(part), Shard: s.ID, Expect: s.Epoch, Node: self})
		if !stale(err) {
			return err
		}
		if err := m.group.catchUp(ctx, t); err != nil {
			return err
		}
	}
}
