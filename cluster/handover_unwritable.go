package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// An ordinary handover waits for all running writes, flushes the log and freezes the store, which
// only a new log term undoes. A store that cannot write may be unable to do any of that. Its node
// fences replies instead, as an expired lease does:
//
//   - A write is acknowledged only after its record is written, and only while the node is serving.
//   - The node stops serving, and then waits until the replica has all written records.
//
// Later records were never acknowledged, and are discarded when the node rejoins as a replica. The
// store is not changed, so a failed attempt is undone in memory.

// replyGrace is the time that running commands get to reply. Slower ones lose their connections.
const replyGrace = 20 * time.Millisecond

// diskReplicator is a Replicator whose disk can fail.
type diskReplicator interface {
	Replicator
	// Written returns the end of the part of the log that can be acknowledged and replicated. It
	// takes no lock.
	Written() uint64
	// RejectsWrites reports whether a full or failing disk makes this primary reject writes.
	RejectsWrites() bool
	// CanReplicate reports whether this primary could apply another node's log. A replica may use a
	// part of the free-space reserve.
	CanReplicate() bool
	// ApplyBlocked reports whether this replica delays the records that it receives.
	ApplyBlocked() bool
	// PauseClients pauses all commands until resume is called or the deadline passes. Unlike
	// Quiesce, it does not wait for those that are running.
	PauseClients(until time.Time) (resume func())
}

// handOverUnwritable is the rest of handOver for a store that rejects writes.
func (f *failover) handOverUnwritable(ctx context.Context, rep diskReplicator, g *epoch.Group, s *epoch.Shard, to slotmap.NodeID) (paused bool, _ error) {
	if err := f.awaitCommit(ctx, g); err != nil {
		return false, err
	}
	if err := f.prepare(ctx, rep, g, s.ID, to, rep.Written); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(f.tasks.Context(), handOverTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	began := time.Now()
	defer rep.PauseClients(deadline)()
	wake.Sleep(ctx, replyGrace)
	defer f.role.Suspend()()
	if err := f.awaitOffset(ctx, rep, to, rep.Written()); err != nil {
		return true, err
	}
	if err := f.grant(ctx, g, s, to, false); err != nil {
		return true, err
	}
	// Writes without keys are not redirected, so the pause lasts until the store rejects them.
	for rep.Status().Primary && ctx.Err() == nil {
		wake.Sleep(ctx, handOverPoll)
	}
	f.logHandOver(to, began)
	return true, nil
}

// awaitCommit commits a no-op before clients are paused. Leases need no disk, so they do not show
// that the Raft group can commit. If this node is the leader and its Raft log fails, the no-op also
// makes it step down.
func (f *failover) awaitCommit(ctx context.Context, g *epoch.Group) error {
	ctx, cancel := context.WithTimeout(ctx, 2*proposeTimeout)
	defer cancel()
	// An entry that only a minority can store would void those voters' lease promises.
	if voters := g.Table().Voters; len(voters) > 1 && !f.hasQuorum(ctx, f.storage.calls.Call, voters, g.CanVote(ctx, true)) {
		return errNoQuorum
	}
	if _, err := f.group.Propose(ctx, noOp()); err != nil {
		return fmt.Errorf("the Raft group cannot commit a failover: %w", err)
	}
	return nil
}

// repeatGrant proposes a grant whose outcome is unknown until it is decided. A node that cannot
// write cannot start a new term either, so its shard has no primary until then.
func (f *failover) repeatGrant(r epoch.Request) {
	for {
		ctx, cancel := context.WithTimeout(f.tasks.Context(), proposeTimeout)
		_, err := f.group.Propose(ctx, r)
		timedOut := err != nil && ctx.Err() != nil
		cancel()
		if !timedOut || f.tasks.Context().Err() != nil {
			return
		}
	}
}
