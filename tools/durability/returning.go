package durability

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/poll"
)

// This file has the faults after which nodes return with an outdated state.

// recoverQuorum rebuilds the Raft group without some voters. The manual forbids a recovery while
// the missing voters run out of reach, so the other faults end first, and the voters return before
// the next fault.
func (r *round) recoverQuorum(ctx context.Context) error {
	if r.destroyed != none || len(r.flips) > 0 || r.command != nil || len(r.focus) < 2 {
		return errSkipped
	}
	if err := r.endFaults(); err != nil {
		return err
	}
	r.loseQuorum(ctx)
	if err := r.endFaults(); err != nil {
		return err
	}
	return wake.Sleep(ctx, failoverTime)
}

// loseQuorum cuts the power of one voter per shard, and runs "cairn cluster recover".
func (r *round) loseQuorum(ctx context.Context) {
	for _, s := range r.shards {
		voters, _ := r.voters(s)
		_ = r.onOneOf(voters, (*round).powerOff) // a shard may have no voter
	}
	r.recovered = true
	r.acceptLoss(r.inUse)
	seed := pick(r.rng, r.running(r.inUse))
	for _, limit := range []time.Duration{r.delay(), 4 * CommandWait} {
		limited, cancel := context.WithTimeout(ctx, limit)
		// The command fails if a quorum is left.
		r.Logf("cluster recover ended: %v", r.operate(limited, seed, Command{Name: "recover"}))
		cancel()
	}
}

// forgetMember replaces a node while it is down, and then starts it again. If the other faults keep
// the command from succeeding, the operator completes it later.
func (r *round) forgetMember(ctx context.Context) error {
	seed, err := r.prepareCommand((*round).replace)
	if err != nil {
		return err
	}
	lost := r.reserved[0]
	r.halt(lost)
	for range 2 {
		_ = wake.Sleep(ctx, failoverTime)
		limited, cancel := context.WithTimeout(ctx, 3*CommandWait)
		err := r.operate(limited, seed, *r.command)
		cancel()
		if r.Logf("cluster replace ended: %v", err); err == nil {
			return r.revive(ctx, lost)
		}
	}
	return nil
}

// forgetQuorum replaces the voters that a recovery has left out, and then starts them again. The
// manual forbids both steps during a partition, so the other faults end first.
func (r *round) forgetQuorum(ctx context.Context) error {
	if r.destroyed != none || len(r.flips) > 0 || r.command != nil || r.resharding || len(r.focus) < 2 || r.spares(len(r.shards)) == nil {
		return errSkipped
	}
	if err := r.recuperate(ctx); err != nil {
		return err
	}
	r.loseQuorum(ctx)
	seed := r.running(r.inUse)[0]
	lost := without(r.inUse, r.running(r.inUse)...)
	r.reserved = lost
	for _, m := range lost {
		spare := r.spares(1)[0]
		if err := r.startSpare(spare); err != nil {
			return err
		}
		if err := poll.Retry(ctx, repairTimeout, func() error {
			_ = wake.Sleep(ctx, failoverTime)
			return r.operate(ctx, seed, Command{Name: "replace", Nodes: r.addrs(m, spare)})
		}); err != nil {
			return err
		}
	}
	if err := r.revive(ctx, lost...); err != nil {
		return err
	}
	for _, m := range lost {
		if err := r.erase(m); err != nil {
			return err
		}
	}
	r.inUse, r.forgotten = without(r.inUse, lost...), nil
	return r.recuperate(ctx)
}

// revive starts nodes that the cluster has forgotten.
func (r *round) revive(ctx context.Context, lost ...int) error {
	r.forgotten = lost
	err := r.start(lost...)
	for began := time.Now(); err == nil && time.Since(began) < 3*failoverTime; {
		err = errors.Join(r.checkForgotten(), wake.Sleep(ctx, repairInterval))
	}
	return err
}

func (r *round) checkForgotten() error {
	for _, m := range r.forgotten {
		if r.probe(m) == nil {
			return fmt.Errorf("split brain: node%d has been replaced, but acknowledges writes", m)
		}
	}
	return nil
}

// restoreSnapshot rolls a node's disk back by a few seconds, alone or while the whole cluster
// restarts. Only its peers know of its later writes and votes, so the node stays down until the
// faults end, unless its shard and a quorum are sound.
func (r *round) restoreSnapshot(ctx context.Context) error {
	m := r.focus.primary()
	if !r.scripted && r.rng.IntN(3) == 0 {
		m = pick(r.rng, r.focus)
	}
	if !r.canSpare(m) {
		return errSkipped
	}
	r.halt(m)
	snapshot, taken := vfs.NewMem(), time.Now()
	fs, dir := r.Testbed.DataDir(m)
	_, err := vfs.Clone(fs, snapshot, dir, "data", vfs.CloneSkip(func(name string) bool { return name == fs.PathJoin(dir, ballast) }))
	if err = errors.Join(err, r.start(m), wake.Sleep(ctx, 3*failoverTime)); err != nil || !r.claimDisk(m, restored) {
		return err
	}
	others := r.running(without(r.inUse, m))
	witnessed := len(r.sound(r.shardOf(m))) == len(r.shardOf(m))-1 && !r.hindered[m] && !r.full[m] && r.hasQuorum()
	onlyCopy := !witnessed && !r.hasOtherCopy(m)
	if r.scripted || r.rng.IntN(2) == 0 {
		err = r.killAll(ctx)
	}
	err = errors.Join(err, r.eraseSince(taken, m), r.Testbed.GrowDisk(m))
	if onlyCopy {
		r.noteDestroyed()
	}
	r.Logf("restoring the snapshot of node%d", m)
	fs, dir = r.Testbed.DataDir(m)
	_, cloneErr := vfs.Clone(snapshot, fs, "data", dir, vfs.CloneSync)
	if err = errors.Join(err, cloneErr, r.start(r.shuffled(others)...)); err != nil || !witnessed {
		return err
	}
	return r.startRestored(ctx, true)
}

// startRestored starts the restored node. Unless mustRejoin is set, its shard may wait for the
// operator, because no member has the writes that the snapshot lacks.
func (r *round) startRestored(ctx context.Context, mustRejoin bool) error {
	r.damage = resolved
	if err := r.start(r.destroyed); err != nil || !mustRejoin {
		return err
	}
	return r.awaitSync(ctx, r.destroyed)
}
