package migrate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/throttle"
)

// Cluster is the part of the cluster that migrations depend on.
type Cluster interface {
	// DialMove opens a stream to a node's Manager.Serve.
	DialMove(ctx context.Context, to slotmap.NodeID) (net.Conn, error)
	// Suspend blocks commands for the slots while their ownership is being decided. Once the caller
	// has acquired each slot's lock afterwards, no command for them is running (drainCommands).
	Suspend(set *slotmap.Set) (release func())
	// Serving reports whether this node is a primary with a valid lease.
	Serving() bool
	// MoveTarget checks that this node may migrate the slots to a node's shard, and returns that
	// shard's primary. An error that wraps ErrUnavailable is transient.
	MoveTarget(set *slotmap.Set, to slotmap.NodeID) (slotmap.NodeID, error)
	// MayImport returns an error if this node cannot import the slots from another node.
	MayImport(set *slotmap.Set, from slotmap.NodeID) error
	// SaveLeaving durably records the slots that may leave this node. Leaving returns the recorded
	// slots, including those from a previous run.
	SaveLeaving(set *slotmap.Set) error
	Leaving() *slotmap.Set
	// PlanMove prepares a grant of the slots to a node, conditional on the current table. The grant
	// is rejected once any of the slots, or the primary of either shard, has been granted again.
	// The plan may be proposed repeatedly until the outcome is known.
	PlanMove(set *slotmap.Set, to slotmap.NodeID) (Plan, error)
	// ResolveOwnership invalidates all plans for the slots, from any node, and returns the slots
	// that this node owns.
	ResolveOwnership(ctx context.Context, set *slotmap.Set) (mine *slotmap.Set, err error)
	// AwaitVersion waits until this node routes by a table of at least the given version.
	AwaitVersion(ctx context.Context, version uint64) error
	// Owned returns the slots in set that this node's shard owns, according to its current table.
	Owned(set *slotmap.Set) *slotmap.Set
	// PendingDrop returns the slots that this node's shard has migrated away and whose data this
	// node, as its primary, has yet to drop. The Raft group tracks them (epoch.Shard.PendingDrop),
	// which proves that the data is obsolete.
	PendingDrop() *slotmap.Set
	// ConfirmedDrop is like PendingDrop, but waits until a quorum of voters has the same table.
	ConfirmedDrop(ctx context.Context) (*slotmap.Set, error)
	// Dropped reports to the Raft group that this node and its replicas have dropped their data for
	// the slots.
	Dropped(ctx context.Context, set *slotmap.Set) error
}

// Plan proposes a grant to the Raft group. It returns the version of the table that contains the
// grant, ErrDenied if it was permanently rejected, or another error if the outcome is unknown.
type Plan func(ctx context.Context) (version uint64, err error)

var (
	// ErrDenied means that the Raft group has permanently rejected the grant.
	ErrDenied = errors.New("migrate: the Raft group rejected the grant")
	// ErrUnavailable marks a transient error.
	ErrUnavailable = errors.New("migrate: temporarily unavailable")
	// ErrReplicaStalled means that a replica lacks data and is not receiving it.
	ErrReplicaStalled = errors.New("a replica cannot store the data")
	// ErrNoMigrations means that there is no migration to cancel.
	ErrNoMigrations error = Rejection("No migrations ongoing")
)

// Rejection is an error that is sent to clients after "ERR ". Its texts match Valkey's.
type Rejection string

func (r Rejection) Error() string { return string(r) }

// Options configures a Manager.
type Options struct {
	Self    slotmap.NodeID
	Cluster Cluster
	// Store returns the node's current store.
	Store func() *engine.Store
	// PrimaryTerm returns a context that is canceled when this node stops being a primary. From
	// then on, its log may contain another primary's records.
	PrimaryTerm func() context.Context
	// WaitSafe waits until the log up to an offset is synced to the disks of all members of this
	// node's shard. At the deadline of ctx, its error wraps context.DeadlineExceeded if they are
	// catching up, and ErrReplicaStalled otherwise.
	WaitSafe func(ctx context.Context, off engine.Offset) error
	// AwaitIndexes, if set, waits until the search indexes have reached the end of the log. A target
	// calls it before the slots are suspended, so a migration runs at the speed of indexing.
	AwaitIndexes func(ctx context.Context) error
	// Busy reports whether a MIGRATE command is removing keys.
	Busy func() bool
	// Bandwidth returns the send limit in bytes per second, or 0 for unlimited.
	Bandwidth func() int64
	// OnStep, if set, is called with the name of each step of a migration, such as
	// "export:propose". Tests block in it to inject a fault at that step.
	OnStep func(step string)
	Logger *slog.Logger
}

const (
	// groupSlots is the maximum size of a migration group: the slots that are handed over together.
	groupSlots = 256
	// maxExports limits a source's concurrent jobs. Further jobs are queued.
	maxExports = 4
	// startTimeout limits how long a new job waits for an earlier job on the same slots to end.
	// startPollInterval is the time between checks.
	startTimeout      = 5 * time.Second
	startPollInterval = 10 * time.Millisecond
	// maxFinishedJobs limits the number of finished jobs that are retained (Valkey
	// cluster-slot-migration-log-max-len).
	maxFinishedJobs = 1000
	// dropDelay gives the source's replicas time to learn of the grant, because until then they
	// serve reads from this data.
	dropDelay = 500 * time.Millisecond
)

// Manager migrates slots to and from this node.
type Manager struct {
	o   Options
	log *slog.Logger

	slots    chan struct{} // semaphore for running exports
	throttle *throttle.Throttle

	mu struct {
		sync.Mutex
		jobs []*job // newest first
		// exporting and importing hold the slots of active jobs. dropping holds migrated slots
		// whose data has not been dropped yet.
		exporting, importing, dropping slotmap.Set
		// leaving holds the slots that are marked as leaving on disk.
		leaving slotmap.Set
		closed  bool
		pauses  Pauses
	}
	leavingMu sync.Mutex // serializes writes of the leaving markers
	ctx       context.Context
	cancel    context.CancelFunc
	wg        sync.WaitGroup
}

// Pauses reports how long commands for migrated slots were suspended on the source.
type Pauses struct {
	Groups    int
	Last, Max time.Duration
}

// New returns a Manager. It recovers migrations interrupted in a previous run before this node
// serves their slots.
func New(o Options) *Manager {
	if o.OnStep == nil {
		o.OnStep = func(string) {}
	}
	m := &Manager{o: o, log: o.Logger, slots: make(chan struct{}, maxExports)}
	if m.log == nil {
		m.log = slog.New(slog.DiscardHandler)
	}
	m.throttle = throttle.New(o.Bandwidth)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	if left := o.Cluster.Leaving(); left.Len() > 0 {
		m.mu.leaving = *left
		release := m.o.Cluster.Suspend(left)
		m.wg.Go(func() { m.resume(left, release) })
	}
	m.wg.Go(m.cleanupLoop)
	return m
}

// Close stops all jobs without resolving them. Slots with a grant in flight stay suspended. Close
// is idempotent.
func (m *Manager) Close() {
	m.mu.Lock()
	m.mu.closed = true
	m.mu.Unlock()
	m.cancel()
	m.wg.Wait()
}

// Request describes a job to start.
type Request struct {
	Slots  *slotmap.Set
	Target slotmap.NodeID
}

// Start starts a job for every request, or for none. It waits briefly for an earlier migration of
// the same slots that is about to end, because a client that has seen it succeed on the other node,
// or has cancelled it, may request the next one immediately.
func (m *Manager) Start(ctx context.Context, requests []Request) error {
	var all slotmap.Set
	for _, r := range requests {
		if r.Target == m.o.Self {
			return Rejection("Target node can not be this node.")
		}
		if overlap(&all, r.Slots) {
			return Rejection("Slot ranges in migrations overlap")
		}
		union(&all, r.Slots)
	}
	for deadline := time.Now().Add(startTimeout); ; {
		ending, err := m.tryStart(requests, &all)
		if !ending || time.Now().After(deadline) {
			return err
		}
		if err := wake.Sleep(ctx, startPollInterval); err != nil {
			return err
		}
	}
}

// tryStart is Start without the wait. ending is true if the conflicting migration is about to end.
func (m *Manager) tryStart(requests []Request, all *slotmap.Set) (ending bool, _ error) {
	for _, r := range requests {
		if _, err := m.o.Cluster.MoveTarget(r.Slots, r.Target); err != nil && !errors.Is(err, ErrUnavailable) {
			return false, err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.closed {
		return false, errors.New("this node is stopping")
	}
	if slot, ok := common(&m.mu.exporting, all); ok {
		return m.cancelled(all), Rejection(fmt.Sprintf("I am already migrating slot %d.", slot))
	}
	if slot, ok := common(&m.mu.importing, all); ok {
		// The import is ending: this node already owns the slots.
		return true, Rejection(fmt.Sprintf("I am already migrating slot %d.", slot))
	}
	for _, moved := range []*slotmap.Set{&m.mu.leaving, &m.mu.dropping} {
		if slot, ok := common(moved, all); ok {
			return true, Rejection(fmt.Sprintf("Slot %d has just been moved.", slot))
		}
	}
	union(&m.mu.exporting, all)
	for _, r := range requests {
		j := newJob(slotmap.NewNodeID(), true, r.Slots, m.o.Self, r.Target)
		m.addJob(j)
		m.wg.Go(func() { m.export(j) })
	}
	return false, nil
}

// cancelled reports whether every export that involves any of the slots has been cancelled. The
// caller must hold mu.
func (m *Manager) cancelled(set *slotmap.Set) bool {
	return !slices.ContainsFunc(m.mu.jobs, func(j *job) bool {
		return j.exporting && !j.ended() && j.ctx.Err() == nil && overlap(j.slots, set)
	})
}

// addJob prepends a job to the list and trims old finished jobs. The caller must hold mu.
func (m *Manager) addJob(j *job) {
	m.mu.jobs = slices.Insert(m.mu.jobs, 0, j)
	ended := 0
	m.mu.jobs = slices.DeleteFunc(m.mu.jobs, func(j *job) bool {
		if !j.ended() {
			return false
		}
		ended++
		return ended > maxFinishedJobs
	})
}

// Cancel cancels all exports that can still be cancelled.
func (m *Manager) Cancel() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := false
	for _, j := range m.mu.jobs {
		if j.exporting && !j.ended() {
			found = true
			j.stop(errCancelled)
		}
	}
	if !found {
		return ErrNoMigrations
	}
	return nil
}

// Jobs returns all of this node's jobs, newest first.
func (m *Manager) Jobs() []Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]Status, len(m.mu.jobs))
	for i, j := range m.mu.jobs {
		out[i] = j.status()
	}
	return out
}

// Pauses returns statistics on how long commands were suspended.
func (m *Manager) Pauses() Pauses {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.pauses
}

// Moving reports whether a slot is part of an active job on this node.
func (m *Manager) Moving(slot uint16) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.exporting.Has(slot) || m.mu.importing.Has(slot)
}

// busySlots returns the slots that are in any stage of a migration. The caller must hold mu.
func (m *Manager) busySlots() *slotmap.Set {
	all := new(slotmap.Set)
	for _, set := range []*slotmap.Set{&m.mu.exporting, &m.mu.importing, &m.mu.dropping, &m.mu.leaving} {
		union(all, set)
	}
	return all
}

// notice logs at the level that operators see by default.
func (m *Manager) notice(msg string, args ...any) {
	notice.Log(m.log, msg, args...)
}

// waitSafe calls Options.WaitSafe with a time limit.
func (m *Manager) waitSafe(ctx context.Context, off engine.Offset, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return m.o.WaitSafe(ctx, off)
}

// update calls fn while holding mu.
func (m *Manager) update(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
}

// setLeaving durably adds slots to, or removes them from, the leaving set.
func (m *Manager) setLeaving(set *slotmap.Set, leaving bool) error {
	m.leavingMu.Lock()
	defer m.leavingMu.Unlock()
	m.mu.Lock()
	next := m.mu.leaving
	m.mu.Unlock()
	if leaving {
		union(&next, set)
	} else {
		minus(&next, set)
	}
	if err := m.o.Cluster.SaveLeaving(&next); err != nil {
		return err
	}
	m.update(func() { m.mu.leaving = next })
	return nil
}

// resume resolves the slots that a previous run was about to migrate away. On a replica it only
// waits, because the primary is responsible for them.
func (m *Manager) resume(set *slotmap.Set, release func()) {
	defer release()
	mine, ok := m.resolveOwnership(m.ctx, set)
	if !ok {
		return
	}
	release()
	if gone := slotmap.Without(set, mine); gone.Len() > 0 {
		m.notice("slot migration: slots were migrated before this node restarted", "slots", rangesText(gone))
		m.drop(gone)
	}
	if mine.Len() == 0 {
		return
	}
	m.notice("slot migration: cancelled because this node restarted", "slots", rangesText(mine))
	if err := m.setLeaving(mine, false); err != nil {
		m.log.Warn("slot migration: failed to clear the leaving marker of slots that were not migrated", "err", err)
	}
}

const (
	cleanupInterval     = 200 * time.Millisecond
	cleanupIdleInterval = time.Second // while there is nothing to complete or drop
	retryInterval       = 500 * time.Millisecond
)

var errDemoted error = fatal{errors.New("this node is no longer a primary")}

// term returns a context that is canceled when this node stops being a primary (errDemoted) or the
// Manager is closed. Call it before checking whether the node is a primary.
func (m *Manager) term() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(m.ctx)
	stop := context.AfterFunc(m.o.PrimaryTerm(), func() { cancel(errDemoted) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// resolveOwnership resolves the slots' ownership as soon as this node is serving. ok is false if
// ctx is canceled first.
func (m *Manager) resolveOwnership(ctx context.Context, set *slotmap.Set) (mine *slotmap.Set, ok bool) {
	for {
		if m.o.Cluster.Serving() {
			try, cancel := context.WithTimeout(ctx, linkTimeout)
			mine, err := m.o.Cluster.ResolveOwnership(try, set)
			cancel()
			if err == nil {
				return mine, true
			}
			m.log.Warn("slot migration: failed to determine the owner of the slots; retrying", "slots", rangesText(set), "err", err)
		}
		if wake.Sleep(ctx, retryInterval) != nil {
			return nil, false
		}
	}
}

// cleanupLoop cleans up imports that were abandoned by a previous run or a previous primary.
func (m *Manager) cleanupLoop() {
	for interval := cleanupInterval; wake.Sleep(m.ctx, interval) == nil; {
		m.update(m.failStalledImports)
		interval = cleanupIdleInterval
		if m.sweep() {
			interval = cleanupInterval
		}
		store := m.o.Store()
		if len(store.Importing()) == 0 {
			continue
		}
		if interval = cleanupInterval; !m.o.Cluster.Serving() {
			continue
		}
		left := new(slotmap.Set)
		m.update(func() { // active imports are always in mu.importing
			for _, slot := range store.Importing() {
				left.Add(slot)
			}
			minus(left, &m.mu.importing)
			union(&m.mu.importing, left)
		})
		if left.Len() > 0 {
			m.adopt(store, left)
		}
	}
}

// failStalledImports fails imports whose source has not continued with the next migration group,
// because it has died or switched to another primary. The caller must hold mu.
func (m *Manager) failStalledImports() {
	for _, j := range m.mu.jobs {
		if !j.exporting && !j.ended() && !overlap(&m.mu.importing, j.slots) && wake.Since(j.acked.Load()) > linkTimeout {
			j.set(Failed, "the source did not continue the migration")
		}
	}
}

// adopt completes or drops an abandoned import.
func (m *Manager) adopt(store *engine.Store, left *slotmap.Set) {
	term, cancel := m.term()
	defer cancel()
	release := m.o.Cluster.Suspend(left)
	defer release()
	defer m.update(func() { minus(&m.mu.importing, left) })
	mine, ok := m.resolveOwnership(term, left)
	if !ok {
		return
	}
	if err := m.endOrDrop(store, left, mine); err != nil {
		m.log.Warn("slot migration: failed to clean up an abandoned import", "slots", rangesText(left), "err", err)
		return
	}
	m.notice("slot migration: cleaned up an abandoned import", "granted", rangesText(mine), "dropped", rangesText(slotmap.Without(left, mine)))
}

// endOrDrop makes the granted slots visible and drops the rest.
func (m *Manager) endOrDrop(store *engine.Store, set, mine *slotmap.Set) error {
	if mine.Len() > 0 {
		if _, err := store.EndImport(slotsOf(mine)); err != nil {
			return err
		}
	}
	if rest := slotmap.Without(set, mine); rest.Len() > 0 {
		_, err := store.DropSlots(slotsOf(rest))
		return err
	}
	return nil
}

func union(a, b *slotmap.Set) {
	for i := range a {
		a[i] |= b[i]
	}
}

func minus(a, b *slotmap.Set) {
	for i := range a {
		a[i] &^= b[i]
	}
}

// common returns the first slot that is in both sets.
func common(a, b *slotmap.Set) (slot uint16, ok bool) {
	if ranges := slotmap.Intersect(a, b).Ranges(); len(ranges) > 0 {
		return ranges[0].First, true
	}
	return 0, false
}
