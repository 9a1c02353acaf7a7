package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// Writing or deleting a key reads its old record, which fails in a corrupt block. FLUSHALL and
// CLUSTER FLUSHSLOT read nothing, so corrupt keys can be restored only with their entire slots.

// maxClockLead is how far a node's clock may be ahead of this machine's.
const maxClockLead = 5 * time.Second

// shardFlush is the part of a flush that one primary executes.
type shardFlush struct {
	primary string
	slots   *slotmap.Set
	entire  bool // all slots are restored, including any that arrive meanwhile
}

func describeFlush(shards []shardFlush) string {
	var parts []string
	for _, s := range shards {
		parts = append(parts, fmt.Sprintf("slots %s of %s", repo.FormatSlots(s.slots), s.primary))
	}
	return strings.Join(parts, ", ")
}

// planFlush divides the selected slots, where nil selects all, among their primaries.
func (t liveTarget) planFlush(topology wire.Topology, selected *slotmap.Set) (shards []shardFlush, err error) {
	for _, s := range topology.Shards {
		owned := new(slotmap.Set)
		for _, r := range s.Ranges {
			owned.AddRange(slotmap.Range{First: uint16(r[0]), Last: uint16(r[1])})
		}
		slots := slotmap.Intersect(owned, cmp.Or(selected, owned))
		f := shardFlush{primary: s.Primary, slots: slots, entire: selected == nil}
		switch {
		case s.ID == "" && selected != nil: // FLUSHALL also drops its search indexes
			return nil, errors.New("--flush empties a standalone node entirely, so it cannot be limited to slots")
		case s.ID == "":
		case slots.Len() == 0:
			continue
		default:
			if err := t.checkFlush(f); err != nil {
				return nil, err
			}
		}
		shards = append(shards, f)
	}
	return shards, nil
}

// checkFlush fails if a cluster node would reject the flush, or delete keys that are not restored.
func (t liveTarget) checkFlush(f shardFlush) error {
	conn, err := t.Dial(f.primary)
	if err != nil {
		return err
	}
	defer conn.Close()
	nodes, err := conn.Must("CLUSTER", "NODES")
	if err != nil {
		return err
	}
	jobs, err := conn.Do("CLUSTER", "GETSLOTMIGRATIONS") // Redis replies with an error
	if err != nil {
		return err
	}
	running := slices.ContainsFunc(jobs.Elems, func(job wire.Value) bool {
		return !slices.Contains([]string{"success", "failed", "cancelled"}, job.Field("state").Text)
	})
	if running || strings.Contains(nodes.Text, "-<-") || strings.Contains(nodes.Text, "->-") {
		return fmt.Errorf("%s is migrating a slot: finish or cancel the migration first", f.primary)
	}
	if f.entire {
		return nil
	}
	// A node checks the slot number only if it has the command and the user may run it.
	v, err := conn.Do("CLUSTER", "FLUSHSLOT", "-1")
	if err == nil && !strings.Contains(v.Text, "out of range slot") {
		return fmt.Errorf("%s cannot flush single slots: %s", f.primary, v.Text)
	}
	return err
}

func (t liveTarget) flush(ctx context.Context, f shardFlush) error {
	conn, err := t.Dial(f.primary)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer conn.CloseOnDone(ctx)()
	if f.entire {
		_, err = conn.Must("FLUSHALL")
	}
	for slot := 0; slot < slotmap.Slots && err == nil && !f.entire; slot++ {
		if f.slots.Has(uint16(slot)) {
			_, err = conn.Must("CLUSTER", "FLUSHSLOT", strconv.Itoa(slot))
		}
	}
	if err != nil {
		return err
	}
	return remote.AwaitDurable(conn) // the backup may have no key for this shard
}

// awaitClocks waits until this machine's clock is past the times of all acknowledged writes.
func (t liveTarget) awaitClocks(ctx context.Context) error {
	var lead time.Duration
	err := t.eachPrimary(func(conn *wire.Conn) error {
		v, err := conn.Must("TIME")
		if err != nil || len(v.Elems) != 2 {
			return cmp.Or(err, errors.New("TIME: unexpected reply"))
		}
		ahead := time.Until(time.Unix(v.Elems[0].Int(), v.Elems[1].Int()*1000))
		info, err := conn.Info("backup")
		if err != nil {
			return err
		}
		// The backup dates writes by its storage's clock.
		skew, _ := strconv.Atoi(info["backup_clock_skew_ms"])
		if lead = max(lead, ahead+time.Duration(max(skew, 0))*time.Millisecond); lead > maxClockLead {
			return fmt.Errorf("its clock or its backup storage's is %v ahead of this machine's, so its latest writes would be lost: synchronize the clocks", lead.Round(time.Second))
		}
		return nil
	})
	if err != nil {
		return unchanged(err)
	}
	return wake.Sleep(ctx, lead+time.Millisecond) // times are in whole milliseconds
}

// checkCoverage fails unless the backup has the state of every slot that is flushed.
func (j *intoJob) checkCoverage(shards []shardFlush, selected *slotmap.Set) error {
	want := repo.Target{Branch: j.req.Branch, Slots: selected}
	if err := j.parseAt(&want); err != nil {
		return err
	}
	plan, err := repo.Plan(j.listing, want)
	if err != nil {
		return err
	}
	for _, s := range shards {
		if missing := slotmap.Intersect(s.slots, plan.Unowned); missing.Len() > 0 {
			return fmt.Errorf("the backup does not cover slots %s at that time, so --flush would only delete their keys", repo.FormatSlots(missing))
		}
	}
	return nil
}

// prepareFlush plans and checks the flush for the target's current topology, which it returns.
func (j *intoJob) prepareFlush(p *intoPlan, s *selection, target liveTarget) (topology wire.Topology, err error) {
	if topology, err = target.topology(); err != nil {
		return topology, err
	}
	if p.flushed, err = target.planFlush(topology, s.slots); err != nil {
		return topology, err
	}
	return topology, j.checkCoverage(p.flushed, s.slots)
}

// confirmFlush is like confirm, but does not scan the target, which may be corrupt.
func (j *intoJob) confirmFlush(ctx context.Context, p *intoPlan, s *selection, target liveTarget) error {
	if _, err := j.prepareFlush(p, s, target); err != nil {
		return unchanged(err)
	}
	if p.keys == 0 {
		return unchanged(errors.New("the backup has no keys in these slots at that time, so --flush would only delete: choose an earlier time with --at, or run CLUSTER FLUSHSLOT"))
	}
	if j.to.Confirm == nil {
		fmt.Fprint(j.req.Stderr, j.formatPlan(p, s))
		return nil
	}
	return j.to.Confirm(ctx, j.formatPlan(p, s))
}

// flushAndApply empties the selected slots, and then restores them.
func (j *intoJob) flushAndApply(ctx context.Context, plan *intoPlan, view *backupView) error {
	// The backup records the flush too, so only this time leads back to the keys.
	again := fmt.Sprintf("run it again with --at %q; a later time lacks the flushed keys", repo.FormatTime(j.pointInTime))
	flushed := false
	err := j.withTarget(ctx, func(target liveTarget) error {
		topology, err := j.prepareFlush(plan, view.selection, target) // slots may have moved since the plan
		if err != nil {
			return unchanged(err)
		}
		flushed = true
		fmt.Fprintf(j.req.Stderr, "flushing %s. If the restore does not finish, %s\n", describeFlush(plan.flushed), again)
		for _, shard := range plan.flushed {
			if err := target.flush(ctx, shard); err != nil {
				return fmt.Errorf("%s: %w", shard.primary, err)
			}
		}
		return target.checkOwners(topology) // a slot that has just moved was not flushed
	})
	if err == nil {
		err = j.apply(ctx, plan, view)
	}
	if err != nil && flushed {
		return fmt.Errorf("%w\nto finish the restore, %s", err, again)
	}
	return err
}
