package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/timespec"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/slotshare"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// wantedSlots returns the slots selected by --node or --slots, or nil for all.
func (j *Job) wantedSlots(want repo.Target) (*slotmap.Set, error) {
	if j.req.Slots != "" {
		set, err := repo.ParseSlots(j.req.Slots)
		if err != nil {
			return nil, RequestError{err}
		}
		return set, nil
	}
	if j.req.Node == "" {
		return nil, nil
	}
	share, err := slotshare.Parse(j.req.Node)
	if err != nil {
		return nil, RequestError{err}
	}
	plan, err := repo.Plan(j.listing, want)
	if err != nil {
		return nil, err
	}
	if want.Cut == "" && timespec.IsRelative(j.req.At) {
		return nil, RequestError{fmt.Errorf("--node needs an absolute time, so that all nodes restore the same state: --at %q", repo.FormatTime(plan.Time))}
	}
	if j.req.At == "" {
		err := fmt.Errorf("--node needs --at, so that all nodes restore the same state; the latest is --at %q", repo.FormatTime(plan.Time))
		return nil, RequestError{errors.Join(err, j.requireNewest(j.listing, want, plan.Time))}
	}
	return slotsOf(plan, share), nil
}

// slotsOf returns the slots of a node. If the number of nodes equals the number of shards in the
// backup, each node gets one shard's slots, so that the shard is restored unchanged. Otherwise the
// slots are divided evenly, as by redis-cli --cluster create.
func slotsOf(plan *repo.Restore, share slotshare.Share) *slotmap.Set {
	var shards []*slotmap.Set
	for i := range plan.Lines {
		if set := plan.Lines[i].Slots; set.Len() > 0 {
			shards = append(shards, set)
		}
	}
	if len(shards) == share.Nodes {
		slices.SortFunc(shards, func(a, b *slotmap.Set) int { return cmp.Compare(a.Ranges()[0].First, b.Ranges()[0].First) })
		if share.Index == 0 { // the first node also takes the unassigned slots
			all := *shards[0]
			for i := range all {
				all[i] |= plan.Unowned[i]
			}
			return &all
		}
		return shards[share.Index]
	}
	return share.Slots()
}
