package cluster

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// handOverTimeout limits how long a primary pauses its clients for a handover (Redis
	// CLUSTER_MF_TIMEOUT).
	handOverTimeout = 5 * time.Second
	handOverPoll    = time.Millisecond
	// handOverTotalTimeout is how long a replica waits for the primary's response. The primary may
	// first have to wait for voters, for the replica and for scripts.
	handOverTotalTimeout = 4 * handOverTimeout
	// successorTimeout is how long the old primary waits for the new one to learn of its grant.
	successorTimeout = time.Second
)

// requestPromotion takes over from the primary in a planned failover. Clients that the primary
// redirects here wait until this node learns of its grant.
func (f *failover) requestPromotion(primary slotmap.NodeID) error {
	if err := f.awaitFirstSync(); err != nil {
		return err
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

// awaitFirstSync waits until this replica has its shard's data on disk.
func (f *failover) awaitFirstSync() error {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTimeout)
	defer cancel()
	for !f.table.View().Synced() {
		if wake.Sleep(ctx, handOverPoll) != nil {
			return errReplicaLagging
		}
	}
	return nil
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
	if err := f.handOver(from, true); err != nil {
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
// primary's in-sync set.
func (f *failover) handOver(to slotmap.NodeID, rejoin bool) error {
	f.handOverMu.Lock()
	defer f.handOverMu.Unlock()
	t, rep, self, g := f.table.Grants(), f.role.Replicator(), f.table.View().Self().ID, f.lease.Group()
	if t == nil || rep == nil || g == nil {
		return errNotPrimary
	}
	s := t.ShardOf(self)
	if s == nil || s.Primary != self || !s.Has(to) || to == self || !f.lease.Serving() {
		return errNotPrimary
	}
	if err := f.awaitRenewal(g); err != nil {
		return err
	}
	if err := f.awaitCaughtUp(rep, s.ID, to); err != nil {
		return err
	}
	if err := f.marks.sendOpenSlots(to); err != nil {
		return err
	}
	rep.AwaitScripts()
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	began := time.Now()
	end, pauseAll, resume := rep.Quiesce(deadline)
	defer resume()
	if err := f.awaitOffset(ctx, rep, to, end); err != nil {
		return err
	}
	// Replies that are waiting for more replicas (replication-acks) cannot be sent once this node
	// is a replica.
	if err := rep.WaitAcked(ctx, end); err != nil {
		return err
	}
	pauseAll()
	if err := f.stepDown(ctx, rep, s, to, rejoin); err != nil {
		f.role.RestartTerm()
		return err
	}
	f.log.Info("cluster: planned failover completed", "to", to, "paused", time.Since(began).Round(time.Millisecond))
	return nil
}

// awaitCaughtUp waits until a replica has reached the current end of the log and is eligible for
// promotion.
func (f *failover) awaitCaughtUp(rep Replicator, shard epoch.ShardID, to slotmap.NodeID) error {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTimeout)
	defer cancel()
	return errors.Join(f.awaitOffset(ctx, rep, to, rep.End()), f.awaitInSync(ctx, shard, to))
}

// awaitRenewal waits until the voters are able to grant the replica a lease. Clients are not paused
// during this wait.
func (f *failover) awaitRenewal(g *epoch.Group) error {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTimeout)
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
	g.ReleaseLease(ctx)
	res, err := f.group.Propose(ctx, epoch.Request{Op: epoch.OpPrimary, Shard: s.ID, Node: to, Expect: s.Epoch, Released: rejoin})
	switch {
	case err == nil:
		// Wait for the new primary to learn of its grant. Clients are redirected to it next, and a
		// node of the previous release would redirect them back until then.
		learning, cancel := context.WithTimeout(ctx, successorTimeout)
		defer cancel()
		g.AwaitAt(learning, to, res.Version)
		return nil
	case errors.Is(err, epoch.ErrUnknown):
		// The grant may still be committed, and any writes accepted until then would be lost. This
		// node therefore halts, and resumes only under a newer grant.
		return errors.Join(err, f.role.Promise(s.ID, s.Epoch))
	}
	g.ResumeLease()
	return err
}

// awaitInSync waits until a replica is eligible for promotion.
func (f *failover) awaitInSync(ctx context.Context, shard epoch.ShardID, to slotmap.NodeID) error {
	for {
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
}

// awaitOffset waits until the replica has the log up to end.
func (f *failover) awaitOffset(ctx context.Context, rep Replicator, to slotmap.NodeID, end uint64) error {
	done, err := rep.Push()
	defer done()
	if err != nil {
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

// handOverToSuccessor implements Cluster.HandOver.
func (f *failover) handOverToSuccessor() error {
	t, rep := f.table.Grants(), f.role.Replicator()
	if t == nil || rep == nil || !f.lease.Serving() {
		return nil
	}
	s := t.ShardOf(f.table.View().Self().ID)
	if s == nil || t.SlotsOf(s.ID).Len() == 0 {
		return nil
	}
	to := topology.Successor(s, f.table.View(), rep.Status())
	if to == "" {
		return nil
	}
	return f.handOver(to, false)
}
