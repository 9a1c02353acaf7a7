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
// docs/guides/recovery.md. Its steps depend on each other in ways that vary with the faults, so it
// repeats them until all succeed.
func (r *round) repair(ctx context.Context) error {
	if r.corrupt {
		if err := r.awaitSelfRepair(ctx); err != nil {
			return err
		}
	}
	seed := without(without(members(r.shards), r.reserved...), r.destroyed)[0]
	limited, cancel := context.WithTimeout(ctx, repairTimeout+commandTimeout)
	defer cancel()
	for began, last := time.Now(), ""; ; {
		pending := r.command
		err := errors.Join(r.replaceDestroyed(limited, seed, time.Since(began) > forceAfter), r.tidySlots(limited, seed), r.resume(limited, seed))
		if r.command != pending {
			began = time.Now()
		}
		if time.Since(began) > forceAfter && r.lostQuorum(err) {
			r.recovered = true
			r.acceptLoss(false)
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

// awaitSelfRepair waits until the corrupt node has repaired itself. The operator steps in only if
// the node cannot start, or reports that it needs one.
func (r *round) awaitSelfRepair(ctx context.Context) error {
	m := r.destroyed
	if !r.Testbed.Running(m) {
		r.halt(m)
		if err := r.start(m); err != nil {
			return err
		}
	}
	if r.stopped[m] {
		r.outcomes["cannot start"]++
		return errors.Join(wake.Sleep(ctx, failoverTime), r.retireCorrupt(ctx))
	}
	switch err := AwaitRepair(ctx, r.Cluster, r.addr(m)); {
	case errors.Is(err, ErrNeedsOperator):
		r.Logf("node%d: %v", m, err)
		r.outcomes["left to the operator"]++
		return r.retireCorrupt(ctx)
	case err != nil:
		return err
	}
	r.outcomes["automatic"]++
	r.corrupt, r.destroyed = false, none
	return nil
}

// retireCorrupt erases the corrupt node, after a planned failover if it is a primary with connected
// replicas.
func (r *round) retireCorrupt(ctx context.Context) error {
	if replicas, err := connectedMembers(senderTo(r.Cluster, r.addr(r.destroyed))); err == nil {
		// If this fails, replaceDestroyed forces a failover.
		r.Logf("the planned failover ended: %v", r.operate(ctx, r.destroyed, Command{Name: "failover", Nodes: replicas[:1]}))
	}
	r.corrupt = false
	return r.erase(r.destroyed)
}

func (r *round) logTables() {
	for _, m := range r.inUse {
		v, err := r.Cluster.Query(r.addr(m), "CLUSTER", "NODES")
		r.Logf("CLUSTER NODES on node%d: %v\n%s", m, err, v.Text)
	}
}

// replaceDestroyed replaces the node that has lost its disk with the new node at its address.
func (r *round) replaceDestroyed(ctx context.Context, seed int, force bool) error {
	if r.destroyed == none {
		return nil
	}
	addr := r.addr(r.destroyed)
	table, err := r.Cluster.Table(r.addr(seed))
	if err != nil {
		return err
	}
	for _, n := range table {
		if n.ID != r.destroyedID || len(n.Slots) == 0 {
			continue
		}
		if r.servesAgain(n) {
			break
		}
		if replicas := replicasOf(table, n.ID); force && len(replicas) > 0 && !r.mustFailOver() {
			err = r.promote(ctx, seed, replicas)
		}
		return errors.Join(fmt.Errorf("node%d has lost its data, but is still a primary", r.destroyed), err)
	}
	if err := r.start(r.destroyed); err != nil {
		return err
	}
	if err := r.operate(ctx, seed, Command{Name: "replace", Nodes: []string{addr, addr}}); err != nil {
		return err
	}
	r.destroyed = none
	return nil
}

// mustFailOver reports whether the destroyed node's shard must recover without the operator.
func (r *round) mustFailOver() bool {
	return slices.ContainsFunc(r.shards, func(s shard) bool { return slices.Contains(s, r.destroyed) && r.hasCurrentCopy(s) })
}

// promote forces a failover to one of a destroyed primary's replicas. It resorts to a takeover if
// replication-acks or a key-by-key migration has excluded all of them from promotion.
func (r *round) promote(ctx context.Context, seed int, replicas []string) error {
	r.acceptLoss(false)
	for _, i := range r.rng.Perm(len(replicas)) {
		err := r.operate(ctx, seed, Command{Name: "failover", Nodes: replicas[i : i+1], Flag: "--force"})
		if err == nil || !r.resharding && r.acks == 0 || !strings.Contains(err.Error(), "may be missing acknowledged writes") {
			return err
		}
	}
	r.acceptLoss(true)
	return r.operate(ctx, seed, Command{Name: "failover", Nodes: replicas[:1], Flag: "--takeover"})
}

// servesAgain reports whether a primary that has lost its data but not its ID has replicas again.
// It may have synced and been promoted since.
func (r *round) servesAgain(n lincheck.NodeInfo) bool {
	_, err := connectedMembers(senderTo(r.Cluster, n.Address))
	return err == nil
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
		return errors.Join(err, r.eraseFormerPrimary(err))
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
