package cluster

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/role"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// Failover promotes this replica to its shard's primary (CLUSTER FAILOVER). In a newly created
// cluster, it first waits for the Raft group to form.
func (c *Cluster) Failover(mode FailoverMode) error { return c.failover.promote(mode) }

// Recover rebuilds the Raft group after a permanent loss of quorum (CLUSTER RECOVER). It first
// verifies that the group cannot commit.
func (c *Cluster) Recover() error { return c.failover.recoverQuorum() }

// HandOver performs a planned failover to the best replica before this node shuts down.
// A node that is a replica, or has just become one, then announces its shutdown to its primary.
func (c *Cluster) HandOver() error {
	defer c.role.AnnounceStop(c.tasks.Context())
	return c.failover.handOverToSuccessor()
}

// failover performs the planned and the forced failovers. The Raft group's leader performs
// automatic failovers, for which role.Keeper supplies this node's offers.
type failover struct {
	env
	storage *storageReporter
	marks   *markReplicator
	group   *groupClient
	founder *founder
	role    *role.Keeper
	channel *peers.Channel // for handover requests

	handOverMu wake.Mutex // serializes handovers
	// lossAccepted is set from the grant that restartEmptyCache has requested until this node leads.
	lossAccepted atomic.Bool
}

// promote implements Cluster.Failover.
func (f *failover) promote(mode FailoverMode) error {
	if mode != FailoverManual && f.acceptLossAlone() {
		return f.table.Save()
	}
	if mode == FailoverTakeover && f.table.View().Self().Primary != "" {
		if _, err := f.founder.force(); err != nil {
			return err
		}
	}
	if err := f.group.awaitFormation(); err != nil {
		return err
	}
	t := f.table.Lock()
	err := t.MayFailover(mode, t.Unclean())
	s, primary, self := t.ShardOf(t.Self()), t.PrimaryOf(t.Self()), t.Self()
	lossy := mode == FailoverTakeover || t.ExcludesOnlyForLag()
	f.table.Unlock()
	if err != nil {
		return err
	}
	if mode == FailoverManual {
		f.tasks.Go(func() {
			if err := f.requestPromotion(primary); err != nil {
				f.log.Warn("cluster: manual failover failed", "primary", primary, "err", err)
			}
		})
		return nil
	}
	ctx, cancel := context.WithTimeout(f.tasks.WaitContext(), proposeTimeout)
	defer cancel()
	r := epoch.Request{Op: epoch.OpPrimary, Shard: s.ID, Node: self, Expect: s.Epoch, Strict: true, Lossy: lossy}
	if g := f.lease.Group(); g != nil && (mode == FailoverTakeover || primary == "") {
		g.SetUncleanEpoch(0)
		g.SetDataLost(false)
	}
	f.role.SetForced(true)
	defer func() { f.role.SetForced(err == nil) }()
	generation := f.generation()
	_, err = f.group.Propose(ctx, r)
	if rejected := (*epoch.RejectedError)(nil); errors.As(err, &rejected) && rejected.Outcome == epoch.NotInSync {
		err = topology.ErrNotInSync
	}
	if mode == FailoverTakeover && (errors.Is(err, epoch.ErrLeaderUnreachable) || errors.Is(err, epoch.ErrUnknown)) {
		err = f.takeOver(r, generation)
	}
	if stale(err) && primary != "" { // an election may have promoted this node first
		if f.group.refresh(); f.table.View().Self().Primary == "" {
			return nil
		}
	}
	return err
}

// restartEmptyCache accepts the loss of a cache's data, as CLUSTER FAILOVER FORCE does. It does not
// block.
func (f *failover) restartEmptyCache(t *topology.Table) {
	if !t.DataLost() {
		f.lossAccepted.Store(false)
	}
	if f.lossAccepted.Load() || !t.MayRestartEmpty() {
		return
	}
	f.group.inBackground(proposeTimeout, func(context.Context) error {
		if err := f.promote(FailoverForce); err != nil {
			return err
		}
		f.lossAccepted.Store(true)
		f.log.Warn("cluster: no member of this shard has its data; restarting empty, because cluster-replica-validity-factor is 0")
		return nil
	})
}

// acceptLossAlone lets a single node without a Raft group serve although it has lost its data. It
// returns false for any other node.
func (f *failover) acceptLossAlone() bool {
	t := f.table.Lock()
	defer f.table.Unlock()
	if t.Formed() || t.Len() > 1 || !t.DataLost() {
		return false
	}
	t.AcceptDataLoss()
	if g := f.lease.Group(); g != nil {
		g.SetDataLost(false)
	}
	f.lease.Reset()
	f.table.PublishDeferred()
	return true
}

// generation returns the generation of this node's Raft group.
func (f *failover) generation() uint64 {
	if g := f.lease.Group(); g != nil {
		return g.Table().Generation
	}
	return 0
}

// takeOver rebuilds the Raft group of the given generation, unless another node does so first, and
// then proposes r.
func (f *failover) takeOver(r epoch.Request, generation uint64) error {
	if f.generation() == generation {
		if err := f.rebuildGroup(); err != nil && f.generation() == generation {
			return err
		}
	}
	ctx, cancel := f.group.proposeContext()
	defer cancel()
	_, err := f.group.Propose(ctx, r)
	return err
}

// rebuildGroup rebuilds the Raft group from this node's state, with this node as its only voter.
// Other nodes rejoin automatically.
func (f *failover) rebuildGroup() error {
	f.log.Warn("cluster: no quorum of voters is reachable; rebuilding the Raft group from this node and discarding decisions known only to the lost voters")
	g := f.lease.Group()
	if g == nil {
		return epoch.ErrClosed
	}
	ctx, cancel := f.group.proposeContext()
	defer cancel()
	return g.Recover(ctx)
}

// noOp returns a request that changes nothing.
func noOp() epoch.Request { return epoch.Request{Op: epoch.OpForget, Node: slotmap.NewNodeID()} }

// recoverQuorum implements Cluster.Recover.
func (f *failover) recoverQuorum() error {
	if forced, err := f.founder.force(); forced {
		return err
	}
	if f.table.Grants() == nil {
		return topology.Reject("The cluster has not formed its Raft group yet")
	}
	ctx, cancel := context.WithTimeout(f.tasks.Context(), proposeTimeout)
	defer cancel()
	_, err := f.group.Propose(ctx, noOp())
	switch {
	case err == nil:
		return topology.Reject("The Raft group has a quorum: there is nothing to recover")
	case !errors.Is(err, epoch.ErrLeaderUnreachable) && !errors.Is(err, epoch.ErrUnknown):
		return err
	}
	return f.rebuildGroup()
}
