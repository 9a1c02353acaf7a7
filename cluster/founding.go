package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/role"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

const (
	// formAfter is how long all slots must be assigned before the first candidate forms the group.
	formAfter = 500 * time.Millisecond
	// foundTimeout limits one attempt to form the Raft group. Each attempt starts from the
	// beginning and syncs many files. Each candidate waits this much longer than the previous one,
	// so that attempts rarely compete.
	foundTimeout = 30 * time.Second
	// maxFoundBackoff bounds the pause after a failed attempt.
	maxFoundBackoff = 5 * time.Second
)

// founder forms the Raft group once all slots are assigned, and renews this node's founding lease
// until then. topology/formation.go decides which node tries.
type founder struct {
	env
	group *groupClient
	role  *role.Keeper

	renewing atomic.Bool // a founding lease renewal is in flight

	mu sync.Mutex
	// readySince is when the claims became complete or the last attempt ended; 0 while the claims
	// are incomplete.
	readySince int64
	backoff    time.Duration
}

// tick does the periodic work while there is no Raft group.
func (f *founder) tick(t *topology.Table, g *epoch.Group, now int64) {
	if t.NeedsFoundingLease() && f.lease.FoundingDue() && f.renewing.CompareAndSwap(false, true) {
		f.tasks.Go(func() {
			defer f.renewing.Store(false)
			if f.lease.RenewFounding(f.tasks.Context(), g) {
				f.role.Wake()
			}
		})
	}
	f.maybeForm(t, g, now)
}

// maybeForm tries to form the Raft group when it is this node's turn.
func (f *founder) maybeForm(t *topology.Table, g *epoch.Group, now int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	rank, ok := t.FounderRank(now)
	// A single node needs no Raft group, unless it became a voter before the other nodes were
	// forgotten. Without a group, such a node would wait indefinitely for a lease after a restart.
	alone := t.Len() == 1 && g.Unfinished()
	if !ok && !alone || f.group.busy() {
		f.readySince = 0
		return
	}
	if f.readySince == 0 {
		f.readySince = now
	}
	if time.Duration(now-f.readySince)*time.Millisecond < formAfter+f.backoff+time.Duration(rank)*foundTimeout {
		return
	}
	founders, ok := t.Founders()
	if !ok {
		return
	}
	f.readySince, f.backoff = 0, min(2*f.backoff+formAfter, maxFoundBackoff)
	f.group.inBackground(foundTimeout, func(ctx context.Context) error {
		if alone {
			return g.Force(ctx, founders, nil)
		}
		return g.Bootstrap(ctx, founders)
	})
}

// force forms the Raft group without a quorum if formation is due but does not complete within
// proposeTimeout (CLUSTER FAILOVER TAKEOVER, CLUSTER RECOVER). It reports whether it tried.
func (f *founder) force() (tried bool, err error) {
	g := f.lease.Group()
	if _, _, due := f.due(); !due || g == nil {
		return false, nil
	}
	if f.awaitTable(g, proposeTimeout) == nil {
		return false, nil
	}
	founders, candidates, due := f.due()
	if !due {
		return false, nil
	}
	f.log.Warn("cluster: forming the Raft group without a quorum, as requested; unreachable primaries must stay down")
	ctx, cancel := context.WithTimeout(f.tasks.WaitContext(), foundTimeout)
	defer cancel()
	if err := g.Force(ctx, founders, candidates); err != nil && !f.group.formed() {
		return true, err
	}
	return true, f.awaitTable(g, proposeTimeout)
}

// due reports whether all slots are assigned and there is no group yet. If so, it returns
// the shards and the nodes that can vote.
func (f *founder) due() (founders []epoch.Founder, candidates []slotmap.NodeID, due bool) {
	t := f.table.Lock()
	defer f.table.Unlock()
	if !t.Own().ClaimsFrozen {
		return nil, nil, false
	}
	founders, due = t.Founders()
	for _, n := range t.Nodes() {
		candidates = append(candidates, n.ID)
	}
	return founders, candidates, due
}

// awaitTable waits until this node has a table of the group, and publishes it.
func (f *founder) awaitTable(g *epoch.Group, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(f.tasks.WaitContext(), timeout)
	defer cancel()
	t := g.Table()
	for !t.Formed() {
		var err error
		if t, err = g.Await(ctx, t.Version+1); err != nil {
			return errNotFormed
		}
	}
	f.group.learn(t)
	return nil
}
