package repo

import (
	"cmp"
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

// Branch is a history of a line from the point at which it diverges from another one.
type Branch struct {
	Line, Term, Node string
	Origin           string // see Head.Origin
	From, To         time.Time
}

func (b Branch) String() string {
	text := fmt.Sprintf("%.8s  %s to %s, written by node %.8s", b.Term, FormatTime(b.From), FormatTime(b.To), b.Node)
	if b.Origin != "" {
		text += fmt.Sprintf(" at %q", b.Origin)
	}
	return text
}

// ConflictKind is the cause of a Conflict.
type ConflictKind string

// Conflict kinds.
const (
	ConflictCopy     ConflictKind = "copy"     // two nodes wrote at the same time
	ConflictEmpty    ConflictKind = "empty"    // the newer history shares nothing with the older one
	ConflictRollback ConflictKind = "rollback" // the newer history continues an old state
)

var conflictCauses = map[ConflictKind]string{
	ConflictCopy:     "two copies of a data directory wrote to this backup at the same time",
	ConflictEmpty:    "a node restarted empty, or its data was replaced",
	ConflictRollback: "a node started from an older copy of its data directory",
}

// Conflict describes a line with several histories, of which only an operator knows the correct
// one. Until Resolve records that decision, Plan needs Target.Branch for the newest time and for
// every time from Since on, and Prune retains the end of each history.
type Conflict struct {
	Line  string
	Slots *slotmap.Set // slots that the line owns in any of the histories
	Kind  ConflictKind
	Since time.Time
	// Branches has at least two histories, the most recently written one first.
	Branches []Branch
}

// Summary describes the conflict in one line.
func (c *Conflict) Summary() string {
	return fmt.Sprintf("the backup of slots %.60s has %d histories since %s: %s",
		FormatSlots(c.Slots), len(c.Branches), FormatTime(c.Since), conflictCauses[c.Kind])
}

// String returns the summary, followed by one line of text per history.
func (c *Conflict) String() string {
	text := c.Summary()
	for _, b := range c.Branches {
		text += "\n  " + b.String()
	}
	return text
}

// AmbiguousError is returned by Plan for a time that is part of several histories. Target.Branch
// selects one for each conflict.
type AmbiguousError struct{ Conflicts []*Conflict }

func (e *AmbiguousError) Error() string {
	var b strings.Builder
	for _, c := range e.Conflicts {
		fmt.Fprintln(&b, c)
	}
	ids := "ID"
	if len(e.Conflicts) > 1 {
		ids = "ID,ID,... (one for each shard)"
	}
	return b.String() + "select a history with --branch " + ids + ", or record the choice with `cairn backup resolve`"
}

// Conflicts returns the unresolved conflicts, ascending by line.
func Conflicts(l *Listing) []*Conflict {
	v, _ := newView(l, "")
	return v.conflicts()
}

func (v *view) conflicts() (found []*Conflict) {
	for _, id := range slices.Sorted(maps.Keys(v.lines)) {
		if x := v.lines[id]; x.conflict != nil && !x.chosen {
			found = append(found, x.conflict)
		}
	}
	return found
}

// ambiguity returns an AmbiguousError for the conflicts that match, or nil if none does.
func (v *view) ambiguity(matches func(*Conflict) bool) error {
	found := slices.DeleteFunc(v.conflicts(), func(c *Conflict) bool { return !matches(c) })
	if len(found) == 0 {
		return nil
	}
	return &AmbiguousError{found}
}

// choose selects the histories whose last terms start with the comma-separated IDs.
func (v *view) choose(ids string) error {
	if ids == "" {
		return nil
	}
	for id := range strings.SplitSeq(ids, ",") {
		var found []*history
		for _, x := range v.lines {
			for _, h := range x.leaves {
				if id != "" && strings.HasPrefix(h.terms.Last(), id) {
					found = append(found, h)
				}
			}
		}
		switch {
		case len(found) == 0:
			return fmt.Errorf("%w: no history has the ID %q; `cairn backup list` shows the histories", ErrNotRestorable, id)
		case len(found) > 1:
			return fmt.Errorf("%w: the IDs of %d histories start with %q", ErrNotRestorable, len(found), id)
		case found[0].chosen && found[0] != found[0].leaves[0]:
			return fmt.Errorf("%w: %q selects two histories of one shard", ErrNotRestorable, ids)
		}
		found[0].moveToFront(found[0])
		found[0].chosen = true
	}
	return nil
}

// applyResolutions marks the dismissed branches and sorts them after the others, the most recently
// dismissed one first. A branch that was written to after its dismissal is in conflict again.
func (x *line) applyResolutions() {
	for _, r := range x.resolutions { // oldest first
		for _, h := range x.branches {
			if wall, ok := r.Dismissed[h.terms.Last()]; ok && h.wall <= wall {
				h.dismissed = r.Wall
			} else if h.terms.Last() == r.Term {
				h.dismissed = 0
			}
		}
	}
	slices.SortStableFunc(x.branches, func(a, b *history) int {
		return cmp.Compare(cmp.Or(b.dismissed, math.MaxInt64), cmp.Or(a.dismissed, math.MaxInt64))
	})
}

// findConflict compares the branches with the current one.
func (x *line) findConflict() {
	main := x.branches[0]
	for _, h := range x.branches[1:] {
		if h.dismissed != 0 || h.expired() || h.ownedSlots().Len() == 0 {
			continue
		}
		kind, since := h.conflictWith(main)
		if kind == "" {
			continue
		}
		c := x.conflict
		if c == nil {
			c = &Conflict{Line: x.id, Slots: main.ownedSlots(), Kind: kind, Since: time.UnixMilli(since), Branches: []Branch{main.describe(h)}}
			x.conflict = c
		}
		c.Since = time.UnixMilli(min(c.Since.UnixMilli(), since))
		c.Branches = append(c.Branches, h.describe(main))
		addAll(c.Slots, h.ownedSlots())
	}
}

// conflictWith returns why and since when a history competes with the current one. The kind is
// empty if a failover or a crash ended the history, or if it ended before it stored anything.
func (h *history) conflictWith(main *history) (ConflictKind, int64) {
	if h.next != nil {
		_, written := h.writtenAt(h.fork)
		own := h.next.ownTerms(h)
		if h.lostInCrash(written) || len(own) > 0 && h.failover(h.head(h.terms.Last()), h.head(own[0].ID)) {
			return "", 0
		}
	}
	if since, ok := concurrent(h, main); ok {
		return ConflictCopy, since
	}
	if h.isEmpty() { // for example a new node that then became a replica
		return "", 0
	}
	since, last := h.wall, h.lastStart()
	if i := slices.IndexFunc(h.periods, func(p period) bool { return p.start > last }); i >= 0 {
		since = h.periods[i].start
	}
	if common(h, main) == 0 {
		return ConflictEmpty, since
	}
	return ConflictRollback, since
}

// ownedSlots returns the line's slots at the end of the history, or all slots if they are unknown.
func (h *history) ownedSlots() *slotmap.Set {
	slots := &slotmap.Set{}
	if head := h.head(h.terms.Last()); head != nil {
		slots, _ = ParseSlots(head.Slots) // checked when the head was read
	} else {
		addAll(slots, allSlots())
	}
	return slots
}

// ErrNoConflict means that there is nothing to resolve.
var ErrNoConflict = errors.New("the backup has no conflicting histories")

// Resolve records which history of a line is the correct one. ids is as in Target.Branch; it may
// also select a history that an earlier call dismissed. Nothing is deleted: the other histories
// remain available through Target.Branch until retention removes them. Resolve returns the
// histories that it dismissed. Without ids, the error is an AmbiguousError or ErrNoConflict.
func Resolve(ctx context.Context, b bucket.Bucket, l *Listing, ids string) ([]Branch, error) {
	v, err := newView(l, ids)
	if err != nil {
		return nil, err
	}
	if ids == "" {
		return nil, cmp.Or(v.ambiguity(func(*Conflict) bool { return true }), ErrNoConflict)
	}
	var resolutions []*Resolution
	var dismissed []Branch
	for _, id := range slices.Sorted(maps.Keys(v.lines)) {
		x := v.lines[id]
		if !x.chosen {
			continue
		}
		keep := x.leaves[0]
		if keep.remnant || keep.expired() {
			return nil, fmt.Errorf("history %.8s ended in a failover or a crash, or has expired", keep.terms.Last())
		}
		r := x.newResolution(keep)
		for _, h := range x.branches {
			if h != keep && h.dismissed == 0 {
				r.Dismissed[h.terms.Last()] = h.wall
				dismissed = append(dismissed, h.describe(keep))
			}
		}
		if len(r.Dismissed) > 0 {
			resolutions = append(resolutions, r)
		}
	}
	for _, r := range resolutions {
		if err := Put(ctx, b, r); err != nil {
			return nil, err
		}
	}
	return dismissed, nil
}

// Dismiss resolves a line's conflict in favor of the history that ends with a term, against the
// other histories for which expected returns true. related reports whether the two share any log.
// Dismiss reports whether it has recorded anything.
func Dismiss(ctx context.Context, b bucket.Bucket, l *Listing, term string, expected func(other Branch, related bool) bool) (bool, error) {
	v, err := newView(l, term)
	if err != nil {
		return false, err
	}
	for _, x := range v.lines {
		if !x.chosen || x.conflict == nil {
			continue
		}
		keep := x.leaves[0]
		r := x.newResolution(keep)
		for _, h := range x.branches {
			if h != keep && h.dismissed == 0 && expected(h.describe(keep), common(h, keep) > 0) {
				r.Dismissed[h.terms.Last()] = h.wall
			}
		}
		if len(r.Dismissed) > 0 {
			return true, Put(ctx, b, r)
		}
	}
	return false, nil
}

// newResolution returns an empty resolution that sorts after the line's others. Its time is the
// storage's, because the caller's clock may be wrong.
func (x *line) newResolution(keep *history) *Resolution {
	r := &Resolution{Line: x.id, Term: keep.terms.Last(), Wall: max(x.listing.Newest().UnixMilli(), 1), Dismissed: map[string]int64{}}
	if n := len(x.resolutions); n > 0 {
		r.Wall = max(r.Wall, x.resolutions[n-1].Wall+1)
	}
	return r
}
