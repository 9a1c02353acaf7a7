package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication"
)

// membershipInterval is how often a wait for a replica checks that it is still in the shard.
const membershipInterval = 100 * time.Millisecond

// waitShardSynced waits until the log up to off is synced to this node's disk and to the disk of
// every replica of its shard, regardless of appendfsync. A replica that is down counts too, because
// it may be promoted when it returns. Another shard may delete its copy of the data afterwards.
//
// If ctx reaches its deadline, the error names the node that is behind. It wraps
// context.DeadlineExceeded only if waiting longer is likely to succeed, and otherwise
// migrate.ErrReplicaStalled. The caller must cancel ctx when this node stops being the primary.
func (n *Node) waitShardSynced(ctx context.Context, off engine.Offset) error {
	return n.waitSynced(ctx, off, cluster.AllReplicas, 0)
}

// waitSynced is waitShardSynced for the replicas in scope. Unless stallTimeout is 0, it fails early
// if one of them makes no progress for that long.
func (n *Node) waitSynced(ctx context.Context, off engine.Offset, scope cluster.ReplicaScope, stallTimeout time.Duration) error {
	log := n.CurrentStore().Log()
	if _, err := log.Flush(); err != nil {
		return err
	}
	synced := make(chan error, 1)
	if log.Synced() >= off {
		synced <- nil
	} else {
		n.Go(func() { synced <- log.Sync() }) // overlaps with the replicas' syncs
	}
	if err := n.waitReplicasSynced(ctx, off, scope, stallTimeout); err != nil {
		return err
	}
	select {
	case err := <-synced:
		if err != nil || !n.Replication.NeedsAcks() {
			return err
		}
	case <-ctx.Done():
		return fmt.Errorf("the log is not yet synced to disk: %w", ctx.Err())
	}
	err := n.Replication.WaitAcked(ctx, off)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w: the shard has fewer in-sync replicas than replication-acks requires", migrate.ErrReplicaStalled)
	}
	return err
}

func (n *Node) waitReplicasSynced(ctx context.Context, off engine.Offset, scope cluster.ReplicaScope, stallTimeout time.Duration) error {
	if n.Cluster == nil {
		return nil // a standalone replica is never promoted automatically
	}
	links := n.Replication.Status().Replicas
	for before, since := links, time.Now(); ; {
		replicas := n.Cluster.AwaitedReplicas(scope)
		if n.View().Self().Primary != "" { // the view changes before the term ends
			return errors.New("this node is no longer a primary")
		}
		round, cancel := context.WithTimeout(ctx, membershipInterval)
		err := n.Replication.Acks().WaitAll(round, off, linkIDs(replicas, links), replication.Synced)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if scope == cluster.PromotableReplicas {
			n.Cluster.ExcludeAbsentReplicas()
		}
		links = n.Replication.Status().Replicas
		if ctx.Err() != nil || stallTimeout > 0 && time.Since(since) >= stallTimeout {
			if err := lagError(replicas, off, before, links); ctx.Err() != nil || errors.Is(err, migrate.ErrReplicaStalled) {
				return err
			}
			before, since = links, time.Now()
		}
	}
}

// linkIDs returns the IDs under which the replicas acknowledge offsets.
func linkIDs(replicas []*cluster.Node, links []replication.ReplicaStatus) []string {
	ids := make([]string, len(replicas))
	for i, r := range replicas {
		ids[i] = string(r.ID)
		if link := r.Link(links); link != nil {
			ids[i] = link.NodeID
		}
	}
	return ids
}

// lagError explains why the replicas did not reach off between two observations.
func lagError(replicas []*cluster.Node, off engine.Offset, before, after []replication.ReplicaStatus) error {
	err := context.DeadlineExceeded
	for _, r := range replicas {
		addr := net.JoinHostPort(r.IP, strconv.Itoa(cmp.Or(r.Port, r.TLSPort)))
		was, now := cmp.Or(r.Link(before), new(replication.ReplicaStatus)), r.Link(after)
		problem := "is not connected; start it"
		switch {
		case now == nil:
		case now.State == replication.Online && now.Synced >= off:
			continue
		case now.Written > was.Written || now.Synced > was.Synced || now.SyncDone > was.SyncDone:
			err = fmt.Errorf("replica %s (%s) is still catching up: %w", addr, r.ID, context.DeadlineExceeded)
			continue
		default:
			problem = "is making no progress; check its log and its disk"
		}
		return fmt.Errorf("%w: %s (%s) %s, or continue without it after \"cairn cluster remove\" or CLUSTER FORGET",
			migrate.ErrReplicaStalled, addr, r.ID, problem)
	}
	return err
}
