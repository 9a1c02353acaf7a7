package durability

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// slotsPerMove is the number of slots in one CLUSTER MIGRATESLOTS.
const slotsPerMove = 3

// KeyByKey returns the number of key-by-key migrations so far, and whether one may be incomplete.
// It is safe for concurrent use.
func (r *Run) KeyByKey() (started int64, open bool) { return r.reshards.Load(), r.slotsOpen.Load() }

// busySlots returns the sorted slots that the workloads use.
func (r *Run) busySlots() (slots []uint16) {
	keys := ledgerTags()
	if r.Keys != nil {
		keys = append(keys, r.Keys()...)
	}
	for _, key := range keys {
		slots = append(slots, slotOf(key))
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// migration is a plan to move slots with keys from a machine to the node with an ID.
type migration struct {
	source int
	target string
	slots  []uint16
}

// planMigration chooses busy slots to move to the round's shard or, less often, away from it.
func (r *round) planMigration() (mig migration, err error) {
	from, to := without(members(r.shards), r.focus...), []int(r.focus)
	if !r.scripted && r.rng.IntN(3) == 0 {
		from, to = to, from
	}
	for _, m := range to {
		if self := r.self(m); len(self.Slots) > 0 {
			mig.target = self.ID
		}
	}
	for _, mig.source = range r.shuffled(from) {
		self := r.self(mig.source)
		owned := slices.DeleteFunc(r.busySlots(), func(slot uint16) bool { return !self.Owns(slot) })
		if len(owned) > 0 && mig.target != "" {
			for _, i := range r.rng.Perm(len(owned))[:min(len(owned)/3+1, 10*slotsPerMove)] {
				mig.slots = append(mig.slots, owned[i])
			}
			r.moved = append(r.moved, mig.slots...)
			r.Logf("moving slots %v from node%d to %s", mig.slots, mig.source, mig.target)
			return mig, nil
		}
	}
	return mig, errSkipped
}

// move requests a series of atomic slot migrations, which may fail.
func (r *round) move(ctx context.Context) error {
	mig, err := r.planMigration()
	if err != nil {
		return err
	}
	r.background.Go(func() {
		for slots := range slices.Chunk(mig.slots, slotsPerMove) {
			command := []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}
			for _, slot := range slots {
				command = append(command, strconv.Itoa(int(slot)), strconv.Itoa(int(slot)))
			}
			if !r.request(mig.source, append(command, "NODE", mig.target)...) ||
				poll.Retry(ctx, failoverTime, func() error { return r.checkNoMigration(mig.source) }) != nil {
				return
			}
		}
	})
	return nil
}

func (r *round) checkNoMigration(m int) error {
	v, err := r.Cluster.Query(r.addr(m), "CLUSTER", "GETSLOTMIGRATIONS")
	for _, job := range v.Elems {
		fields := job.Strings()
		if state := fields[slices.Index(fields, "state")+1]; !slices.Contains([]string{"success", "failed", "cancelled"}, state) {
			return fmt.Errorf("node%d has a slot migration in the state %s", m, state)
		}
	}
	return err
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
	r.slotsOpen.Store(true)
	r.reshards.Add(1)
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
