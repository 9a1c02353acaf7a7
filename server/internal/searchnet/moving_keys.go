package searchnet

import (
	"errors"
	"slices"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
)

// While a slot moves key by key, the source answers first, and lists the slot's keys in its
// snapshot. The target answers second, and excludes those keys. A key is copied before it is
// deleted on the source, so it is in one of the two snapshots, and counts once.
//
// Keys move in the other direction only after the target has closed the slot. A target that still
// has such keys does not answer. If it has none, the source is asked again, once.

// maxMovingKeys limits the list of one source.
const maxMovingKeys = 100_000

var (
	errTooManyMoving = errors.New("TRYAGAIN a slot with too many indexed keys is being migrated key by key; " +
		"use CLUSTER MIGRATESLOTS (cairn cluster rebalance) to search during a migration")
	// errKeysReturned means that a request must start again with the source of a migration.
	errKeysReturned = errors.New("the target of a migration has closed the slot")
)

// listMigrating implements search.Query.OnView.
func (j *shardJob) listMigrating(list search.KeyLister) (err error) {
	c := j.claim
	if c.slots == nil {
		return nil
	}
	view := j.s.view()
	if view.PrimaryMayMigrate() {
		return errNotServed
	}
	c.listed = false // the query may be a repetition
	c.noteMigrating(view)
	if c.listed = true; c.migrating == nil {
		return nil
	}
	var moving index.SlotSet
	for _, slots := range c.migrating {
		for _, slot := range slots {
			moving.Add(slot)
		}
	}
	var ok bool
	if c.counted, ok, err = list(&moving, maxMovingKeys); err == nil && !ok {
		return errTooManyMoving
	}
	return err
}

// isReturningKeys reports whether a former target still has keys of any of the closed slots.
func isReturningKeys(store *engine.Store, view *cluster.View, closed *slotmap.Set) bool {
	return slices.ContainsFunc(slotList(closed), func(slot uint16) bool {
		return store.SlotCounts(slot).Keys > 0 && !store.IsImporting(slot) && !view.HasPendingDrop(slot)
	})
}

// excluding returns the query for the target of some slots.
func (r *scatterRun) excluding(slots *slotmap.Set) *search.Request {
	q := *r.request.Search
	for _, name := range r.counted {
		if slots.Has(keys.Slot(name)) {
			q.Exclude = append(q.Exclude, name)
		}
	}
	return &q
}

// checkTarget returns errKeysReturned if a target has not served a slot, unless that was already so
// before the source was asked.
func (r *scatterRun) checkTarget(a *assignment) (err error) {
	if !a.importing || a.res.Served == nil {
		return nil
	}
	for _, slot := range slotList(slotmap.Without(a.slots, a.res.Served.set())) {
		if !r.closed.Has(slot) {
			r.closed.Add(slot)
			err = errKeysReturned
		}
	}
	return err
}
