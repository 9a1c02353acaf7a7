package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// owners tracks the slot metadata in the bucket: slot ownership (repo.Map) and slots that are split
// between two lines (repo.Moves). It is owned by the archiver's goroutine, which uploads changes
// before each head.
type owners struct {
	line     string          // the line whose moves have been loaded
	maps     map[string]bool // names of the recent maps that are in the bucket
	uploaded map[repo.OpenSlot]uploadedSlot
	// dangling lists the slots that an earlier process reported as open, but never as closed.
	dangling []repo.OpenSlot
	// inherited holds the changes that an earlier process saved but did not upload. saved is the
	// content of ownersFile, or nil if it has not been read yet.
	inherited pendingOwners
	saved     *string
}

// uploadedSlot is the bucket's record of an open slot. It is keyed by the OpenSlot with Since in
// this node's time and no Until.
type uploadedSlot struct {
	since int64 // by the storage's clock
	ended bool
}

// upload writes the changes since the last call. skew is how far the storage's clock is ahead.
func (w *owners) upload(ctx context.Context, b bucket.Bucket, role *Role, now, skew int64) error {
	for _, m := range slices.Concat(w.inherited.Maps, role.Maps) { // the first map of a name sets its time
		if err := w.uploadMap(ctx, b, *m, skew); err != nil {
			return err
		}
	}
	if len(role.Maps) == 0 {
		return nil // standalone node
	}
	if w.line != role.Line {
		if err := w.loadOpenSlots(ctx, b, role.Line); err != nil {
			return err
		}
	}
	changes, uploaded, dangling := w.changes(role, now, skew)
	for _, o := range w.inheritedOpenSlots(skew) {
		if changes = append(changes, o); o.Until == 0 {
			dangling = append(dangling, o)
		}
	}
	if len(changes) > 0 {
		if err := repo.Put(ctx, b, &repo.Moves{Line: role.Line, Node: role.Node, Wall: now + skew, Open: changes}); err != nil {
			return err
		}
	}
	w.uploaded, w.dangling, w.inherited = uploaded, dangling, pendingOwners{}
	// Each migration group adds a map, so forget those that have left the role's limited history.
	clear(w.maps)
	for _, m := range role.Maps {
		w.maps[m.Name()] = true
	}
	return nil
}

// uploadMap writes a map, unless another primary already has, in which case that map's time is
// kept.
func (w *owners) uploadMap(ctx context.Context, b bucket.Bucket, m repo.Map, skew int64) error {
	name := m.Name()
	if w.maps[name] {
		return nil
	}
	found, err := bucket.Exists(ctx, b, name)
	if err != nil {
		return err
	}
	if !found {
		m.Wall += skew
		if err := repo.Put(ctx, b, &m); err != nil {
			return err
		}
	}
	if w.maps == nil {
		w.maps = make(map[string]bool)
	}
	w.maps[name] = true
	return nil
}

// loadOpenSlots loads the slots of a line that the bucket records as open.
func (w *owners) loadOpenSlots(ctx context.Context, b bucket.Bucket, line string) error {
	var names []string
	err := b.List(ctx, repo.MovesDir(line), "", func(o bucket.Object) error {
		names = append(names, o.Name)
		return nil
	})
	if err != nil {
		return err
	}
	open := make(map[repo.OpenSlot]bool)
	for _, name := range names {
		moves, err := repo.Get[repo.Moves](ctx, b, name)
		if errors.Is(err, repo.ErrCorrupt) || errors.Is(err, bucket.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		for _, o := range moves.Open {
			ended := o.Until > 0
			if o.Until = 0; ended {
				delete(open, o)
			} else {
				open[o] = true
			}
		}
	}
	w.line, w.uploaded, w.dangling = line, nil, nil
	for o := range open {
		w.dangling = append(w.dangling, o)
	}
	return nil
}

// changes returns the slots that were opened or closed since the last upload, and the state that
// applies once they are uploaded.
func (w *owners) changes(role *Role, now, skew int64) (changes []repo.OpenSlot, uploaded map[repo.OpenSlot]uploadedSlot, dangling []repo.OpenSlot) {
	uploaded = make(map[repo.OpenSlot]uploadedSlot)
	stillOpen := make(map[repo.OpenSlot]bool, len(role.Open))
	for _, o := range slices.Concat(role.Open, role.Closed) {
		until := o.Until
		o.Until = 0
		t, known := w.uploaded[o]
		if !known {
			t.since = o.Since + skew
		}
		if !known || until > 0 && !t.ended {
			t.ended = until > 0
			entry := o
			if entry.Since = t.since; t.ended {
				entry.Until = max(until+skew, t.since+1)
			}
			changes = append(changes, entry)
		}
		uploaded[o] = t
		if o.Since = 0; until == 0 {
			stillOpen[o] = true
		}
	}
	if len(w.dangling) == 0 {
		return changes, uploaded, nil
	}
	owned, err := repo.ParseSlots(role.Slots)
	for _, o := range w.dangling {
		mark := o
		mark.Since = 0
		// A slot that has reached its destination has all of its keys there. Otherwise its keys may
		// be split between both lines, even if it is no longer marked as migrating.
		if err != nil || stillOpen[mark] || owned.Has(o.Slot) != o.Into {
			dangling = append(dangling, o)
			continue
		}
		o.Until = max(now+skew, o.Since+1)
		changes = append(changes, o)
	}
	return changes, uploaded, dangling
}
