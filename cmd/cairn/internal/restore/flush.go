package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
)

// Writing or deleting a key reads its old record, which fails in a corrupt block. FLUSHALL reads
// nothing, so a corrupt shard can be restored only as a whole.

// flushedPrimaries returns the primaries of the selected slots, where nil selects all. It fails if
// FLUSHALL on them would delete anything that is not restored.
func flushedPrimaries(t wire.Topology, selected *slotmap.Set) (addrs []string, err error) {
	for _, s := range t.Shards {
		owned := new(slotmap.Set)
		for _, r := range s.Ranges {
			owned.AddRange(slotmap.Range{First: uint16(r[0]), Last: uint16(r[1])})
		}
		switch {
		case selected == nil:
		case s.ID == "": // FLUSHALL also drops its search indexes
			return nil, errors.New("--flush empties a standalone node entirely, so it cannot be limited to slots")
		case slotmap.Intersect(owned, selected).Len() == 0:
			continue
		case slotmap.Without(owned, selected).Len() > 0:
			return nil, fmt.Errorf("--flush empties entire shards: select all slots of %s, which are %s", s.Primary, repo.FormatSlots(owned))
		}
		addrs = append(addrs, s.Primary)
	}
	return addrs, nil
}

// flushable returns the primaries that a restore of the selected slots must empty.
func (t liveTarget) flushable(selected *slotmap.Set) ([]string, error) {
	topology, err := t.topology()
	if err != nil {
		return nil, err
	}
	addrs, err := flushedPrimaries(topology, selected)
	if err != nil || len(addrs) == 0 || topology.Shards[0].ID == "" {
		return addrs, err
	}
	for _, addr := range addrs {
		nodes, err := t.call(addr, "CLUSTER", "NODES")
		if err != nil {
			return nil, err
		}
		if strings.Contains(nodes.Text, "-<-") {
			return nil, fmt.Errorf("%s is importing a slot, whose keys --flush would delete: finish the migration first", addr)
		}
	}
	return addrs, nil
}

func (t liveTarget) call(addr string, command ...string) (wire.Value, error) {
	conn, err := t.Dial(addr)
	if err != nil {
		return wire.Value{}, err
	}
	defer conn.Close()
	return conn.Must(command...)
}

// confirmFlush is like confirm, but does not scan the target, which may be corrupt.
func (j *intoJob) confirmFlush(ctx context.Context, p *intoPlan, s *selection, target liveTarget) (err error) {
	if p.flushed, err = target.flushable(s.slots); err != nil {
		return unchanged(err)
	}
	if p.keys == 0 {
		return unchanged(errors.New("the backup has no keys in these slots at that time, so --flush would only delete: choose an earlier time with --at"))
	}
	if j.to.Confirm == nil {
		return nil
	}
	return j.to.Confirm(ctx, j.formatPlan(p, s))
}

// flushAndApply empties the selected shards, and then restores them.
func (j *intoJob) flushAndApply(ctx context.Context, plan *intoPlan, view *backupView) error {
	// The backup records the flush too, so only this time leads back to the keys.
	again := fmt.Sprintf("run it again with --at %q; a later time lacks the flushed keys", repo.FormatTime(j.pointInTime))
	flushed := false
	err := j.withTarget(ctx, func(target liveTarget) error {
		addrs, err := target.flushable(view.selection.slots) // slots may have moved since the plan
		if err != nil {
			return unchanged(err)
		}
		flushed = true
		fmt.Fprintf(j.req.Stderr, "flushing %s. If the restore does not finish, %s\n", strings.Join(addrs, " "), again)
		for _, addr := range addrs {
			if _, err := target.call(addr, "FLUSHALL"); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = j.apply(ctx, plan, view)
	}
	if err != nil && flushed {
		return fmt.Errorf("%w\nto finish the restore, %s", err, again)
	}
	return err
}
