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
	r.noteForced()
	seed := pick(r.rng, r.running(r.inUse))
	for _, limit := range []time.Duration{r.delay(), 4 * CommandWait} {
		limited, cancel := context.WithTimeout(ctx, limit)
		// The command fails if a quorum is left.
		r.Logf("cluster recover ended: %v", r.operate(limited, seed, Command{Name: "recover"}))
		cancel()
	}
}

func (r *round) forgetMember(ctx context.Context) error {
	if r.spares(1) == nil {
		return errSkipped
	}
	r.halt(pick(r.rng, r.focus))
	return r.replaceAndRevive(ctx)
}

func (r *round) forgetQuorum(ctx context.Context) error {
	if r.spares(len(r.shards)) == nil {
		return errSkipped
	}
	r.loseQuorum(ctx)
	return r.replaceAndRevive(ctx)
}

// replaceAndRevive replaces the stopped nodes with spares, and then starts them again. Although the
// cluster has forgotten them, they must not accept writes.
func (r *round) replaceAndRevive(ctx context.Context) (err error) {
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
	if err := r.start(lost...); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < 3*failoverTime && wake.Sleep(ctx, repairInterval) == nil; {
		for _, m := range lost {
			if r.probe(m) == nil {
				return fmt.Errorf("split brain: node%d has been replaced, but acknowledges writes", m)
			}
		}
	}
	for _, m := range lost {
		err = errors.Join(err, r.erase(m))
	}
	r.inUse = without(r.inUse, lost...)
	return err
}

// restoreSnapshot rolls a node's disk back by a few seconds, alone or while the whole cluster
// restarts. The node starts last, because only its peers know of the later writes.
func (r *round) restoreSnapshot(ctx context.Context) error {
	m := r.focus.primary()
	if !r.scripted && r.rng.IntN(3) == 0 {
		m = pick(r.rng, r.focus.replicas())
	}
	r.halt(m)
	snapshot, taken := vfs.NewMem(), time.Now()
	fs, dir := r.Testbed.DataDir(m)
	_, err := vfs.Clone(fs, snapshot, dir, "data")
	if err = errors.Join(err, r.recuperate(ctx), wake.Sleep(ctx, 2*failoverTime)); err != nil {
		return err
	}
	if r.scripted || r.rng.IntN(2) == 0 {
		err = r.killAll(ctx)
	}
	err = errors.Join(err, r.eraseSince(taken, m))
	r.Logf("restoring the snapshot of node%d", m)
	fs, dir = r.Testbed.DataDir(m)
	_, cloneErr := vfs.Clone(snapshot, fs, "data", dir, vfs.CloneSync)
	return errors.Join(err, cloneErr, r.start(append(r.shuffled(without(r.inUse, m)), m)...))
}
