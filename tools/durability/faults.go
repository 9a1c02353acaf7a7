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

// fault is a kind of fault or operation. weight is its relative frequency in random rounds.
type fault struct {
	name   string
	weight int
	inject func(*round, context.Context) error
}

// errSkipped reports that the earlier faults of the round rule a fault out.
var errSkipped = errors.New("not possible in this state")

var faults = []fault{
	{"stop-replica", 3, onReplica((*round).stop)},
	{"lag-replica", 2, onReplica((*round).lag)},
	{"outrun-replica", 3, (*round).outrunReplica},
	{"swap", 3, (*round).swap},
	{"stop", 1, onMember((*round).stop)},
	{"kill", 1, onMember((*round).kill)},
	{"power", 2, onMember((*round).powerOff)},
	{"isolate", 2, onMember((*round).isolate)},
	{"zone", 1, onMember((*round).loseZone)},
	{"start", 2, (*round).startOne},
	{"full-disk", 2, onMember((*round).fillDisk)},
	{"flip", 3, onMember((*round).flip)},
	{"flip-all", 2, (*round).flipAll},
	{"break-repair", 3, (*round).breakRepair},
	{"wipe", 1, onMember((*round).wipe)},
	{"wipe-data", 1, onMember((*round).wipeData)},
	{"move", 4, (*round).move},
	{"reshard", 3, (*round).reshard},
	{"add-replica", 1, operation((*round).addReplica)},
	{"add-shard", 1, operation((*round).addShard)},
	{"remove", 2, operation((*round).remove)},
	{"replace", 1, operation((*round).replace)},
	{"failover", 1, operation((*round).failover)},
	{"rebalance", 1, operation((*round).rebalance)},
	{"recover", 1, (*round).loseQuorum},
}

// FaultNames returns the names of all faults.
func FaultNames() (names []string) {
	for _, f := range faults {
		names = append(names, f.name)
	}
	return names
}

func faultsNamed(names []string) (named []fault, err error) {
	for _, name := range names {
		i := slices.Index(FaultNames(), name)
		if i < 0 {
			return nil, fmt.Errorf("unknown fault %q; the faults are %s", name, strings.Join(FaultNames(), ","))
		}
		named = append(named, faults[i])
	}
	return named, nil
}

// anyShard returns a shard with the roles that it had at the start of the round.
func (r *round) anyShard() shard {
	if r.scripted || r.rng.IntN(4) > 0 {
		return r.focus
	}
	return pick(r.rng, r.shards)
}

func (r *round) running(machines []int) []int {
	return slices.DeleteFunc(slices.Clone(machines), func(m int) bool { return !r.Testbed.Running(m) })
}

// onMember applies a fault to a running node. In a scripted round, that is the primary.
func onMember(inject func(*round, int) error) func(*round, context.Context) error {
	return func(r *round, _ context.Context) error {
		if r.scripted {
			return r.onOneOf(r.focus[:1], inject)
		}
		joining := without(r.inUse, members(r.shards)...)
		return r.onOneOf(append(joining, r.anyShard()...), inject)
	}
}

// onReplica applies a fault to a running replica.
func onReplica(inject func(*round, int) error) func(*round, context.Context) error {
	return func(r *round, _ context.Context) error { return r.onOneOf(r.anyShard().replicas(), inject) }
}

func (r *round) onOneOf(machines []int, inject func(*round, int) error) error {
	if machines = r.running(machines); len(machines) == 0 {
		return errSkipped
	}
	return inject(r, pick(r.rng, machines))
}

// diskIsFaulty reports whether a node has a reason to fail.
func (r *round) diskIsFaulty(m int) bool { return r.full[m] || r.isCorrupt(m) }

func (r *round) isCorrupt(m int) bool { return r.corrupt && m == r.destroyed || len(r.flips[m]) > 0 }

func (r *round) stop(m int) error {
	r.stopped[m] = true
	if err := r.Testbed.Stop(m); err != nil && !r.diskIsFaulty(m) {
		return fmt.Errorf("stopping node%d: %w", m, err)
	}
	return nil
}

func (r *round) kill(m int) error {
	r.halt(m)
	return nil
}

func (r *round) halt(m int) {
	r.stopped[m] = true
	r.Testbed.Kill(m)
}

func (r *round) powerOff(m int) error {
	r.stopped[m] = true
	r.Testbed.PowerOff(m)
	return nil
}

func (r *round) loseZone(of int) (err error) {
	for _, m := range r.running(r.inUse) {
		if Zone(m) == Zone(of) {
			err = errors.Join(err, r.powerOff(m))
		}
	}
	return err
}

func (r *round) lag(m int) error {
	return r.Testbed.Lag(m, time.Duration(50+r.rng.IntN(400))*time.Millisecond)
}

func (r *round) isolate(m int) error { return r.Testbed.Isolate(m) }

func (r *round) fillDisk(m int) error {
	err := r.Testbed.FillDisk(m)
	r.full[m] = err == nil
	return err
}

// start starts those of the machines that were stopped on purpose.
func (r *round) start(machines ...int) error {
	for _, m := range machines {
		if !r.stopped[m] {
			continue
		}
		switch err := r.Testbed.Start(m); {
		case err == nil:
			delete(r.stopped, m)
			r.restarted = append(r.restarted, m)
		case r.diskIsFaulty(m):
			r.Logf("node%d failed to start on its faulty disk: %v", m, err)
		default:
			return fmt.Errorf("starting node%d: %w", m, err)
		}
	}
	return nil
}

func (r *round) startOne(context.Context) error {
	down := without(r.inUse, r.running(r.inUse)...)
	if len(down) == 0 {
		return errSkipped
	}
	return r.start(pick(r.rng, down))
}

// swap kills a primary and starts its stopped replicas, so that a stale replica may be promoted.
func (r *round) swap(ctx context.Context) error {
	s := r.anyShard()
	if err := r.onOneOf(s[:1], (*round).kill); err != nil {
		return err
	}
	return errors.Join(r.start(s.replicas()...), wake.Sleep(ctx, failoverTime/2))
}

// outrunReplica stops a replica, and writes more log than its primary retains, so that the replica
// needs a full sync. The primary restarts, which ends its hold on the log for that replica.
func (r *round) outrunReplica(context.Context) error {
	const writes, size = 10, 256 << 10
	s := r.anyShard()
	_, tags := r.ownedTags(s.primary())
	if len(tags) == 0 {
		return errSkipped
	}
	r.halt(pick(r.rng, s.replicas()))
	key := tags[0] + "filler"
	commands := slices.Repeat([][]string{{"SET", key, strings.Repeat("x", size)}}, writes)
	for _, command := range append(commands, []string{"DEL", key}) {
		if _, err := r.Cluster.Query(r.addr(s.primary()), command...); err != nil {
			r.Logf("%s on node%d: %v", command[0], s.primary(), err)
			return nil
		}
	}
	r.halt(s.primary())
	if err := r.start(s.primary()); err != nil {
		return err
	}
	r.flush(s.primary())
	return nil
}

// ownedTags returns a node's own line of CLUSTER NODES, and the ledger's tags in its slots. Both
// are empty if the node does not respond.
func (r *round) ownedTags(m int) (self lincheck.NodeInfo, tags []string) {
	table, _ := r.Cluster.Table(r.addr(m))
	self = lincheck.Myself(table)
	return self, slices.DeleteFunc(slices.Clone(r.ledger.Tags()), func(tag string) bool { return !self.Owns(slotOf(tag)) })
}

// migration is a plan to move slots with keys from a machine to the node with an ID.
type migration struct {
	source int
	target string
	slots  []uint16
}

// planMigration chooses a few slots to move to the round's shard or, less often, away from it.
func (r *round) planMigration() (mig migration, err error) {
	from, to := without(members(r.shards), r.focus...), []int(r.focus)
	if !r.scripted && r.rng.IntN(3) == 0 {
		from, to = to, from
	}
	for _, m := range to {
		if self, _ := r.ownedTags(m); len(self.Slots) > 0 {
			mig.target = self.ID
		}
	}
	for _, i := range r.rng.Perm(len(from)) {
		if _, tags := r.ownedTags(from[i]); len(tags) > 0 && mig.target != "" {
			mig.source = from[i]
			for _, j := range r.rng.Perm(len(tags))[:min(3, len(tags))] {
				mig.slots = append(mig.slots, slotOf(tags[j]))
			}
			r.Logf("moving slots %v from node%d to %s", mig.slots, mig.source, mig.target)
			return mig, nil
		}
	}
	return mig, errSkipped
}

// move requests an atomic slot migration, which may fail.
func (r *round) move(context.Context) error {
	mig, err := r.planMigration()
	if err != nil {
		return err
	}
	command := []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}
	for _, slot := range mig.slots {
		command = append(command, strconv.Itoa(int(slot)), strconv.Itoa(int(slot)))
	}
	if _, err := r.Cluster.Query(r.addr(mig.source), append(command, "NODE", mig.target)...); err != nil {
		r.Logf("CLUSTER MIGRATESLOTS: %v", err)
	}
	return nil
}

// reshard migrates slots key by key, until it is interrupted or a command fails.
func (r *round) reshard(ctx context.Context) error {
	if r.resharding { // redis-cli does not start while a slot is open
		return errSkipped
	}
	mig, err := r.planMigration()
	if err != nil {
		return err
	}
	r.resharding = true
	mover := &lincheck.Mover{Cluster: r.subset(r.running(members(r.shards)))}
	r.interruptible(ctx, "reshard", func(ctx context.Context) error {
		for _, slot := range mig.slots {
			if err := mover.Reshard(ctx, slot, mig.target, false); err != nil {
				return fmt.Errorf("slot %d: %w", slot, err)
			}
		}
		return nil
	})
	return nil
}

// interruptible runs an operation in the background, and interrupts half of them at a random time.
func (r *round) interruptible(ctx context.Context, name string, run func(context.Context) error) {
	limit := repairTimeout
	if r.rng.IntN(2) == 0 {
		limit = r.delay()
	}
	r.background.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		r.Logf("%s ended: %v", name, run(ctx))
	})
}

// endFaults heals the network and the disks, and starts the stopped nodes in random order.
func (r *round) endFaults() error {
	for _, m := range without(r.inUse, r.running(r.inUse)...) {
		if !r.stopped[m] && !r.isCorrupt(m) {
			return fmt.Errorf("node%d exited unexpectedly", m)
		}
	}
	if err := errors.Join(r.Testbed.Heal(), r.undoFlips()); err != nil {
		return err
	}
	clear(r.full)
	r.rng.Shuffle(len(r.inUse), func(i, j int) { r.inUse[i], r.inUse[j] = r.inUse[j], r.inUse[i] })
	defer r.limitSyncs(r.throttled, "0")
	return r.start(r.inUse...)
}
