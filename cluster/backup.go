package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// BackupRole returns this node's backup role in its shard. The shard's history forms one backup
// line. Until the Raft group is formed and gives the cluster an ID, only a node that owns all slots
// has a line.
func (c *Cluster) BackupRole() backup.Role {
	began, differs := time.Now(), c.storage.differs()
	t := c.table.Lock()
	defer c.table.Unlock()
	grants, g, history := t.Grants(), c.lease.Group(), c.table.History()
	if t.OwnsAll() {
		return soleOwnerRole(t, c.Serving())
	}
	if grants == nil || g == nil {
		return backup.Role{Reason: "the cluster is not initialized yet: not all slots are assigned, or the nodes have not agreed on the assignment"}
	}
	s := grants.ShardOf(t.Self())
	if s == nil {
		return backup.Role{}
	}
	p := backup.Role{
		Cluster: string(grants.Cluster), Line: string(s.ID), Node: string(t.Self()),
		Archives: s.Primary == t.Self() && c.Serving(), Snapshots: t.SnapshotNode(s) == t.Self(),
		Slots: repo.FormatSlots(grants.SlotsOf(s.ID)), Maps: history.Maps(),
	}
	if differs { // both sides know of a difference, and clients have seen the primary's values
		p.Snapshots = s.Primary == t.Self()
	}
	for _, s := range grants.Shards {
		p.Lines = append(p.Lines, string(s.ID))
	}
	if p.Archives {
		p.LeaseEnd = began.Add(g.LeaseLeft())
		first, _ := grants.Owner(0)
		p.Prunes = first == s
	}
	p.Open, p.Closed = history.OpenSlots(grants)
	return p
}

// differs reports whether this node's data is known to differ from another member's.
func (r *storageReporter) differs() bool {
	state := r.copyState.Load()
	return state != nil && state.differs()
}

// soleOwnerRole returns the backup role of a node that owns all slots. The node's line stays the
// same when other nodes join and a Raft group is formed. Until then the cluster has no ID, so the
// line's ID serves as the cluster's.
func soleOwnerRole(t *topology.Table, serving bool) backup.Role {
	line := string(t.Own().Shard)
	all := repo.FormatSlots(slotmap.SetOf([]slotmap.Range{{Last: slotmap.Slots - 1}}))
	return backup.Role{
		Cluster: line, Line: line, Node: string(t.Self()), Archives: serving, Snapshots: serving, Prunes: serving, Slots: all,
		// This map sorts before all maps of a Raft group.
		Maps: []*repo.Map{{Wall: time.Now().UnixMilli(), Slots: map[string]string{line: all}}},
	}
}

// AttachBackup keeps the backup free of gaps while shards are added and removed. A primary is backed
// up before it imports its first slot. After it has lost its last one, it archives the rest of its
// log before it joins another shard, which replaces that log.
func (c *Cluster) AttachBackup(m *backup.Manager) {
	c.firstBackup.backup.Store(m)
	c.storage.backup.Store(m)
}

// handoverArchiveTimeout limits how long the backup storage delays the recovery from a disk fault.
const handoverArchiveTimeout = time.Second

// archiveBeforeHandover tries to archive the log up to its end. The successor may just have been
// repaired in place, and then lacks the earlier log.
func (c *Cluster) archiveBeforeHandover(ctx context.Context) {
	if m := c.storage.backup.Load(); m != nil {
		ctx, cancel := context.WithTimeout(ctx, handoverArchiveTimeout)
		defer cancel()
		_ = m.Flush(ctx) // if the successor lacks any log, it reports a hole
	}
}

// finalArchiveWait is how long one check waits for the upload that it has started.
const finalArchiveWait = time.Second

// ErrUnarchived rejects a command that would discard log that a restore needs. The tools recognize
// its text.
var ErrUnarchived = errors.New("has log that the backup lacks")

// whyUnarchived returns "" unless a restore needs log that would be lost with this node's.
func (r *storageReporter) whyUnarchived(ctx context.Context) string {
	m := r.backup.Load()
	if m == nil {
		return ""
	}
	ctx, cancel := context.WithTimeoutCause(ctx, finalArchiveWait, errors.New("the upload is not complete"))
	defer cancel()
	var err error
	if r.table.View().Self().Primary == "" {
		err = m.AwaitFinal(ctx)
	} else {
		err = r.uploadForPrimary(ctx, m, math.MaxUint64)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// uploadForPrimary blocks until the archive has the log before end that the primary lacks.
func (r *storageReporter) uploadForPrimary(ctx context.Context, m *backup.Manager, end uint64) error {
	primary := r.table.View().Self().Primary
	if primary == "" || !m.HoldsBefore(end) {
		return nil
	}
	a := storageQuery{Lacks: true}.ask(ctx, r.calls.Call, primary)
	switch {
	case errors.Is(a.err, peers.ErrOtherNode): // it has asked this node before forgetting it
		return nil
	case a.err != nil:
		return fmt.Errorf("its primary has not confirmed that it has that log: %w", a.err)
	}
	return m.AwaitUploaded(ctx, min(end, a.LacksBefore))
}

func (r *storageReporter) lacksBefore() uint64 {
	if m := r.backup.Load(); m != nil {
		return m.LacksBefore()
	}
	return 0
}

// ArchiveBeforeSync returns nil once this replica may replace its log, which has its primary's
// history up to common.
func (c *Cluster) ArchiveBeforeSync(ctx context.Context, common uint64) error {
	m := c.storage.backup.Load()
	if m == nil {
		return nil
	}
	if err := c.storage.uploadForPrimary(ctx, m, common); err != nil {
		return fmt.Errorf("this node %w (%s). It syncs when the backup storage is reachable. To accept a gap in the backup, "+
			"set backup-max-held to 1 until it has synced", ErrUnarchived, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return nil
}

// unarchivedError returns ErrUnarchived with its remedy, or nil if why is empty.
func unarchivedError(node, why string) error {
	if why == "" {
		return nil
	}
	return fmt.Errorf("%s %w (%s). Try again when the backup storage is reachable. To accept a gap in the backup, "+
		"run cairn cluster remove --force, or CLUSTER RESET HARD on that node", node, ErrUnarchived, strings.ReplaceAll(why, "\n", "; "))
}

// primaryIsLost reports whether a primary cannot be asked which log it lacks. Its replicas may then
// leave only if they have no keys, or if the operator abandons the shard.
func (m *membership) primaryIsLost(id slotmap.NodeID) bool {
	n := m.table.View().Node(id)
	return n == nil || n.Fail
}

// confirmArchived returns an error if the backup needs log that only a running node has.
func (m *membership) confirmArchived(ctx context.Context, id slotmap.NodeID) error {
	v := m.table.View()
	n := v.Node(id)
	// The Raft group keeps the shard of a primary with slots, which continues to archive.
	if m.storage.backup.Load() == nil || n == nil || n.Myself || n.Fail || len(n.Slots) > 0 {
		return nil
	}
	if n.Primary != "" && m.primaryIsLost(n.Primary) {
		return nil
	}
	return unarchivedError("node "+string(id), storageQuery{Archive: true}.ask(ctx, m.storage.calls.Call, id).Unarchived)
}

// PrimaryTerm identifies the grant under which a node is primary. If a node has the same
// PrimaryTerm and a valid lease at two points in time, no other node was primary in between.
type PrimaryTerm struct {
	Cluster           slotmap.NodeID
	Generation, Epoch uint64
}

var (
	errNoGroup = errors.New("the cluster is not initialized yet")
	errNoLease = errors.New("this node is not a primary or does not currently hold a lease")
)

// PrimaryTerm returns the grant under which this node currently serves its shard.
func (c *Cluster) PrimaryTerm() (PrimaryTerm, error) {
	t := c.table.Grants()
	if t == nil {
		return c.soleOwnerTerm()
	}
	s := t.ShardOf(c.View().Self().ID)
	if s == nil || s.Primary != c.View().Self().ID || !c.Serving() {
		return PrimaryTerm{}, errNoLease
	}
	return PrimaryTerm{t.Cluster, t.Generation, s.Epoch}, nil
}

// soleOwnerTerm returns the PrimaryTerm of a node that owns all slots without a Raft group.
func (c *Cluster) soleOwnerTerm() (PrimaryTerm, error) {
	t := c.table.Lock()
	defer c.table.Unlock()
	switch {
	case !t.OwnsAll():
		return PrimaryTerm{}, errNoGroup
	case !c.Serving():
		return PrimaryTerm{}, errNoLease
	default:
		return PrimaryTerm{Cluster: t.Own().Shard}, nil
	}
}
