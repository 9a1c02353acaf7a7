package repo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Garbage concludes from a listing that nothing needs an object. That holds only if the listing
// shows everything that could need it, and storage can omit objects without an error. Before Prune
// deletes anything, it therefore checks the listing against the references between its objects:
//
//   - A named backup that is retained must be restorable, and one that is kept must be listed.
//   - The objects that could retain more, but are not listed, must not be readable either.
//   - No object that decides what is retained may be corrupt.
//
// A manifest that is neither listed nor readable may still exist; see unlistedManifests.

// checkEvidence returns an error unless the listing accounts for all backups that must remain.
func (w *prunePlan) checkEvidence(ctx context.Context, b bucket.Bucket) error {
	l := w.listing
	for _, name := range l.impliedObjects(w.garbage, w.manifests) {
		r, err := b.Get(ctx, name, 0, 1)
		if errors.Is(err, bucket.ErrNotFound) {
			continue
		}
		if err == nil {
			err = errors.Join(fmt.Errorf("%s: %w: %s exists, but was not listed", b, bucket.ErrInconsistent, name), r.Close())
		}
		return err
	}
	for _, p := range l.Problems {
		isRecent := l.Times[p.Name].UnixMilli() >= w.Horizon.Wall
		if strings.HasPrefix(p.Name, keptDir) || isRecent && (strings.HasPrefix(p.Name, cutDir) || strings.HasPrefix(p.Name, headDir)) {
			return fmt.Errorf("%w. It is unknown what that object retains: repair or delete it", p.Err)
		}
	}
	return l.checkCuts(w.garbage)
}

// impliedObjects returns the names that are not listed, although other objects suggest them.
func (l *Listing) impliedObjects(garbage map[string]bool, manifests *references) []string {
	names := slices.Collect(maps.Keys(manifests.parents))
	for _, c := range l.Cuts {
		if garbage[c.Name()] {
			names = append(names, (&Kept{Title: c.Title, Wall: c.Wall}).Name())
		}
	}
	terms, listed := map[HeadRef]bool{}, map[string]bool{}
	for i := range l.Pieces {
		terms[HeadRef{Line: l.Pieces[i].Line, Term: l.Pieces[i].Term}] = true
	}
	for term := range terms {
		names = append(names, term.Name())
	}
	for i := range l.Snapshots {
		listed[l.Snapshots[i].Name()] = true
	}
	return slices.DeleteFunc(names, func(name string) bool {
		_, isMetadata := l.Times[name]
		return isMetadata || listed[name]
	})
}

// checkCuts returns an error if the listing lacks a part of a named backup that must be retained.
func (l *Listing) checkCuts(garbage map[string]bool) error {
	const release = "If it is lost, run cairn backup keep URL %[1]s --release"
	for _, k := range l.Kept {
		if !slices.ContainsFunc(l.Cuts, k.marks) {
			return fmt.Errorf("the backup %s is kept, but is not listed or is corrupt. "+release, k.Title)
		}
	}
	v, _ := newView(l, "")
	for _, c := range l.Cuts {
		isKept := l.IsKept(c)
		if !isKept && (garbage[c.Name()] || c.Wall < l.pruned()) {
			continue
		}
		switch err := v.checkComplete(c); {
		case err == nil:
		case isKept:
			return fmt.Errorf("the storage does not list all of the backup %s: %w. "+release, c.Title, err)
		default:
			return fmt.Errorf("the storage does not list all of the backup %s: %w. If it is lost, delete the object %s", c.Title, err, c.Name())
		}
	}
	return nil
}

// checkComplete returns an error if the listing lacks a part of a named backup.
func (v *view) checkComplete(c *Cut) error {
	_, err := (&planner{view: v, want: Target{Slots: allSlots()}}).planCut(c)
	return err
}

// unlistedManifests returns the upload times of the files that may belong to an unexpired
// manifest that is not listed.
func (w *prunePlan) unlistedManifests() (spans []span) {
	l := w.listing
	missing := maps.Clone(w.manifests.parents)
	for i := range l.Snapshots {
		delete(missing, l.Snapshots[i].Name())
	}
	for _, child := range missing { // a parent serves the times before its child
		if child.Wall > max(w.Horizon.Wall, l.pruned()) {
			spans = append(spans, span{math.MinInt64, child.Wall + clockSlack})
		}
	}
	// Nothing refers to the newest manifest of a line. It shares its older files with its parent.
	// The files of a failed snapshot look like its newer ones, and remain until a snapshot succeeds.
	for _, x := range l.lines() {
		active, ownedSlots := span{math.MinInt64, math.MinInt64}, false
		for _, s := range x.snapshots {
			active.from = max(active.from, s.Put.UnixMilli())
		}
		for _, h := range x.heads {
			active.to = max(active.to, l.Times[h.Name()].Add(time.Hour).UnixMilli())
			ownedSlots = ownedSlots || h.Slots != ""
		}
		if len(x.heads) == 0 { // they are unlisted, or have expired since the shard was removed
			active.to, ownedSlots = math.MaxInt64, l.mayOwnSlots(x.id)
		}
		if ownedSlots {
			spans = append(spans, active)
		}
	}
	return spans
}

// mayOwnSlots reports whether a point-in-time restore could need a line that has no listed heads.
func (l *Listing) mayOwnSlots(line string) bool {
	if len(l.Maps) > 0 {
		return slices.ContainsFunc(l.Maps, func(m *Map) bool { return m.Slots[line] != "" })
	}
	claimed := 0
	for _, slots := range l.claims() {
		claimed += slots.Len()
	}
	return claimed < slotmap.Slots
}
