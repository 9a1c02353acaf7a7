package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// shutdownReportTimeout limits how long an unresponsive replica delays a shutdown's handover.
const shutdownReportTimeout = time.Second

// successors returns the replicas to which this primary may hand over, best first, and the reasons
// against the others. It asks the replicas, because gossip can be stale and lacks their priorities.
func (f *failover) successors(ctx context.Context, rep Replicator, s *epoch.Shard, p policy.Purpose) (ranked []*Node, refused replicaErrors) {
	members := shared.Locked(f.table, func(t *topology.Table) []policy.Member { return t.Members(s) })
	view, st := f.table.View(), rep.Status()
	self := memberByID(members, s.Primary)
	self.Storage, self.Offset = policy.Storage(f.storage.own()), st.Offset
	topology.ObserveLinks(members, view, st)

	// Shutdown accepts any health, so it yields the replicas whose reports can matter.
	linked, _ := policy.Rank(members, policy.Shutdown)
	var asked []slotmap.NodeID
	for _, id := range linked {
		asked = append(asked, slotmap.NodeID(id))
		memberByID(members, slotmap.NodeID(id)).Silent = true
	}
	f.storage.askUntil(ctx, f.storage.calls.Call, asked, storageQuery{Offset: st.Offset}, func(a storageAnswer) bool {
		a.update(memberByID(members, a.from))
		return false
	})
	ids, refusals := policy.Rank(members, p)
	for _, id := range ids {
		ranked = append(ranked, view.Node(slotmap.NodeID(id)))
	}
	for _, r := range refusals {
		if n := view.Node(slotmap.NodeID(r.ID)); n != nil {
			refused.add(n, r.Reason)
		}
	}
	return ranked, refused
}

// memberByID returns a member, which must exist.
func memberByID(members []policy.Member, id slotmap.NodeID) *policy.Member {
	return &members[slices.IndexFunc(members, func(m policy.Member) bool { return m.ID == string(id) })]
}

// handOverToSuccessor implements Cluster.HandOver. If a replica does not catch up, it tries the
// next one.
func (f *failover) handOverToSuccessor() (err error) {
	s, rep := f.ownShard(), f.role.Replicator()
	if s == nil || rep == nil || !f.lease.Serving() {
		return nil
	}
	ctx := f.tasks.Context()
	asking, cancel := context.WithTimeout(ctx, shutdownReportTimeout)
	defer cancel()
	ranked, _ := f.successors(asking, rep, s, policy.Shutdown)
	// A second attempt is the last, because a supervisor kills a process that stops too slowly.
	for _, n := range ranked[:min(len(ranked), 2)] {
		_, err = f.handOver(ctx, n.ID, false)
		if !errors.Is(err, errReplicaLagging) && !errors.Is(err, topology.ErrNotInSync) {
			break
		}
		f.awaitServing(ctx)
	}
	return err
}
