package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/internal/role"
	"github.com/cairndb/cairn/cluster/slotmap"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup"
)

const (
	// storageCheckTimeout limits the work for one report, and storageCallTimeout the wait for it.
	storageCheckTimeout = 2 * time.Second
	storageCallTimeout  = storageCheckTimeout + time.Second
	// reportCatchUpTimeout is how long a report waits for records that are in flight.
	reportCatchUpTimeout = 250 * time.Millisecond
	// starvedAfter is the silence after which a connected primary is considered unable to send its
	// log. It normally pings twice a second.
	starvedAfter = 5 * time.Second
)

// SetStorage publishes the health of this node's storage. It does not block or need the disk, so
// the View reflects it slightly later.
func (c *Cluster) SetStorage(s Storage) {
	if c.storage.state.Swap(uint32(s)) != uint32(s) {
		wake.Notify(c.storage.changed)
	}
}

// SetDiskHung makes this node give up the leadership of the Raft group while hung is set.
func (c *Cluster) SetDiskHung(hung bool) {
	if g := c.lease.Group(); g != nil {
		g.SetDiskHung(hung)
	}
}

// AttachStorageCheck sets the function that probes the disk when another node is about to rely on
// this one. check must return when ctx is done.
func (c *Cluster) AttachStorageCheck(check func(ctx context.Context) (s Storage, nearlyFull bool)) {
	c.storage.check.Store(&check)
}

// AttachCopyState sets the functions that report whether this node's data is known to differ from
// another member's, and whether it is being repaired. They must not wait for the disk.
func (c *Cluster) AttachCopyState(differs, repairing func() bool) {
	c.storage.copyState.Store(&copyState{differs, repairing})
}

type copyState struct{ differs, repairing func() bool }

// storageReporter reports the health of this node's storage by gossip and, because gossip can be
// stale, on request.
type storageReporter struct {
	env
	role  *role.Keeper
	calls *peers.Calls

	state     atomic.Uint32 // a Storage
	changed   chan struct{}
	check     atomic.Pointer[func(context.Context) (Storage, bool)]
	copyState atomic.Pointer[copyState]
	backup    atomic.Pointer[backup.Manager]
}

// storageQuery is the request, in JSON, for a storageReport.
type storageQuery struct {
	// Offset is the end of the sender's log, which a replica briefly waits for.
	Offset uint64
	// Sync asks the node to sync its log, because the sender is about to erase its own.
	Sync bool `json:",omitempty"`
	// Archive asks the node to archive its log, because the sender is about to forget or move it.
	// The report then has only Unarchived.
	Archive bool `json:",omitempty"`
	// Lacks asks a primary for a report that has only LacksBefore.
	Lacks bool `json:",omitempty"`
}

// storageReport is a node's state just after it has probed its disk.
type storageReport struct {
	Storage    Storage
	NearlyFull bool
	NoFailover bool
	// CanVote is set if the node can append to its Raft log.
	CanVote bool
	// Voters is from the node's table. A sender with a hung disk may have an outdated one.
	Voters []slotmap.NodeID
	// Electable is set if the node would be a candidate after the sender's exit. Current is set if
	// it has all acknowledged writes, or all that the sender is able to send.
	Electable, Current bool
	// Unarchived is the reason why the backup lacks log that only the node can archive.
	Unarchived string `json:",omitempty"`
	// LacksBefore is the offset before which the backup may need log that the node lacks.
	LacksBefore uint64 `json:",omitempty"`
	// Copy is nil if the storage is unwritable.
	Copy *copyReport `json:",omitempty"`
}

// copyReport holds the fields of policy.Member that gossip lacks or may report too late.
type copyReport struct {
	Term, Offset, Priority uint64
	Differs, Repairing     bool
	// Stopping is set if the node is shutting down, and so would not keep a role.
	Stopping bool
	// Unclean is set until the node has recovered from an unclean restart.
	Unclean bool `json:",omitempty"`
	// Terms is the history of the log.
	Terms []wal.Term `json:",omitempty"`
}

// describeCopy returns the state of this node's data.
func (r *storageReporter) describeCopy(rep Replicator) *copyReport {
	t := r.table.Lock()
	c := &copyReport{Term: t.LogEpoch(), Priority: t.Settings().ReplicaPriority, Unclean: t.Unclean()}
	r.table.Unlock()
	c.Offset = rep.End()
	if log, ok := rep.(interface{ Terms() []wal.Term }); ok {
		c.Terms = log.Terms()
	}
	if node, ok := rep.(interface{ Stopping() bool }); ok {
		c.Stopping = node.Stopping()
	}
	if state := r.copyState.Load(); state != nil {
		c.Differs, c.Repairing = state.differs(), state.repairing()
	}
	return c
}

func (c *copyReport) update(m *policy.Member) {
	m.Term, m.Offset, m.Priority, m.Differs, m.Repairing = c.Term, c.Offset, c.Priority, c.Differs, c.Repairing
	m.NoData, m.Leaving = c.Term == 0, c.Stopping
}

func (r *storageReporter) own() Storage { return Storage(r.state.Load()) }

// run copies the health into this node's record. Cluster.run cannot, because it waits for the disk.
func (r *storageReporter) run() {
	for {
		select {
		case <-r.changed:
		case <-r.tasks.Context().Done():
			return
		}
		if t := r.table.Lock(); t.SetStorage(r.own()) {
			r.table.PublishDeferred()
		}
		r.table.Unlock()
	}
}

// serve answers a storageQuery.
func (r *storageReporter) serve(from slotmap.NodeID, request []byte) ([]byte, error) {
	var q storageQuery
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	if q.Lacks {
		return json.Marshal(storageReport{LacksBefore: r.lacksBefore()})
	}
	rep, g := r.role.Replicator(), r.lease.Group()
	if rep == nil || g == nil {
		return nil, errors.New("the node is starting")
	}
	ctx, cancel := context.WithTimeout(r.tasks.Context(), storageCheckTimeout)
	defer cancel()
	if q.Archive {
		return json.Marshal(storageReport{Unarchived: r.whyUnarchived(ctx)})
	}
	report := storageReport{Storage: r.own(), NoFailover: r.table.View().Self().NoFailover, Voters: g.Table().Voters}
	if check := r.check.Load(); check != nil {
		report.Storage, report.NearlyFull = (*check)(ctx)
	}
	if ctx.Err() != nil {
		return json.Marshal(storageReport{Storage: StorageUnwritable})
	}
	if log, ok := rep.(interface{ SyncLog() error }); ok && q.Sync && report.Storage.Usable() && log.SyncLog() != nil {
		report.Storage = StorageUnwritable
	}
	report.CanVote = g.CanVote(ctx, report.Storage == StorageUnwritable)
	if report.Storage.Usable() && r.table.View().Self().Primary == from {
		report.Electable, report.Current = r.candidacy(ctx, rep, q.Offset)
	}
	if report.Storage != StorageUnwritable { // a hung disk may hold the locks
		report.Copy = r.describeCopy(rep)
	}
	return json.Marshal(report)
}

// candidacy returns storageReport's Electable and Current. end is the end of the primary's log.
func (r *storageReporter) candidacy(ctx context.Context, rep Replicator, end uint64) (electable, current bool) {
	ctx, cancel := context.WithTimeout(ctx, reportCatchUpTimeout)
	defer cancel()
	st := rep.Status()
	for st.Offset < end && wake.Sleep(ctx, reportCatchUpTimeout/10) == nil {
		st = rep.Status()
	}
	link := st.Link
	if link == nil {
		return false, false
	}
	disk, ok := rep.(diskReplicator)
	starved := ok && link.Up && link.LastIO >= starvedAfter &&
		link.Staleness >= 0 && link.Staleness < link.LastIO+starvedAfter && !disk.ApplyBlocked()

	t := r.table.Lock()
	defer r.table.Unlock()
	if !t.Electable(st) {
		return false, false
	}
	s := t.ShardOf(t.Self())
	// The offsets of a log that continues an earlier primary's are not comparable.
	caughtUp := st.Offset >= end && (link.Up || t.LogEpoch() >= s.Epoch)
	return true, caughtUp || starved || s.Strict && t.Settings().ReplicationAcks > 0
}

// storageAnswer is the outcome of a storageQuery.
type storageAnswer struct {
	storageReport
	from slotmap.NodeID
	err  error
}

// update adds the answer to the description of its sender.
func (a *storageAnswer) update(m *policy.Member) {
	if m.Silent = a.err != nil; m.Silent {
		return
	}
	m.Storage, m.NearlyFull, m.NoFailover = policy.Storage(a.Storage).Known(), a.NearlyFull, a.NoFailover
	if a.Copy != nil {
		a.Copy.update(m)
	}
}

// callFunc is peers.Calls.Call or CallDirect.
type callFunc func(ctx context.Context, to slotmap.NodeID, request []byte) ([]byte, error)

// ask requests a node's report.
func (q storageQuery) ask(ctx context.Context, call callFunc, id slotmap.NodeID) storageAnswer {
	ctx, cancel := context.WithTimeout(ctx, storageCallTimeout)
	defer cancel()
	a := storageAnswer{from: id}
	request, _ := json.Marshal(q) // cannot fail
	var response []byte
	if response, a.err = call(ctx, id, request); a.err == nil {
		a.err = json.Unmarshal(response, &a.storageReport)
	}
	return a
}

// askUntil queries nodes in parallel, and reports whether enough returned true for an answer.
func (r *storageReporter) askUntil(ctx context.Context, call callFunc, ids []slotmap.NodeID, q storageQuery, enough func(storageAnswer) bool) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan storageAnswer, len(ids))
	for _, id := range ids {
		r.tasks.Go(func() { answers <- q.ask(ctx, call, id) })
	}
	for range ids {
		select {
		case a := <-answers:
			if enough(a) {
				return true
			}
		case <-ctx.Done():
			return false
		case <-r.tasks.Context().Done():
			return false
		}
	}
	return false
}

// clientAddr returns the address by which operators know a node.
func clientAddr(n *Node) string {
	return net.JoinHostPort(n.IP, strconv.Itoa(cmp.Or(n.Port, n.TLSPort)))
}
