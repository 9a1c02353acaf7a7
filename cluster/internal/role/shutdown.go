package role

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
)

// A graceful shutdown must not cost even the writes that the lag limit allows, with or without a
// quorum:
//
//   - A replica announces its shutdown, and syncs the log up to the last release. Its primary then
//     releases nothing more while the replica is in the set. If that exchange fails, the replica
//     bars itself from elections until it has caught up.
//   - A primary leaves the set with the replicas that have its final offset. It also gossips that
//     offset, in case there is no quorum.

const (
	// announceTimeout limits how long its primary delays a replica's shutdown.
	announceTimeout = 2 * time.Second
	announcePoll    = 5 * time.Millisecond
)

var errNoQuorum = errors.New("a majority of the voters is down")

// stopNotice announces, in JSON, that a replica shuts down. The response is the offset that the
// replica must sync.
type stopNotice struct {
	// Epoch is that of the primary. Nonce and Version identify the replica's process.
	Epoch, Nonce, Version uint64
	// leaves is set if the replica leaves the set without waiting for the next write.
	leaves bool
}

// AnnounceStop ensures that this replica, which is about to shut down, is not elected without a
// write of its primary. It must be called while the node still replicates.
func (k *Keeper) AnnounceStop(ctx context.Context) {
	t := k.o.Table.Lock()
	s, own := t.ShardOf(t.Self()), t.Own()
	needed := s != nil && s.Primary != own.ID && t.Settings().BoundsLag() && t.InContact(s.Primary)
	k.o.Table.Unlock()
	if !needed {
		return
	}
	if err := k.announce(ctx, s.Primary, stopNotice{Epoch: s.Epoch, Nonce: own.Nonce, Version: own.Version}); err != nil {
		k.o.Logger.Info("cluster: failed to announce the shutdown to the primary; this node must catch up before it can be elected", "err", err)
		return
	}
	k.announced.Store(s.Epoch)
}

func (k *Keeper) announce(ctx context.Context, primary slotmap.NodeID, notice stopNotice) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	request, _ := json.Marshal(notice) // cannot fail
	response, err := k.o.AnnounceStop(ctx, primary, request)
	var end uint64
	if err == nil {
		err = json.Unmarshal(response, &end)
	}
	rep := k.Replicator()
	log, ok := rep.(logSyncer)
	if err != nil || end == 0 || !ok {
		return err
	}
	for rep.Status().Offset < end || shared.Locked(k.o.Table, (*topology.Table).LogEpoch) != notice.Epoch {
		if err := wake.Sleep(ctx, announcePoll); err != nil {
			return err
		}
	}
	return log.SyncLog()
}

// ServeStop answers the Options.AnnounceStop of a replica. A busy primary removes the replica
// first, because the quorum may end with its vote.
func (k *Keeper) ServeStop(from slotmap.NodeID, request []byte) ([]byte, error) {
	var notice stopNotice
	if err := json.Unmarshal(request, &notice); err != nil {
		return nil, err
	}
	rep, s := k.Replicator(), k.inSync.ownShard()
	if rep == nil || s == nil || s.Epoch != notice.Epoch || !k.o.Lease.Leads() {
		return nil, errors.New("this node does not lead the replica's shard")
	}
	notice.leaves = k.inSync.isBusy(rep)
	k.inSync.mu.Lock()
	k.inSync.stopping[from] = notice
	k.inSync.step()
	k.inSync.mu.Unlock()
	for until := time.Now().Add(announceTimeout / 2); notice.leaves && !k.Excluded(from) && time.Now().Before(until); {
		time.Sleep(announcePoll)
	}
	if k.Excluded(from) {
		return json.Marshal(0)
	}
	end, _ := rep.Acks().Requested()
	return json.Marshal(end)
}

// isBusy reports whether clients have written recently.
func (k *inSyncKeeper) isBusy(rep Replicator) bool {
	_, last := rep.Acks().Requested()
	return time.Since(last) < replication.MaxLag
}

// Finish ends this node's role in a graceful shutdown, after its last reply to a client.
func (k *Keeper) Finish(ctx context.Context) {
	rep := k.Replicator()
	log, ok := rep.(logHistory)
	if !ok {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.finished = true
	k.o.Lease.leading.Store(false)
	st, end := rep.Status(), log.FinalOffset()

	t := k.o.Table.Lock()
	t.MarkStopped(st, k.announced.Load())
	s := t.ShardOf(t.Self())
	primary := s != nil && s.Primary == t.Self()
	wrote := s != nil && len(s.Members) > 1 && t.Own().Tracks && !t.DataLost() && (primary || k.handedOver > 0)
	if wrote {
		if !primary {
			end = min(end, k.handedOver)
		}
		t.SetFinalOffset(end, k.ledEpoch)
	}
	_ = k.o.Table.Publish() // logged, and retried by the next save
	k.o.Table.Unlock()
	if !wrote {
		return
	}
	k.o.Flush(ctx)
	if err := k.recordFinalSet(ctx, log, end); err != nil {
		k.o.Logger.Info("cluster: the final in-sync set was not recorded; replicas that may lack writes will wait for this node", "err", err)
	}
}

// recordFinalSet makes the replicas that have the log up to end the in-sync set.
func (k *Keeper) recordFinalSet(ctx context.Context, log logHistory, end uint64) error {
	ctx, cancel := context.WithTimeout(ctx, grantTimeout)
	defer cancel()
	for {
		r, behind, err := k.finalSet(log, end)
		if r == nil {
			return err
		}
		// Short attempts notice when the other voters shut down too.
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		_, err = k.o.Group.Propose(attempt, *r)
		cancel()
		if err == nil && len(behind) > 0 {
			k.o.Logger.Warn("cluster: replicas lack the last writes of this node, and will not be elected until it returns", "replicas", behind)
		}
		if err == nil || wake.Sleep(ctx, stepInterval) != nil {
			return err
		}
	}
}

// finalSet returns the request of recordFinalSet, or nil if it is not needed or cannot be granted.
// It also voids a pending grant that would add one of the replicas that are behind.
func (k *Keeper) finalSet(log logHistory, end uint64) (r *epoch.Request, behind []slotmap.NodeID, _ error) {
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	final := inSync{shard: t.ShardOf(t.Self())}
	if s := final.shard; s == nil || s.Primary != t.Self() || s.Epoch != k.ledEpoch {
		return nil, nil, nil
	}
	behind = slices.DeleteFunc(final.replicas(), func(id slotmap.NodeID) bool { return log.LastWritten(string(id)) >= end })
	set := without(final.set(), behind)
	if t.ExcludesOnlyForLag() {
		set = without(final.replicas(), behind)
	}
	if len(behind) == 0 && slices.Equal(set, final.set()) {
		return nil, nil, nil
	}
	voters := t.Grants().Voters
	if down := slices.DeleteFunc(slices.Clone(voters), t.InContact); 2*len(down) >= len(voters) {
		return nil, nil, errNoQuorum
	}
	return setRequest(final.shard, set), behind, nil
}
