package role

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

const (
	// inSyncInterval is how often the in-sync set is checked. inSyncBusyInterval applies while a
	// replica is joining or leaving.
	inSyncInterval     = 50 * time.Millisecond
	inSyncBusyInterval = 5 * time.Millisecond
	// inSyncIdleInterval applies while writes do not wait for replicas.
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
	state      inSync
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
		switch awaited := k.step(ctx); {
		case k.state.busy():
			timer.Reset(inSyncBusyInterval)
		case awaited:
			timer.Reset(inSyncInterval)
		default:
			timer.Reset(inSyncIdleInterval)
		}
	}
}

// step runs one step and reports whether writes wait for replicas.
func (k *inSyncKeeper) step(ctx context.Context) (awaited bool) {
	rep := k.replicator()
	if rep == nil {
		return false
	}
	shard, goals := k.goals()
	k.state.learn(shard)
	switch {
	case shard == nil:
		if k.o.Table.Grants() == nil {
			k.rule.clear(rep)
		}
		return false
	case !k.o.Lease.Leads():
		return false // Keeper.lead sets the rule for a new term before it starts
	}
	end, st, view := rep.End(), rep.Status(), k.o.Table.View()
	var replicas []replicaAt
	names := make(map[slotmap.NodeID]string)
	for _, id := range shard.Members {
		if r := topology.ReplicaStatus(st, view.Node(id)); r != nil {
			replicas = append(replicas, replicaAt{id, r.Stable})
			names[id] = r.NodeID
		}
	}
	if goals.want > 0 && k.state.busy() {
		rep.AskStable()
	}
	grant, rule := k.state.step(k.o.Table.Uptime().Milliseconds(), goals, end, replicas)
	r := replication.Rule{Bound: rule.bound, Members: rule.members}
	for _, id := range rule.wait {
		r.Wait = append(r.Wait, cmp.Or(names[id], string(id)))
	}
	k.rule.set(rep, shard.Epoch, r)
	if grant != nil {
		k.request(ctx, grant)
	}
	return goals.want > 0
}

// goals returns this node's shard, or nil if it is not a primary, and the current settings.
func (k *inSyncKeeper) goals() (*epoch.Shard, inSyncGoals) {
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	set := t.Settings()
	g := inSyncGoals{want: set.ReplicationAcks, maxLag: max(set.AcksTimeout/2, minLagLimit).Milliseconds(), disconnected: disconnectGrace.Milliseconds()}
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
