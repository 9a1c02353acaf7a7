package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// ErrNoSuccessor means that no replica can take over, and that clients were not disturbed.
var ErrNoSuccessor = errors.New("no replica can take over")

var (
	errNoSlots    = errors.New("this node is not a primary with slots")
	errNoReplica  = errors.New("the shard has no replica")
	errNoQuorum   = errors.New("too few voters of the Raft group are reachable and able to write")
	errTooFewAcks = errors.New("a new primary would have fewer writable replicas than replication-acks requires")
)

func noSuccessor(reason error) error { return fmt.Errorf("%w: %w", ErrNoSuccessor, reason) }

// replicaErrors lists why each replica cannot take over.
type replicaErrors []string

func (e *replicaErrors) add(n *Node, err error) {
	*e = append(*e, fmt.Sprintf("replica %s: %v", clientAddr(n), err))
}

func (e *replicaErrors) err() error {
	if len(*e) == 0 {
		return errNoReplica
	}
	slices.Sort(*e)
	return errors.New(strings.Join(*e, "; "))
}

// HandOverForStorage performs a planned failover to the best connected replica that confirms that
// its storage is healthier than the last argument of SetStorage. It loses no acknowledged write.
// The error wraps ErrNoSuccessor if clients were never paused. A node that is returned with an
// error may still be promoted, because the outcome of its grant is unknown.
func (c *Cluster) HandOverForStorage(ctx context.Context) (to *Node, err error) {
	f := c.failover
	s, rep := f.ownShard(), f.role.Replicator()
	if s == nil || rep == nil {
		return nil, noSuccessor(errNoSlots)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.tasks.WaitContext(), cancel)()

	ranked, failures := f.successors(ctx, rep, s, policy.DiskFault)
	disturbed := false
	for _, n := range ranked {
		err := f.checkAcks(rep, n)
		if err == nil {
			c.archiveBeforeHandover(ctx)
			var paused bool
			if paused, err = f.handOver(ctx, n.ID, true); err == nil {
				return n, nil
			}
			if paused && errors.Is(err, epoch.ErrUnknown) {
				return n, fmt.Errorf("replica %s: %w", clientAddr(n), err)
			}
			disturbed = disturbed || paused
		}
		failures.add(n, err)
		if ctx.Err() != nil || errors.Is(err, epoch.ErrUnknown) {
			break
		}
		if disturbed {
			f.awaitServing(ctx)
		}
	}
	if disturbed {
		return nil, failures.err()
	}
	return nil, noSuccessor(failures.err())
}

// checkAcks returns an error if a successor could not satisfy replication-acks. It would then
// reply neither to writes nor to reads, whereas this node still serves reads.
func (f *failover) checkAcks(rep Replicator, to *Node) error {
	if f.storage.own() != StorageUnwritable {
		return nil
	}
	view, st, replicas := f.table.View(), rep.Status(), 0
	if disk, ok := rep.(diskReplicator); !ok || disk.CanReplicate() {
		replicas++
	}
	for _, n := range view.Replicas(view.Self().ID) {
		if n.ID != to.ID && n.Storage != StorageUnwritable && topology.ReplicaStatus(st, n) != nil {
			replicas++
		}
	}
	if replicas < shared.Locked(f.table, (*topology.Table).Settings).ReplicationAcks {
		return errTooFewAcks
	}
	return nil
}

// CheckFailover returns nil if this node is a primary with slots, and a current replica with usable
// storage would be elected if the process exited now. It relies only on fresh reports. It is meant
// for a node whose disk hangs, so it neither logs nor takes the locks of the table or the log.
func (c *Cluster) CheckFailover(ctx context.Context) error {
	view, call := c.View(), c.storage.calls.CallDirect
	disk, ok := c.role.Replicator().(diskReplicator)
	if self := view.Self(); !ok || self.Primary != "" || len(self.Slots) == 0 {
		return errNoSlots
	}
	var replicas, voters []slotmap.NodeID
	for _, n := range view.Replicas(view.Self().ID) {
		replicas = append(replicas, n.ID)
	}
	var failures replicaErrors
	found := c.storage.askUntil(ctx, call, replicas, storageQuery{Offset: disk.Written()}, func(a storageAnswer) bool {
		if err := checkCandidate(a); err != nil {
			failures.add(view.Node(a.from), err)
			return false
		}
		voters = a.Voters
		return true
	})
	switch {
	case !found && ctx.Err() != nil:
		return noSuccessor(ctx.Err())
	case !found:
		return noSuccessor(failures.err())
	case !c.failover.hasQuorum(ctx, call, voters, false):
		return noSuccessor(fmt.Errorf("without this node, %w", errNoQuorum))
	}
	return nil
}

// checkCandidate returns the reason why a primary must not count on a replica's election.
func checkCandidate(a storageAnswer) error {
	m := policy.Member{ID: string(a.from), Unwilling: !a.Electable, Lagging: !a.Current}
	a.update(&m)
	switch _, refusals := policy.Successor([]policy.Member{m}, policy.HungDisk); {
	case len(refusals) == 0:
		return nil
	case a.err != nil:
		return fmt.Errorf("%w: %w", refusals[0].Reason, a.err)
	default:
		return refusals[0].Reason
	}
}

// hasQuorum reports whether a quorum of voters can append to their Raft logs. This node counts only
// if withSelf is set.
func (f *failover) hasQuorum(ctx context.Context, call callFunc, voters []slotmap.NodeID, withSelf bool) bool {
	self := f.table.View().Self().ID
	others := slices.DeleteFunc(slices.Clone(voters), func(id slotmap.NodeID) bool { return id == self })
	missing := len(voters)/2 + 1
	if withSelf && len(others) < len(voters) {
		missing--
	}
	return missing == 0 || f.storage.askUntil(ctx, call, others, storageQuery{}, func(a storageAnswer) bool {
		if a.CanVote {
			missing--
		}
		return missing == 0
	})
}
