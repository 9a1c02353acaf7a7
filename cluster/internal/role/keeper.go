package role

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/gate"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
)

const (
	// stepInterval is how often the role is checked during a transition.
	stepInterval = 50 * time.Millisecond
	// idleInterval applies to a node that has reached its role or is waiting for its lease.
	// Relevant events wake it. More frequent polling would be most expensive when many primaries
	// have lost their leases, which is when the CPUs are already busy.
	idleInterval = time.Second
	// leaseWaitTimeout is how long commands wait for a primary to acquire its lease.
	leaseWaitTimeout = time.Second
)

// Proposer submits requests to the Raft group.
type Proposer interface {
	// Propose returns when this node's view reflects the request.
	Propose(ctx context.Context, r epoch.Request) (epoch.Result, error)
	// ProposeInBackground does not block. It drops the request if another one is in flight.
	ProposeInBackground(r epoch.Request)
}

// Options configures a Keeper.
type Options struct {
	Table *shared.Table
	Lease *Lease
	Group Proposer
	// HasMarks reports whether a replica has this primary's open slots on disk. It must not block.
	HasMarks func(slotmap.NodeID) bool
	// AskLog calls ServeLogReport on another node.
	AskLog func(ctx context.Context, to slotmap.NodeID, request []byte) ([]byte, error)
	// AnnounceStop calls ServeStop on another node.
	AnnounceStop func(ctx context.Context, to slotmap.NodeID, request []byte) ([]byte, error)
	// Flush sends this node's record to the running nodes.
	Flush func(context.Context)
	// Grouped is set if the node is configured to take part in a Raft group.
	Grouped bool
	// LeaseDuration is the value of cluster-node-timeout at startup.
	LeaseDuration time.Duration
	Logger        *slog.Logger
}

// Keeper keeps the node in its desired role.
type Keeper struct {
	o          Options
	replicator atomic.Pointer[Replicator]
	inSync     *inSyncKeeper
	// gate blocks commands on a primary that has no lease yet.
	gate     gate.Lazy
	wakeRole chan struct{}
	// restartTerm is set if a handover failed and the term must be started again.
	restartTerm atomic.Bool
	forced      atomic.Bool // see SetForced
	// announced is the epoch of the primary that knows of this replica's shutdown, or 0.
	announced atomic.Uint64

	// mu is held for the whole duration of a role change. It is acquired before the table's lock.
	mu        wake.Mutex
	state     state
	failing   error // result of the last step
	suspended bool  // see Suspend
	finished  bool  // see Finish
	// resumed is set once this process has led or streamed. Until then, yield is the grant that
	// resume.go has requested, or nil.
	resumed bool
	yield   *epoch.Request
	// startEpoch is the epoch that the log continued when this process started.
	startEpoch uint64
	// linkedAt is the uptime at which this process first streamed, or 0.
	linkedAt time.Duration
	// ledEpoch is the epoch of the last term that this process has started, or 0.
	ledEpoch uint64
	// handedOver is the end of the log at a handover, until this node has caught up with its
	// successor.
	handedOver uint64
}

// NewKeeper returns a Keeper that does nothing until Start.
func NewKeeper(o Options) *Keeper {
	k := &Keeper{o: o, wakeRole: make(chan struct{}, 1)}
	k.inSync = newInSyncKeeper(o, k.Replicator)
	return k
}

// Start starts the Keeper's goroutines. primary is set unless the node last ran as a replica.
func (k *Keeper) Start(tasks *shared.Tasks, primary bool) {
	k.startEpoch = shared.Locked(k.o.Table, (*topology.Table).LogEpoch)
	k.o.Lease.leading.Store(primary && !k.o.Lease.Fenced())
	tasks.Go(func() { k.run(tasks.Context()) })
	tasks.Go(func() { k.inSync.run(tasks.Context()) })
	tasks.Go(func() { k.inSync.propose(tasks.Context()) })
}

// Attach sets the node's Replicator. It must be called once, before the node serves.
func (k *Keeper) Attach(r Replicator) {
	k.mu.Lock()
	k.replicator.Store(&r)
	k.o.Lease.leading.Store(false) // until the role has been applied
	k.mu.Unlock()
	k.Wake()
}

// Replicator returns the argument of Attach, or nil.
func (k *Keeper) Replicator() Replicator {
	if r := k.replicator.Load(); r != nil {
		return *r
	}
	return nil
}

// Wake triggers a check of the role and the in-sync set. It does not block.
func (k *Keeper) Wake() {
	wake.Notify(k.wakeRole)
	wake.Notify(k.inSync.wakeup)
}

func (k *Keeper) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-k.wakeRole:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		if k.step(ctx) {
			timer.Reset(idleInterval)
		} else {
			timer.Reset(stepInterval)
		}
		// A failed save of the table publishes a view, which wakes this loop again at once.
		if k.failing != nil && wake.Sleep(ctx, k.retryDelay()) != nil {
			return
		}
	}
}

// retryDelay returns the time to wait after a failed step. A disk may stay full for days.
func (k *Keeper) retryDelay() time.Duration {
	if k.o.Table.View().Self().Storage == topology.StorageUnwritable {
		return idleInterval
	}
	return stepInterval
}

// step takes one step toward the desired role. It returns true if there is nothing to do until the
// next event.
func (k *Keeper) step(ctx context.Context) (done bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	rep := k.Replicator()
	if rep == nil {
		k.o.Lease.leading.Store(!k.o.Grouped) // either no role is needed, or one will be applied soon
		return false
	}
	if k.finished {
		return true
	}
	in := k.inputs(rep)
	k.resumed = k.resumed || in.lost // it then leads only if the loss is accepted
	next := k.state.next(in)
	if k.suspended && next.act == startLeading {
		return false
	}
	if in.want.Halted || in.want.Primary != "" {
		k.o.Lease.leading.Store(false)
	}
	// While the Raft log is replayed after a restart, the table may show a grant that this node has
	// long lost. Recording that epoch would make its log appear older than it is.
	outdated := in.want.Primary == "" && next.act != startLeading &&
		in.want.Epoch < shared.Locked(k.o.Table, (*topology.Table).LogEpoch)
	if next.continues && !outdated {
		k.recordLogEpoch(rep, in.want)
	}
	k.recordLogTerm(rep)
	if next.continues && in.linked {
		k.resumed, k.linkedAt = true, cmp.Or(k.linkedAt, max(in.now, 1))
	}
	applied, err := k.apply(ctx, rep, next.act, in.want)
	if applied {
		k.state.applied(next.act, in.want)
		if next.upToDate {
			k.markUpToDate()
		}
	} else if err != nil && !errors.Is(err, replication.ErrClosed) && (k.failing == nil || k.failing.Error() != err.Error()) {
		k.o.Logger.Error("cluster: failed to apply the role; retrying", "primary", in.want.Primary, "epoch", in.want.Epoch, "err", err)
	}
	k.failing = err
	// Waiting commands can now be served or redirected.
	if k.o.Lease.Serving() || k.o.Table.View().Self().Primary != "" {
		k.gate.Open()
	}
	return err == nil && next.act == stay && !in.want.Halted && (in.caughtUp || in.want.Primary == "" && in.fenced)
}

// inputs collects the inputs for the next role decision. It fences a primary whose founding lease
// has ended.
func (k *Keeper) inputs(rep Replicator) inputs {
	table, lease := k.o.Table, k.o.Lease
	in := inputs{
		now: table.Uptime(), want: shared.Locked(table, (*topology.Table).DesiredRole),
		fenced: lease.Fenced(), leased: lease.Held(), lease: k.o.LeaseDuration,
		restartTerm: k.restartTerm.Swap(false), lost: shared.Locked(table, (*topology.Table).DataLost),
	}
	switch {
	case in.want.Halted:
	case in.want.Primary != "":
		st := rep.Status()
		in.following = st.Link != nil
		in.linked = in.following && st.Link.Up
		in.caughtUp = in.linked && st.Link.Staleness >= 0
	case !in.fenced:
		if g := lease.Group(); g != nil && table.Grants() != nil && (g.Serving() || !lease.founding(g)) {
			lease.Fence()
			in.fenced = true
		}
	}
	return in
}

func (k *Keeper) apply(ctx context.Context, rep Replicator, act action, want topology.Role) (applied bool, err error) {
	switch act {
	case startLeading:
		if yields, err := k.yieldToLongerLog(ctx, rep, want); yields {
			return false, err
		}
		err = k.lead(rep, want)
	case startFollowing:
		err = k.follow(rep, want)
	case haltNow:
		err = rep.Halt()
	case requestGrant:
		k.regrant(want)
	case stay:
	}
	return err == nil, err
}

// follow starts replicating a primary.
func (k *Keeper) follow(rep Replicator, want topology.Role) error {
	if k.state.leads { // the store must reject local writes even if it cannot record its new role
		k.state.leads = false
		if err := rep.Freeze(); err != nil {
			return err
		}
	}
	// The first sync discards the data of the node's previous shard. After a crash, the node must
	// not pass for a copy of that shard.
	if !k.o.Table.View().Synced() {
		if err := k.o.Table.Save(); err != nil {
			return err
		}
	}
	if err := rep.ReplicaOf(want.Host, want.Port); err != nil {
		return err
	}
	k.o.Logger.Info("cluster: replicating a primary", "primary", want.Primary, "host", want.Host, "port", want.Port, "epoch", want.Epoch)
	return nil
}

// lead starts serving as a primary.
func (k *Keeper) lead(rep Replicator, want topology.Role) error {
	k.inSync.beginTerm(rep) // the store may accept writes before Promote returns
	if err := rep.Promote(); err != nil {
		return err
	}
	k.inSync.beginTerm(rep) // includes the record that opens the term
	k.resumed, k.ledEpoch = true, want.Epoch
	k.o.Lease.leading.Store(true)
	wake.Notify(k.inSync.wakeup)
	if k.state.configured && !k.state.leads {
		k.o.Logger.Info("cluster: this node is its shard's primary", "epoch", want.Epoch)
	}
	return nil
}

// regrant requests a new epoch for a primary that turned out to be alive, so that nodes that
// promised to reject it can replicate it again.
func (k *Keeper) regrant(want topology.Role) {
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	if r := t.Regrant(want.Epoch); r != nil {
		k.o.Group.ProposeInBackground(*r)
	}
}

// recordLogEpoch saves that this node's log continues the epoch of role r. That qualifies a replica
// for promotion, so its log is synced first: a power failure must not leave the epoch without the
// data.
func (k *Keeper) recordLogEpoch(rep Replicator, r topology.Role) {
	if shared.Locked(k.o.Table, (*topology.Table).LogEpoch) == max(r.Epoch, 1) {
		return
	}
	if s, ok := rep.(logSyncer); ok && r.Primary != "" && s.SyncLog() != nil {
		return // the store reports the error, and the next step retries
	}
	var saving sync.WaitGroup // a failover waits for both files, so they are written in parallel
	defer saving.Wait()
	if g := k.o.Lease.Group(); g != nil {
		saving.Go(func() { _ = g.SaveTable() }) // the Group retries and logs the error
	}
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	lost := t.DataLost()
	if !t.SetLogEpoch(r) {
		return
	}
	if g := k.o.Lease.Group(); lost && g != nil {
		g.SetDataLost(false)
	}
	_ = k.o.Table.Publish() // logged, and retried by the next save
}

// recordLogTerm names the latest term that survives a power failure in nodes.conf.
func (k *Keeper) recordLogTerm(rep Replicator) {
	log, ok := rep.(logHistory)
	if !ok {
		return
	}
	for _, term := range slices.Backward(log.Terms()) {
		if term.Start < log.Synced() {
			t := k.o.Table.Lock()
			if t.SetLogTerm(term.ID) {
				k.o.Table.PublishDeferred()
			}
			k.o.Table.Unlock()
			return
		}
	}
}

// save applies a change to the table, and saves it if change returns true.
func (k *Keeper) save(change func(*topology.Table) bool) (changed bool) {
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	if changed = change(t); changed {
		_ = k.o.Table.Publish() // logged, and retried by the next save
	}
	return changed
}

// markUpToDate records that this node has all writes, however it last stopped.
func (k *Keeper) markUpToDate() {
	k.handedOver = 0
	k.save((*topology.Table).ClearStopped)
	if g := k.o.Lease.Group(); k.save((*topology.Table).ClearUnclean) && g != nil {
		g.SetUncleanEpoch(0)
	}
}

// Wait returns a channel that is closed when the caller should retry a command for a slot that this
// node owns but currently has no lease for. It returns nil if the wait has timed out.
func (k *Keeper) Wait() <-chan struct{} {
	wait, first := k.gate.Wait(leaseWaitTimeout)
	if first {
		k.Wake()
	}
	return wait
}

// Offer returns this node's offer when its shard needs a new primary. The node durably promises to
// accept nothing more from the primary of epoch at, and reports the end of its log.
func (k *Keeper) Offer(_ context.Context, shard epoch.ShardID, at uint64) epoch.Offer {
	rep := k.Replicator()
	if rep == nil {
		return epoch.Offer{}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	st := rep.Status()
	willing := shared.Locked(k.o.Table, func(t *topology.Table) bool {
		return t.Willing(shard, st)
	})
	if !willing || k.finished || k.Promise(shard, at) != nil {
		return epoch.Offer{}
	}
	k.o.Lease.leading.Store(false)
	if err := rep.Halt(); err != nil {
		k.o.Logger.Error("cluster: failed to stop replication; this node is not a failover candidate", "err", err)
		return epoch.Offer{}
	}
	k.doubtRecentLink()
	k.Wake()
	offer := shared.Locked(k.o.Table, func(t *topology.Table) epoch.Offer {
		// A sync may have removed the data while replication was stopping.
		return epoch.Offer{Willing: t.LogEpoch() != 0, Unclean: t.Unclean(), Term: t.LogEpoch(), Priority: t.Settings().ReplicaPriority}
	})
	if g := k.o.Lease.Group(); offer.Unclean && g != nil {
		g.SetUncleanEpoch(at) // a later grant comes from a leader that knows of the unclean restart
	}
	offer.Offset = rep.End()
	return offer
}

// Promise durably records that this node accepts nothing more from the shard's primary of epoch at.
func (k *Keeper) Promise(shard epoch.ShardID, at uint64) error {
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	if err := t.Promise(shard, at); err != nil {
		return err
	}
	return k.o.Table.Publish()
}

// Freeze stops the node's writes for a handover. The node stays frozen until its desired role
// changes or RestartTerm is called. A Replicator must be attached.
func (k *Keeper) Freeze() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.o.Lease.leading.Store(false)
	err := k.Replicator().Freeze()
	k.handedOver = k.Replicator().Status().Offset
	return err
}

// Suspend stops this primary from serving and from sending pending replies. Unlike Freeze, it does
// not involve the store. resume continues the term, unless the node's role has changed.
func (k *Keeper) Suspend() (resume func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.suspended = true
	led := k.o.Lease.leading.Swap(false)
	k.o.Lease.AllowReplies(0)
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.suspended = false
		want := shared.Locked(k.o.Table, (*topology.Table).DesiredRole)
		k.o.Lease.leading.Store(led && k.state.leads && k.state.role == want)
		k.Wake()
	}
}

// RestartTerm makes a primary start its term again after a failed handover.
func (k *Keeper) RestartTerm() {
	k.restartTerm.Store(true)
	k.Wake()
}
