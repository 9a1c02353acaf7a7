package cluster

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// handOverTimeout limits how long a primary pauses its clients for a handover (Redis
	// CLUSTER_MF_TIMEOUT).
	handOverTimeout = 5 * time.Second
	handOverPoll    = time.Millisecond
	recoveryPoll    = 50 * time.Millisecond
	// handOverTotalTimeout is how long a replica waits for the primary's response. The primary may
	// first have to wait for voters, for the replica and for scripts.
	handOverTotalTimeout = 4 * handOverTimeout
	// successorTimeout is how long the old primary waits for the new one to learn of its grant.
	successorTimeout = time.Second
)

// requestPromotion takes over from the primary in a planned failover. Clients that the primary
// redirects here wait until this node learns of its grant.
func (f *failover) requestPromotion(primary slotmap.NodeID) error {
	if !f.awaitState(func() bool { return f.table.View().Synced() }, handOverPoll) {
		return errReplicaLagging
	}
	if rep := f.role.Replicator(); rep != nil {
		rep.AwaitScripts() // running scripts block replication on this node
		f.awaitIndexes(rep)
	}
	if of := f.table.View().Node(primary); of != nil {
		defer f.table.Views().Expect(slotmap.SetOf(of.Slots))()
	}
	if err := f.requestHandOver(primary); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(f.tasks.Context(), topology.ExpectTimeout)
	defer cancel()
	tick := time.NewTicker(handOverPoll)
	defer tick.Stop()
	for f.table.View().Self().Primary != "" && ctx.Err() == nil {
		<-tick.C
	}
	return nil
}

// awaitState reports whether a state is reached within handOverTimeout.
func (f *failover) awaitState(reached func() bool, poll time.Duration) bool {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTimeout)
	defer cancel()
	for !reached() {
		if wake.Sleep(ctx, poll) != nil {
			return false
		}
	}
	return true
}

// awaitIndexes gives this replica's search indexes time to catch up. If they do not, the failover
// continues, and queries wait for them instead.
func (f *failover) awaitIndexes(rep Replicator) {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTimeout)
	defer cancel()
	if err := rep.AwaitIndexes(ctx); err != nil {
		f.log.Warn("cluster: the search indexes did not catch up before the failover; queries may time out", "err", err)
	}
}

// requestHandOver asks the primary to hand over to this node.
func (f *failover) requestHandOver(primary slotmap.NodeID) error {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTotalTimeout)
	defer cancel()
	conn, err := f.channel.Dial(ctx, primary)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := peers.WriteFrame(conn, nil); err != nil {
		return err
	}
	answer, err := peers.ReadFrame(conn)
	if err == nil && len(answer) > 0 {
		err = errors.New(string(answer))
	}
	return err
}

// serveHandOver handles a handover request on the primary. The request is empty. The response is
// empty on success and an error message otherwise.
func (f *failover) serveHandOver(from slotmap.NodeID, conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(handOverTotalTimeout))
	if _, err := peers.ReadFrame(conn); err != nil {
		return
	}
	answer := ""
	if _, err := f.handOver(f.tasks.Context(), from, true); err != nil {
		answer = err.Error()
		f.log.Warn("cluster: planned failover failed", "to", from, "err", err)
	}
	_ = peers.WriteFrame(conn, []byte(answer))
}

var (
	errNotPrimary     = errors.New("this node is not the primary of that replica")
	errReplicaLagging = errors.New("the replica did not catch up in time")
	errNoLeaseQuorum  = errors.New("the replica could not serve yet: too few voters grant leases; a restarted voter " +
		"grants none for one cluster-node-timeout")
)

// handOver performs a planned failover to a replica without losing writes: writes are paused, the
// replica catches up, this node releases its lease, and the Raft group grants the role. A lagging
// replica must catch up before clients are paused. If rejoin is set, this node then joins the new
// primary's in-sync set. paused reports whether clients were paused; ctx applies only until then.
func (f *failover) handOver(ctx context.Context, to slotmap.NodeID, rejoin bool) (paused bool, _ error) {
	f.handOverMu.Lock()
	defer f.handOverMu.Unlock()
	t, rep, self, g := f.table.Grants(), f.role.Replicator(), f.table.View().Self().ID, f.lease.Group()
	if t == nil || rep == nil || g == nil {
		return false, errNotPrimary
	}
	s := t.ShardOf(self)
	if s == nil || s.Primary != self || !s.Has(to) || to == self {
		return false, errNotPrimary
	}
	// Such a node may hold the lease without serving, because it could not start its term.
	if disk, ok := rep.(diskReplicator); ok && f.lease.Held() && (f.storage.own() == StorageUnwritable || disk.RejectsWrites()) {
		return f.handOverUnwritable(ctx, disk, g, s, to)
	}
	if !f.lease.Serving() {
		return false, errNoLease
	}
	if err := f.prepare(ctx, rep, g, s.ID, to, rep.End); err != nil {
		return false, err
	}
	if !f.awaitState(func() bool { return !f.isUnclean(ctx, to) }, recoveryPoll) {
		return false, errReplicaLagging
	}
	rep.AwaitScripts()
	return true, f.pauseAndStepDown(rep, s, to, rejoin)
}

// isUnclean asks a replica whether it has yet to recover from an unclean restart. If it were
// promoted in that state, it would get no lease, and the shard would need an election.
func (f *failover) isUnclean(ctx context.Context, id slotmap.NodeID) bool {
	a := storageQuery{}.ask(ctx, f.storage.calls.Call, id)
	return a.Copy != nil && a.Copy.Unclean
}

// prepare waits, without pausing clients, until a replica has reached the current end of the log
// and could serve as the primary.
func (f *failover) prepare(ctx context.Context, rep Replicator, g *epoch.Group, shard epoch.ShardID, to slotmap.NodeID, end func() uint64) error {
	if err := f.awaitRenewal(ctx, g); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if err := f.awaitOffset(ctx, rep, to, end()); err != nil {
		return err
	}
	if err := f.awaitInSync(ctx, shard, to); err != nil {
		return err
	}
	return f.marks.sendOpenSlots(to)
}

// pauseAndStepDown is the part of handOver during which clients wait.
func (f *failover) pauseAndStepDown(rep Replicator, s *epoch.Shard, to slotmap.NodeID, rejoin bool) error {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	began := time.Now()
	end, pauseAll, resume := rep.Quiesce(deadline)
	defer resume()
	if err := f.awaitOffset(ctx, rep, to, end); err != nil {
		return err
	}
	// Replies that are waiting for other replicas cannot be sent once this node is a replica.
	if err := rep.WaitAcked(ctx, end); err != nil {
		return err
	}
	pauseAll()
	if err := f.marks.sendOpenSlots(to); err != nil { // a replica outside the set may have been skipped
		return err
	}
	if err := f.stepDown(ctx, rep, s, to, rejoin); err != nil {
		f.role.RestartTerm()
		return err
	}
	f.logHandOver(to, began)
	return nil
}

func (f *failover) logHandOver(to slotmap.NodeID, pausedAt time.Time) {
	f.log.Info("cluster: planned failover completed", "to", to, "paused", time.Since(pausedAt).Round(time.Millisecond))
}

// awaitServing gives this node time to resume its role after a failed handover.
func (f *failover) awaitServing(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	for !f.lease.Serving() && ctx.Err() == nil {
		wake.Sleep(ctx, handOverPoll)
	}
}

// awaitRenewal waits until the voters are able to grant the replica a lease. Clients are not paused
// during this wait.
func (f *failover) awaitRenewal(ctx context.Context, g *epoch.Group) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if g.Renewed(ctx) != nil {
		return errNoLeaseQuorum
	}
	return nil
}

// stepDown ends this node's term as primary. The log is final only after the node has stopped
// serving, because the store may have written on its own since the pause, for example to expire
// keys.
func (f *failover) stepDown(ctx context.Context, rep Replicator, s *epoch.Shard, to slotmap.NodeID, rejoin bool) error {
	g := f.lease.Group()
	if g == nil {
		return epoch.ErrClosed // this node is being reset
	}
	f.lease.AllowReplies(g.LeaseLeft())
	if err := f.role.Freeze(); err != nil {
		return err
	}
	if err := f.awaitOffset(ctx, rep, to, rep.End()); err != nil {
		return err
	}
	return f.grant(ctx, g, s, to, rejoin)
}

// grant releases the lease of this node, which has stopped serving, and asks the Raft group to
// promote a replica.
func (f *failover) grant(ctx context.Context, g *epoch.Group, s *epoch.Shard, to slotmap.NodeID, rejoin bool) error {
	g.ReleaseLease(ctx)
	r := epoch.Request{Op: epoch.OpPrimary, Shard: s.ID, Node: to, Expect: s.Epoch, Released: rejoin, Lossy: !f.waitsForReplicas()}
	res, err := f.group.Propose(ctx, r)
	switch {
	case err == nil:
		// Wait for the new primary to learn of its grant. Clients are redirected to it next, and it
		// cannot serve them until then.
		learning, cancel := context.WithTimeout(ctx, successorTimeout)
		defer cancel()
		g.AwaitAt(learning, to, res.Version)
		return nil
	case errors.Is(err, epoch.ErrUnknown):
		// The grant may still be committed, and any writes accepted until then would be lost. This
		// node therefore halts, and resumes only under a newer grant.
		if !f.storage.own().Usable() { // a corrupt store may also be unwritable
			f.tasks.Go(func() { f.repeatGrant(r) })
		}
		return errors.Join(err, f.role.Promise(s.ID, s.Epoch))
	}
	g.ResumeLease()
	return err
}

// waitsForReplicas reports whether replication-acks is set. Otherwise a handover may promote a
// replica outside the in-sync set, which then has the entire log.
func (f *failover) waitsForReplicas() bool {
	return shared.Locked(f.table, (*topology.Table).Settings).ReplicationAcks > 0
}

// awaitInSync waits until a handover may promote a replica.
func (f *failover) awaitInSync(ctx context.Context, shard epoch.ShardID, to slotmap.NodeID) error {
	for f.waitsForReplicas() {
		t := f.table.Grants()
		if t == nil {
			return errNotPrimary
		}
		if s := t.Shard(shard); s == nil || s.Eligible(to) {
			return nil
		}
		if err := f.group.catchUp(ctx, t); err != nil {
			return topology.ErrNotInSync
		}
	}
	return nil
}

// awaitOffset waits until the replica has the log up to end.
func (f *failover) awaitOffset(ctx context.Context, rep Replicator, to slotmap.NodeID, end uint64) error {
	done, err := rep.Push()
	defer done()
	if disk, ok := rep.(diskReplicator); err != nil && (!ok || disk.Written() < end) {
		return err
	}
	tick := time.NewTicker(handOverPoll)
	defer tick.Stop()
	for {
		if r := topology.ReplicaStatus(rep.Status(), f.table.View().Node(to)); r != nil && r.Written >= end {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errReplicaLagging
		}
	}
}

// ownShard returns this node's shard if the node is a primary with slots, and nil otherwise.
func (f *failover) ownShard() *epoch.Shard {
	if t, self := f.table.Grants(), f.table.View().Self().ID; t != nil {
		if s := t.ShardOf(self); s != nil && s.Primary == self && t.SlotsOf(s.ID).Len() > 0 {
			return s
		}
	}
	return nil
}
