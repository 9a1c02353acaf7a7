package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/internal/role"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// membership moves this node into the shard in which it belongs: when it is new or CLUSTER
// REPLICATE is pending, when another primary is orphaned (topology/orphans.go), and when it has
// lost its last slot (topology/retire.go).
type membership struct {
	env
	group   *groupClient
	role    *role.Keeper
	storage *storageReporter

	adoptAfter    atomic.Int64 // in the table's time
	awaitsArchive atomic.Bool  // the last attempt to retire has found unarchived log
}

// adoptRetry is the delay after a migration that could not be confirmed.
const adoptRetry = 10 * time.Second

// tick starts the request that is due, if any. The Raft group must be formed.
func (m *membership) tick(t *topology.Table, now int64) {
	if m.group.busy() {
		return
	}
	if r := t.JoinRequest(); r != nil {
		m.group.ProposeInBackground(*r)
	} else if a := t.Adopt(now); a != nil && now >= m.adoptAfter.Load() {
		self := t.Self()
		m.group.inBackground(proposeTimeout, func(ctx context.Context) error { return m.adopt(ctx, self, a) })
	} else if t.MayRetire() {
		m.group.inBackground(proposeTimeout, m.retire)
	}
}

// adopt moves this replica to an orphaned primary.
func (m *membership) adopt(ctx context.Context, self slotmap.NodeID, a *topology.Adoption) error {
	if _, err := m.confirmErasure(ctx, a.To.Primary, policy.Migration); err != nil {
		m.adoptAfter.Store(m.table.Now() + adoptRetry.Milliseconds())
		m.log.Info("cluster: not migrating this replica to an orphaned primary", "err", err)
		return nil
	}
	err := m.leaveWithoutCopy(func() error {
		_, err := m.group.Propose(ctx, moveRequest(self, a.From, a.To))
		return err
	})
	if stale(err) {
		return nil // another replica was first, or the shard is no longer orphaned
	}
	if err == nil {
		m.log.Info("cluster: migrating this replica to an orphaned primary", "primary", a.To.Primary, "from", a.From.Primary)
		m.role.Wake()
	}
	return err
}

// retire moves this node and its replicas to the successor shard, unless that could lose data. tick
// retries it until it succeeds.
func (m *membership) retire(ctx context.Context) error {
	rep := m.role.Replicator()
	if rep == nil || rep.HasKeys() || !m.archivedForRetirement(ctx) || !shared.Locked(m.table, (*topology.Table).BeginRetiring) {
		return nil
	}
	defer func() {
		t := m.table.Lock()
		defer m.table.Unlock()
		t.EndRetiring()
	}()
	if rep.HasKeys() || rep.WaitAcked(ctx, rep.End()) != nil {
		return nil
	}
	for {
		t := m.table.Lock()
		r, grants := t.NextRetirement(), t.Grants()
		m.table.Unlock()
		if r == nil {
			return nil
		}
		_, err := m.group.Propose(ctx, *r)
		var rejected *epoch.RejectedError
		switch {
		case errors.As(err, &rejected): // the shards have changed in the meantime
			if err := m.group.catchUp(ctx, grants); err != nil {
				return err
			}
		case err != nil:
			return err
		case r.Node == m.table.View().Self().ID:
			m.log.Info("cluster: this primary has lost its last slot; becoming a replica in the shard that owns it", "shard", r.Shard)
			m.role.Wake()
			return nil
		}
	}
}

// archivedForRetirement reports whether the archive has the log of this drained shard.
func (m *membership) archivedForRetirement(ctx context.Context) bool {
	why, view := m.storage.whyUnarchived(ctx), m.table.View()
	for _, n := range view.Nodes() {
		if why != "" || n.Primary != view.Self().ID {
			continue
		}
		if err := m.confirmArchived(ctx, n.ID); err != nil {
			why = err.Error()
		}
	}
	if !m.awaitsArchive.Swap(why != "") && why != "" {
		m.log.Warn("cluster: the drained shard's log is not archived yet; this node stays a primary until it is. "+
			"To accept a gap in the backup, run cairn cluster remove --force", "err", why)
	}
	return why == ""
}
