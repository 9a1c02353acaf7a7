package role

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// A primary cannot detect that it has restarted from a disk snapshot, or without the tail of its
// log. Before it resumes, it therefore compares its log with those of its reachable replicas. If
// one of them continues that log, the primary hands over to it, which loses nothing. A new term
// would fork the history instead, and one branch would have to be discarded.
//
// It also asks the voters which offset its shard has gossiped as synced, as does a replica that is
// elected right after a restart. If no reachable copy has that offset, the node has lost its data.

// compareTimeout is how long a restarted primary waits for a replica that seems to be running.
const compareTimeout = 2 * time.Second

// logReport is the answer, in JSON, of a replica or a voter to a restarted primary.
type logReport struct {
	Terms           []wal.Term
	End             uint64
	Epoch, Priority uint64
	MayLead         bool
	// SyncedEpoch and Synced are the results of topology.Table.SyncedBy for the primary.
	SyncedEpoch, Synced uint64
}

// ServeLogReport answers the Options.AskLog of another node. It does not take the Keeper's lock,
// which two nodes may hold while they ask each other.
func (k *Keeper) ServeLogReport(from slotmap.NodeID, shard []byte) ([]byte, error) {
	rep := k.Replicator()
	log, ok := rep.(logHistory)
	if !ok {
		return nil, errors.New("the node is starting")
	}
	st, terms := rep.Status(), log.Terms()
	return json.Marshal(shared.Locked(k.o.Table, func(t *topology.Table) logReport {
		syncedEpoch, synced := t.SyncedBy(from)
		return logReport{
			Terms: terms, End: st.Offset, Epoch: t.LogEpoch(), Priority: t.Settings().ReplicaPriority,
			MayLead: t.MayLead(epoch.ShardID(shard), st.Link), SyncedEpoch: syncedEpoch, Synced: synced,
		}
	}))
}

// SetForced records whether an operator has chosen this node's log over any longer one.
func (k *Keeper) SetForced(forced bool) { k.forced.Store(forced) }

// doubtRecentLink makes a restarted replica compare logs if it wins an election soon after it has
// connected. Its primary may have been restored too, which shows only once that has its lease. The
// election then waits for the end of that lease.
func (k *Keeper) doubtRecentLink() {
	const leases = 3 // the voters' quiet period, the primary's lease, and a margin
	restartedReplica := k.startEpoch != 0 && k.ledEpoch == 0 && k.linkedAt != 0
	if restartedReplica && k.o.Table.Uptime()-k.linkedAt < leases*k.o.LeaseDuration {
		k.resumed = false
	}
}

// yieldToLongerLog reports whether this restarted primary must not start a term, because a replica
// takes over or it has lost its data. The node must hold its lease.
func (k *Keeper) yieldToLongerLog(ctx context.Context, rep Replicator, want topology.Role) (yields bool, _ error) {
	g := k.o.Lease.Group()
	if k.resumed || k.forced.Load() || g == nil || !k.o.Lease.Fenced() {
		return false, nil
	}
	if k.yield == nil || k.yield.Expect != want.Epoch {
		var outdated bool
		if k.yield, outdated = k.compareLogs(ctx, rep); k.yield == nil {
			if outdated {
				k.o.Logger.Error("cluster: this primary lacks writes that it has synced, so its disk may have been restored from a snapshot; " +
					"it serves nothing. See cairn cluster status")
				k.save(func(t *topology.Table) bool { t.SetStoreOutdated(); return true })
				g.SetDataLost(true)
			}
			return outdated, nil
		}
		k.o.Logger.Warn("cluster: a replica has writes that this primary has lost; handing over to it", "replica", k.yield.Node)
	}
	ctx, cancel := context.WithTimeout(ctx, k.o.LeaseDuration)
	defer cancel()
	g.ReleaseLease(ctx)
	_, err := k.o.Group.Propose(ctx, *k.yield)
	if err == nil {
		return true, nil
	}
	// A grant with an unknown outcome may still be committed, so it is repeated until it is
	// decided.
	if rejected := (*epoch.RejectedError)(nil); errors.As(err, &rejected) && rejected.Outcome != epoch.Stale {
		k.yield = nil
	}
	g.ResumeLease()
	return true, fmt.Errorf("hand over to the replica with the longest log: %w", err)
}

// compareLogs returns the grant for the best replica whose log continues this node's, or nil.
// outdated is set if this node is known to lack synced writes.
func (k *Keeper) compareLogs(ctx context.Context, rep Replicator) (_ *epoch.Request, outdated bool) {
	t := k.o.Table.Lock()
	s, self, lossy, cache := t.ShardOf(t.Self()), t.Self(), t.ExcludesOnlyForLag(), t.Settings().IsCache()
	grants := t.Grants()
	k.o.Table.Unlock()
	log, ok := rep.(logHistory)
	if !ok || s == nil || s.Primary != self {
		return nil, false
	}
	asked := s.Members
	if !cache && grants.SlotsOf(s.ID).Len() > 0 {
		asked = union(asked, witnesses(grants))
	}
	terms, end, synced := log.Terms(), rep.End(), uint64(0)
	reports := k.askLogs(ctx, without(asked, []slotmap.NodeID{self}), s.ID)
	for _, r := range reports {
		if !cache && r.SyncedEpoch >= k.startEpoch { // a later epoch may have a shorter log
			synced = max(synced, r.Synced)
		}
	}
	var members []policy.Member
	for id, r := range reports {
		longer := r.End > end && r.End >= synced && wal.CommonPoint(terms, end, r.Terms, r.End) == end
		members = append(members, policy.Member{
			ID: string(id), Unwilling: !r.MayLead, Behind: !longer || !s.Eligible(id) && !lossy,
			Term: r.Epoch, Offset: r.End, Priority: r.Priority,
		})
	}
	best, _ := policy.Successor(members, policy.Election)
	if best == "" {
		return nil, end < synced
	}
	return &epoch.Request{Op: epoch.OpPrimary, Shard: s.ID, Node: slotmap.NodeID(best), Expect: s.Epoch, Lossy: lossy}, true
}

// witnesses returns the voters or, if there is only one, which may be this node, all nodes.
func witnesses(grants *epoch.Table) []slotmap.NodeID {
	ids := grants.Voters
	if len(ids) == 1 {
		for _, s := range grants.Shards {
			ids = union(ids, s.Members)
		}
	}
	return ids
}

// askLogs returns the reports of the nodes that answer.
func (k *Keeper) askLogs(ctx context.Context, ids []slotmap.NodeID, shard epoch.ShardID) map[slotmap.NodeID]logReport {
	reports := make(map[slotmap.NodeID]logReport)
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, id := range ids {
		asking.Go(func() {
			if r, err := k.askLog(ctx, id, shard); err == nil {
				mu.Lock()
				defer mu.Unlock()
				reports[id] = r
			}
		})
	}
	asking.Wait()
	return reports
}

func (k *Keeper) askLog(ctx context.Context, id slotmap.NodeID, shard epoch.ShardID) (r logReport, _ error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	for {
		response, err := k.o.AskLog(ctx, id, []byte(shard))
		if err == nil {
			err = json.Unmarshal(response, &r)
			return r, err
		}
		running := shared.Locked(k.o.Table, func(t *topology.Table) bool { return t.InContact(id) })
		if !running || errors.Is(err, errors.ErrUnsupported) || wake.Sleep(ctx, stepInterval) != nil {
			return r, err
		}
	}
}
