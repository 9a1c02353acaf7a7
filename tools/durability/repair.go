package durability

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/lincheck"
)

const (
	// repairTimeout is the time within which the operator must get a healthy cluster back.
	repairTimeout = time.Minute
	// commandTimeout leaves time to move all slots. A command that succeeds restarts repairTimeout.
	commandTimeout = 5 * time.Minute
	repairInterval = 250 * time.Millisecond
	// forceAfter is how long the operator waits for the automatic failover of a destroyed primary.
	forceAfter = 2 * failoverTime
)

// repair acts as the operator once the faults have ended, following docs/guides/corruption.md and
// docs/guides/recovery.md. It first checks that the shards serve without its help. Its steps depend
// on each other in ways that vary with the faults, so it repeats them until all succeed.
func (r *round) repair(ctx context.Context) error {
	seed := without(without(members(r.shards), r.reserved...), r.destroyed)[0]
	if r.mustServe() {
		if err := r.checkAvailable(ctx); err != nil {
			return err
		}
	}
	if err := errors.Join(r.checkForgotten(), r.awaitRecovery(ctx, seed)); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, repairTimeout+commandTimeout)
	defer cancel()
	for began, last := time.Now(), ""; ; {
		pending := r.command
		var err error
		if time.Since(began) > forceAfter {
			err = r.endWait(limited, seed)
		}
		err = errors.Join(err, r.replaceDestroyed(limited, seed), r.tidySlots(limited, seed), r.resume(limited, seed))
		if r.command != pending {
			began = time.Now()
		}
		if time.Since(began) > forceAfter && r.lostQuorum(err) {
			r.recovered = true
			r.acceptLoss(r.shardOf(r.destroyed))
			err = errors.Join(err, r.operate(limited, seed, Command{Name: "recover"}))
		}
		if err == nil {
			err = r.settle(limited, seed)
		}
		if err == nil {
			return nil
		}
		if err.Error() != last {
			last = err.Error()
			r.Logf("repairing: %v", err)
		}
		if time.Since(began) > repairTimeout || wake.Sleep(ctx, repairInterval) != nil {
			return fmt.Errorf("%w: the cluster is not repaired %v after the faults ended: %w", ErrOutage, repairTimeout, err)
		}
	}
}

// lostQuorum reports whether err shows that a voter's disk was destroyed just after a command had
// removed another of three voters, and before the Raft group had replaced that one.
func (r *round) lostQuorum(err error) bool {
	removes := r.command != nil && (r.command.Name == "remove" || r.command.Name == "replace")
	return removes && r.destroyed != none && err != nil && strings.Contains(err.Error(), "only 1 of 2 voters")
}

func (r *round) logTables() {
	for _, m := range r.inUse {
		v, err := r.Cluster.Query(r.addr(m), "CLUSTER", "NODES")
		r.Logf("CLUSTER NODES on node%d: %v\n%s", m, err, v.Text)
	}
}

// tidySlots closes the open slots. After a recovery, it also deletes the data that a source shard
// has kept of migrated slots. Verification fails if that was the only copy.
func (r *round) tidySlots(ctx context.Context, seed int) (err error) {
	if err := r.closeSlots(ctx, seed); err != nil || !r.recovered {
		return err
	}
	for _, m := range r.running(r.inUse) {
		self := r.self(m)
		for _, busy := range append(r.busySlots(), r.moved...) {
			if self.ID == "" || self.Primary != "" || self.Owns(busy) {
				continue
			}
			slot := strconv.Itoa(int(busy))
			if count, _ := r.Cluster.Query(r.addr(m), "CLUSTER", "COUNTKEYSINSLOT", slot); count.Int() > 0 {
				_, trimErr := r.Cluster.Query(r.addr(m), "CLUSTER", "TRIMSLOTS", slot, slot)
				r.Logf("trimming slot %s on node%d: %v", slot, m, trimErr)
				err = errors.Join(err, trimErr)
			}
		}
	}
	return err
}

// closeSlots completes interrupted key-by-key migrations. Like "redis-cli --cluster fix", it knows
// only the slot states that the primaries report.
func (r *round) closeSlots(ctx context.Context, seed int) error {
	if !r.resharding {
		return nil
	}
	table, err := r.Cluster.Table(r.addr(seed))
	if err != nil {
		return err
	}
	var primaries []int
	targets := make(map[uint16]string)
	for _, m := range r.running(r.inUse) {
		own, err := r.Cluster.Table(r.addr(m))
		if err != nil {
			return err
		}
		self := lincheck.Myself(own)
		if self.Primary != "" || !slices.ContainsFunc(table, func(n lincheck.NodeInfo) bool { return n.ID == self.ID }) {
			continue
		}
		primaries = append(primaries, m)
		for slot, target := range self.Open {
			if targets[slot] == "" || target == self.ID {
				targets[slot] = target
			}
		}
	}
	mover := &lincheck.Mover{Cluster: r.subset(primaries)}
	if err := mover.Cluster.Agree(); err != nil {
		return err
	}
	for slot, target := range targets {
		err = errors.Join(err, fmt.Errorf("slot %d was open", slot), mover.Reshard(ctx, slot, target, true))
	}
	return err
}

// resume runs the round's command again until it succeeds. It does so even after a success during
// the faults, because a node that was down may have missed a removal.
func (r *round) resume(ctx context.Context, seed int) error {
	if r.command == nil || r.command.Name == "failover" {
		return nil
	}
	// A failover or a replica migration may have given a new node another role than was requested.
	// A seed that has just restarted reports the same until it learns of a failover.
	hasRole := func(err error) bool { return err != nil && strings.Contains(err.Error(), "is already in the cluster") }
	err := r.operate(ctx, seed, *r.command)
	if hasRole(err) && wake.Sleep(ctx, failoverTime) == nil {
		err = r.operate(ctx, seed, *r.command)
	}
	if err != nil && !hasRole(err) {
		return errors.Join(err, r.eraseFormerPrimary(err), r.deleteRollbacks(err))
	}
	r.command = nil
	return nil
}

// eraseFormerPrimary erases a primary that was removed while it was down and has returned, if a
// command's error leaves that to the operator.
func (r *round) eraseFormerPrimary(advice error) error {
	for _, m := range r.restarted {
		if strings.Contains(advice.Error(), r.addr(m)+" is a former primary") {
			return r.erase(m)
		}
	}
	return nil
}

// deleteRollbacks deletes the rollback files that keep a command from removing a node.
func (r *round) deleteRollbacks(advice error) error {
	for _, m := range r.reserved {
		if strings.Contains(advice.Error(), r.addr(m)+" has rollback files") {
			fs, dir := r.Testbed.DataDir(m)
			r.noteErased(m, time.Time{})
			return fs.RemoveAll(fs.PathJoin(dir, rollbackDir))
		}
	}
	return nil
}

// settle returns nil once the cluster is ready for the next round, and turns the machines that have
// left it into spares.
func (r *round) settle(ctx context.Context, seed int) error {
	shards, err := r.readShards(seed)
	if err != nil {
		return err
	}
	if err := r.subset(members(shards)).Healthy(len(shards), false); err != nil {
		return err
	}
	for _, m := range members(shards) {
		if err := r.checkSettled(m, shards); err != nil {
			return err
		}
	}
	for _, m := range without(r.inUse, members(shards)...) {
		if err := r.erase(m); err != nil {
			return err
		}
	}
	r.inUse = members(shards)
	if r.elastic && slices.ContainsFunc(shards, func(s shard) bool { return len(s) < 2 }) {
		// Without a spare, another shard has a replica that migrates automatically.
		if c, added := r.addReplica(); c != nil {
			r.command = c
			err = errors.Join(r.startSpare(added[0]), r.resume(ctx, seed))
		}
		return errors.Join(fmt.Errorf("one of the shards %v has no replica", shards), err)
	}
	r.shards = shards
	return r.tidySlots(ctx, seed) // a node may have been promoted since the last call
}

// checkSettled returns an error unless a node agrees on the shards, migrates no slots, and has a
// Raft group that survives the loss of a disk.
func (r *round) checkSettled(m int, want []shard) error {
	if got, err := r.readShards(m); err != nil || !slices.EqualFunc(got, want, slices.Equal) {
		return errors.Join(fmt.Errorf("node%d lists the shards %v instead of %v", m, got, want), err)
	}
	if _, voters := r.voters([]int{m}); voters < 3 && len(members(want)) >= 3 {
		return fmt.Errorf("node%d counts %d voters", m, voters)
	}
	return r.checkNoMigration(m)
}
