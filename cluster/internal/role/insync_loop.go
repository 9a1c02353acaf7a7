package role

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
)

const (
	// inSyncInterval is how often the set is checked while a replica lags or waits to join, and
	// joinInterval while one is joining. Otherwise events trigger the checks, and idleInterval.
	inSyncInterval = 50 * time.Millisecond
	joinInterval   = 10 * time.Millisecond
	// grantTimeout limits the wait for a new in-sync set.
	grantTimeout = 5 * time.Second
)

// inSyncKeeper drives inSync, and passes its results to the gate of the node's replies.
type inSyncKeeper struct {
	o          Options
	replicator func() Replicator
	// wakeup signals a change of the table, and activity one of the replicas or the log.
	wakeup, activity, wakeProposer chan struct{}
	// excludeAbsent is set by Keeper.ExcludeAbsent.
	excludeAbsent atomic.Bool
	// latest is the result of the last step.
	latest atomic.Pointer[inSyncResult]

	// mu is acquired after the Keeper's lock, and before the table's.
	mu       wake.Mutex
	state    inSync
	stopping map[slotmap.NodeID]stopNotice
}

// inSyncResult is the result of a step, for one revision of the shard.
type inSyncResult struct {
	shard     *epoch.Shard
	requested *epoch.Request
	awaited   []slotmap.NodeID
	// minOffset is the offset that the primary and all awaited replicas have synced, or 0.
	minOffset uint64
}

func newInSyncKeeper(o Options, replicator func() Replicator) *inSyncKeeper {
	return &inSyncKeeper{
		o: o, replicator: replicator, stopping: make(map[slotmap.NodeID]stopNotice),
		wakeup: make(chan struct{}, 1), activity: make(chan struct{}, 1), wakeProposer: make(chan struct{}, 1),
	}
}

// MinOffset returns this primary's topology.Tracking.MinOffset, and the epoch to which it applies.
func (k *Keeper) MinOffset() (at, off uint64) {
	if r := k.inSync.latest.Load(); r != nil {
		return r.shard.Epoch, r.minOffset
	}
	return 0, 0
}

// ExcludeAbsent requests that the absent replicas be excluded from promotion. It does not block.
func (k *Keeper) ExcludeAbsent() {
	k.inSync.excludeAbsent.Store(true)
	wake.Notify(k.inSync.wakeup)
}

// Excluded reports whether a replica of this primary cannot be promoted until it has the current
// SETSLOT marks and the log up to its current end. The caller must not hold the table's lock.
func (k *Keeper) Excluded(id slotmap.NodeID) bool {
	r := k.inSync.latest.Load()
	if r == nil || !r.shard.Has(id) || slices.Contains(r.awaited, id) {
		return false
	}
	s := k.inSync.ownShard()
	return s != nil && s.ID == r.shard.ID && s.Epoch == r.shard.Epoch && s.Revision == r.shard.Revision
}

// run steps until ctx is done.
func (k *inSyncKeeper) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var activity <-chan struct{} // nil while the loop polls anyway
	for {
		select {
		case <-timer.C:
		case <-k.wakeup:
		case <-activity:
		case <-ctx.Done():
			return
		}
		k.mu.Lock()
		next := k.step()
		k.mu.Unlock()
		if activity = nil; next == idleInterval {
			activity = k.activity
		}
		timer.Reset(next)
	}
}

// ownShard returns this node's shard, or nil if it is not a primary.
func (k *inSyncKeeper) ownShard() *epoch.Shard {
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	if s := t.ShardOf(t.Self()); s != nil && s.Primary == t.Self() {
		return s
	}
	return nil
}

// beginTerm awaits all replicas for a term that starts at the current end of the log.
func (k *inSyncKeeper) beginTerm(rep Replicator) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state.learn(nil)
	k.latest.Store(nil)
	rule := replication.Rule{}
	if s := k.ownShard(); s != nil {
		k.state.learn(s)
		rule = k.rule(k.inputs(rep))
	}
	rep.Acks().SetRule(rule)
	rep.Acks().BeginTerm(rep.Status().Offset)
	rep.Acks().Watch(k.activity)
}

// step runs one step, and returns the time until the next one. The caller holds mu.
func (k *inSyncKeeper) step() time.Duration {
	rep, s := k.replicator(), k.ownShard()
	switch {
	case rep == nil:
		return idleInterval
	case s == nil: // the last rule still applies to the replies of a former primary
		k.state.learn(nil)
		k.latest.Store(nil)
		if k.o.Table.Grants() == nil {
			rep.Acks().SetRule(replication.Rule{})
		}
		return idleInterval
	case !k.o.Lease.Leads():
		return idleInterval
	}
	k.state.learn(s)
	in := k.inputs(rep)
	k.state.step(in)
	rep.Acks().SetRule(k.rule(in))
	result := &inSyncResult{shard: s, requested: k.state.requested, awaited: k.state.awaited()}
	if log, ok := rep.(logSyncer); ok && !in.anyLag && k.state.knowsAllGrants {
		result.minOffset = log.Synced()
		for _, id := range result.awaited {
			result.minOffset = min(result.minOffset, in.replicas[id].Synced)
		}
	}
	k.latest.Store(result)
	if result.requested != nil {
		wake.Notify(k.wakeProposer)
	}
	return k.poll(rep, in)
}

// poll requests the acknowledgements that the next step needs, and returns the time until then.
func (k *inSyncKeeper) poll(rep Replicator, in *inSyncInputs) time.Duration {
	if len(k.state.joining) > 0 && k.state.requested == nil {
		rep.Acks().RequestOnce(replication.Synced)
		return joinInterval
	}
	pending := k.state.requested != nil
	for id, r := range in.replicas {
		member := k.state.shard.Eligible(id)
		pending = pending || member && r.Lacks && !in.anyLag || !member && r.Linked && !r.barred
	}
	if !pending {
		return idleInterval
	}
	rep.Acks().RequestOnce(replication.Stable) // a replica syncs only twice a second on its own
	return inSyncInterval
}

// inputs collects the inputs for a step.
func (k *inSyncKeeper) inputs(rep Replicator) *inSyncInputs {
	st, view := rep.Status(), k.o.Table.View()
	in := &inSyncInputs{
		now: k.o.Table.Uptime(), end: st.Offset, replicas: make(map[slotmap.NodeID]replica),
		leaveLag: leaveLag, leased: k.o.Lease.Serving(), demanded: rep.Acks().TakeDemand(),
	}
	excludeAbsent := k.excludeAbsent.Swap(false)
	for _, id := range k.state.replicas() {
		in.replicas[id] = replica{
			Progress:   rep.Progress(string(id)),
			barred:     excludeAbsent && topology.Absent(st, view.Node(id)),
			lacksMarks: !k.state.shard.Eligible(id) && !k.o.HasMarks(id),
		}
	}
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	set := t.Settings()
	if in.acks = set.ReplicationAcks; in.acks > 0 {
		in.leaveLag = max(set.AcksTimeout/2, disconnectedLag)
	}
	in.anyLag = in.acks == 0 && !set.BoundsLag()
	maps.DeleteFunc(k.stopping, func(id slotmap.NodeID, n stopNotice) bool {
		record, known := t.Record(id)
		return !known || record.Nonce != n.Nonce && record.Version > n.Version
	})
	for id, r := range in.replicas {
		record, _ := t.Record(id)
		notice, stopping := k.stopping[id]
		empty := !r.Linked && (record.Lost || record.Unsynced)
		r.stopping, r.neverElected = stopping, record.NoFailover && in.acks == 0
		r.barred = r.barred || r.neverElected || empty || notice.leaves
		in.replicas[id] = r
	}
	return in
}

// rule returns the rule for replies.
func (k *inSyncKeeper) rule(in *inSyncInputs) replication.Rule {
	rule := replication.Rule{Bound: true, Members: k.state.size(), AnyLag: in.anyLag}
	for _, id := range k.state.awaited() {
		rule.Wait = append(rule.Wait, string(id))
		if in.replicas[id].stopping {
			rule.Stopping = append(rule.Stopping, string(id))
		}
	}
	for _, id := range without(k.state.replicas(), k.state.set()) {
		if !in.replicas[id].neverElected {
			rule.Outside = append(rule.Outside, string(id))
		}
	}
	return rule
}

// propose submits the requested grants until ctx is done. It has its own goroutine, so that the
// steps continue while the Raft group does not respond.
func (k *inSyncKeeper) propose(ctx context.Context) {
	var decided *epoch.Request
	for {
		select {
		case <-k.wakeProposer:
		case <-ctx.Done():
			return
		}
		latest := k.latest.Load()
		if latest == nil || latest.requested == nil || latest.requested == decided {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, grantTimeout)
		res, err := k.o.Group.Propose(attempt, *latest.requested)
		cancel()
		rejected, _ := errors.AsType[*epoch.RejectedError](err)
		// A recovery restarts the versions, so a grant can leave the revision as it was.
		revised := err == nil && res.Version != latest.requested.Revision
		if revised || rejected != nil && rejected.Outcome == epoch.Stale {
			decided = latest.requested // the next revision ends the request
		}
		if err != nil {
			k.o.Logger.Debug("cluster: failed to update the in-sync set", "replicas", latest.requested.InSync, "err", err)
		} else if !slices.Equal(latest.requested.InSync, latest.shard.InSync) {
			k.o.Logger.Info("cluster: in-sync set updated", "replicas", latest.requested.InSync)
		}
	}
}
