package role

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
)

const (
	// inSyncInterval is how often the in-sync set is checked. inSyncBusyInterval applies while a
	// replica is joining or leaving.
	inSyncInterval     = 50 * time.Millisecond
	inSyncBusyInterval = 5 * time.Millisecond
	// inSyncIdleInterval applies while the shard needs no in-sync set, unless the validity
	// period is short.
	inSyncIdleInterval = time.Second
	// disconnectGrace is how long a replica may be disconnected before it leaves the set. A
	// connected replica may lag for half of replication-acks-timeout.
	disconnectGrace = 100 * time.Millisecond
	minLagLimit     = 100 * time.Millisecond
)

// inSyncKeeper drives inSync. Only its loop uses it.
type inSyncKeeper struct {
	o          Options
	replicator func() Replicator
	rule       *ackRule
	exclusion  *exclusion
	state      inSync
	term       *atomic.Pointer[term]
	lag        *lagTracker
	// measuredAt is the uptime of the last step, and validity is Settings.Validity at that time.
	measuredAt, validity time.Duration
}

// exclusion connects the loop with the waits of key-by-key migration, and with gossip.
type exclusion struct {
	wanted  atomic.Bool
	stop    atomic.Pointer[stopTarget]
	current atomic.Pointer[excludedReplicas]
}

// excludedReplicas is the result of inSync.excluded for one revision of the shard.
type excludedReplicas struct {
	shard     *epoch.Shard
	ids       []slotmap.NodeID
	minOffset uint64
}

// MinOffset returns this primary's topology.Tracking.MinOffset, and the epoch to which it applies.
func (k *Keeper) MinOffset() (at, off uint64) {
	if e := k.exclusion.current.Load(); e != nil {
		return e.shard.Epoch, e.minOffset
	}
	return 0, 0
}

// ExcludeAbsent requests that the absent replicas be excluded from promotion. It does not block.
func (k *Keeper) ExcludeAbsent() {
	k.exclusion.wanted.Store(true)
	wake.Notify(k.wakeInSync)
}

// Excluded reports whether a replica of this primary cannot be promoted until it has the current
// SETSLOT marks and the log up to its current end. The caller must not hold the table's lock.
func (k *Keeper) Excluded(id slotmap.NodeID) bool {
	e := k.exclusion.current.Load()
	if e == nil || !slices.Contains(e.ids, id) {
		return false
	}
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	s := t.ShardOf(t.Self())
	return s != nil && s.ID == e.shard.ID && s.Epoch == e.shard.Epoch && s.Revision == e.shard.Revision
}

// run steps until ctx is done.
func (k *inSyncKeeper) run(ctx context.Context, wakeup <-chan struct{}) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-wakeup:
		case <-ctx.Done():
			return
		}
		switch needed := k.step(ctx); {
		case k.state.busy():
			timer.Reset(inSyncBusyInterval)
		case needed:
			timer.Reset(inSyncInterval)
		case k.lag != nil && k.validity > 0:
			timer.Reset(min(inSyncIdleInterval, max(inSyncInterval, k.validity/lagResolution)))
		default:
			timer.Reset(inSyncIdleInterval)
		}
	}
}

// step runs one step and reports whether the shard needs an in-sync set.
func (k *inSyncKeeper) step(ctx context.Context) (needed bool) {
	rep := k.replicator()
	if rep == nil {
		return false
	}
	shard, goals := k.goals()
	k.state.learn(shard)
	switch {
	case shard == nil:
		k.lag = nil
		if k.o.Table.Grants() == nil {
			k.rule.clear(rep)
		}
		return false
	case !k.o.Lease.Leads():
		if shared.Locked(k.o.Table, (*topology.Table).MayAdmitAll) && !rep.HasKeys() {
			k.request(ctx, &inSyncGrant{shard: shard.ID, epoch: shard.Epoch, revision: shard.Revision})
		}
		return false // Keeper.lead sets the rule for a new term before it starts
	}
	end, st, view := rep.End(), rep.Status(), k.o.Table.View()
	var replicas []replicaAt
	names := make(map[slotmap.NodeID]string)
	for _, id := range shard.Members {
		if topology.Absent(st, view.Node(id)) {
			goals.absent = append(goals.absent, id)
		}
		r := topology.ReplicaStatus(st, view.Node(id))
		if r == nil {
			continue
		}
		names[id] = r.NodeID
		switch {
		case !shard.Eligible(id) && !k.o.HasMarks(id):
		case goals.want > 0:
			replicas = append(replicas, replicaAt{id, r.Stable})
		default:
			replicas = append(replicas, replicaAt{id, k.syncedOffset(ctx, rep, id, r)})
		}
	}
	minOffset := k.measureLag(rep, shard, end, names, &goals)
	if goals.want > 0 && k.state.busy() || len(k.state.returning) > 0 {
		rep.AskStable()
	}
	grant, rule := k.state.step(k.o.Table.Uptime().Milliseconds(), goals, end, replicas)
	r := replication.Rule{Bound: rule.bound, Members: rule.members}
	for _, id := range rule.wait {
		r.Wait = append(r.Wait, cmp.Or(names[id], string(id)))
	}
	k.rule.set(rep, shard.Epoch, r)
	k.exclusion.current.Store(&excludedReplicas{shard, k.state.excluded(), minOffset})
	if grant != nil {
		k.request(ctx, grant)
	}
	return goals.want > 0 || shard.Strict
}

// measureLag fills in the goals' lags and down, and returns the offset that a candidate needs.
// names holds the IDs under which the connected replicas acknowledge offsets.
func (k *inSyncKeeper) measureLag(rep Replicator, s *epoch.Shard, end uint64, names map[slotmap.NodeID]string, g *inSyncGoals) (minOffset uint64) {
	led, now := k.term.Load(), k.o.Table.Uptime()
	log, ok := rep.(logHistory)
	if !ok || led == nil || led.epoch != s.Epoch {
		return 0
	}
	if k.lag == nil || k.lag.epoch != s.Epoch {
		k.lag, k.measuredAt = newLagTracker(*led, s.Members), now
	}
	if !k.o.Lease.Serving() {
		k.measuredAt = now
	}
	validity := k.validity.Milliseconds()
	k.lag.advance(now.Milliseconds()-k.measuredAt.Milliseconds(), validity, end, s.Members)
	if stop := k.exclusion.stop.Load(); stop != nil && stop.epoch == s.Epoch && now >= stop.due && stop.offset > k.lag.start {
		k.lag.minOffset = max(k.lag.minOffset, stop.offset)
	}
	if k.measuredAt = now; validity == 0 {
		return 0
	}
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	g.lags = make(map[slotmap.NodeID]lag, len(s.Members))
	for _, id := range s.Members {
		record, _ := t.Record(id)
		p := position{acked: log.LastWritten(cmp.Or(names[id], string(id))), gossiped: record.Offset}
		if p.down = names[id] == "" && !t.InContact(id); p.down {
			g.down = append(g.down, id)
		}
		g.lags[id] = k.lag.lagOf(id, p, validity)
	}
	return k.lag.minOffset
}

// syncedOffset returns how much of the log a replica has synced. It asks a returning replica that
// has caught up for a sync, which appendfsync may not cause.
func (k *inSyncKeeper) syncedOffset(ctx context.Context, rep Replicator, id slotmap.NodeID, link *replication.ReplicaStatus) uint64 {
	r := k.state.returning[id]
	s, ok := rep.(logSyncer)
	if !ok || r == nil || r.steps == 0 || link.Written < r.target {
		return link.Synced
	}
	ctx, cancel := context.WithTimeout(ctx, inSyncInterval)
	defer cancel()
	if s.SyncReplica(ctx, link.NodeID, r.target) != nil {
		return link.Synced
	}
	return r.target
}

// goals returns this node's shard, or nil if it is not a primary, and the current settings.
func (k *inSyncKeeper) goals() (*epoch.Shard, inSyncGoals) {
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	set := t.Settings()
	g := inSyncGoals{want: set.ReplicationAcks, maxLag: max(set.AcksTimeout/2, minLagLimit).Milliseconds(), disconnected: disconnectGrace.Milliseconds()}
	k.validity = set.Validity()
	g.exclude = k.exclusion.wanted.Swap(false)
	if s := t.ShardOf(t.Self()); s != nil && s.Primary == t.Self() {
		return s, g
	}
	return nil, g
}

func (k *inSyncKeeper) request(ctx context.Context, g *inSyncGrant) {
	ctx, cancel := context.WithTimeout(ctx, k.o.LeaseDuration)
	defer cancel()
	_, err := k.o.Group.Propose(ctx, epoch.Request{
		Op: epoch.OpInSync, Shard: g.shard, Expect: g.epoch, Revision: g.revision, InSync: g.set, Strict: g.strict,
	})
	if rejected := (*epoch.RejectedError)(nil); errors.As(err, &rejected) {
		k.state.rejected()
		return
	}
	if err != nil {
		k.o.Logger.Debug("cluster: failed to update the in-sync set", "set", g.set, "err", err)
		return
	}
	k.o.Logger.Info("cluster: in-sync set updated", "replicas", g.set, "bound", g.strict)
}

// ackRule passes rules to the Replicator in the order of their epochs, so that a delayed rule from
// an earlier term is not applied.
type ackRule struct {
	mu    sync.Mutex
	epoch uint64
}

func (a *ackRule) set(rep Replicator, epoch uint64, r replication.Rule) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if epoch >= a.epoch {
		a.epoch = epoch
		rep.SetAckRule(r)
	}
}

// clear lets every replica count, while there is no Raft group.
func (a *ackRule) clear(rep Replicator) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.epoch = 0 // epochs of another Raft group are not comparable
	rep.SetAckRule(replication.Rule{})
}
