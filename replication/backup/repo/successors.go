package repo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Garbage decides by names alone. Before Prune deletes a snapshot or the log after it, it verifies
// the snapshot's successor: the next retained one, from which restores will start instead. Objects
// that the successor shares with all the snapshots that it replaces are not read, because those
// snapshots could not make up for their loss. An object is therefore typically read once.

var errUnverified = errors.New("an earlier release uploaded it without verifying its files, and no snapshot has succeeded since")

// successorCheck is the state of verifiedGarbage.
type successorCheck struct {
	b        bucket.Bucket
	objects  map[string]error // the results for the objects that have been read
	unusable []SnapshotRef
	warning  string
}

// verifiedGarbage is like Garbage, but retains everything that restores need to avoid unusable
// successors. warning describes the first of those.
func verifiedGarbage(ctx context.Context, b bucket.Bucket, l *Listing, keep time.Duration, now time.Time) (w *GarbageSet, warning string, err error) {
	c := &successorCheck{b: b, objects: map[string]error{}}
	for w = Garbage(l, keep, now); ; w.intersect(Garbage(l.Without(c.unusable...), keep, now)) {
		known, garbage := len(c.unusable), w.names()
		for _, x := range l.Without(c.unusable...).lines() {
			if err := c.checkLine(ctx, x, garbage, w.Horizon.Wall); err != nil {
				return nil, "", err
			}
		}
		if len(c.unusable) == known {
			return w, c.warning, nil
		}
	}
}

func (w *GarbageSet) names() map[string]bool {
	names := make(map[string]bool, len(w.First)+len(w.Then))
	for _, name := range slices.Concat(w.First, w.Then) {
		names[name] = true
	}
	return names
}

// intersect removes the objects that are not in other.
func (w *GarbageSet) intersect(other *GarbageSet) {
	names := other.names()
	needed := func(name string) bool { return !names[name] }
	w.First, w.Then = slices.DeleteFunc(w.First, needed), slices.DeleteFunc(w.Then, needed)
	w.Horizon.Wall = min(w.Horizon.Wall, other.Horizon.Wall)
}

// checkLine verifies the successors in one line.
func (c *successorCheck) checkLine(ctx context.Context, x *line, garbage map[string]bool, horizon int64) error {
	expired := slices.DeleteFunc(slices.Clone(x.pieces), func(p ListedPiece) bool { return p.Wall > horizon || !garbage[p.Name()] })
	var replaced []SnapshotRef
	for i, s := range x.snapshots {
		if garbage[s.Name()] {
			replaced = append(replaced, s.SnapshotRef)
			continue
		}
		if len(replaced) > 0 {
			switch err := c.check(ctx, x, s.SnapshotRef, replaced); {
			case isLost(err), errors.Is(err, errUnverified):
				c.unusable = append(c.unusable, s.SnapshotRef)
				c.warning = cmp.Or(c.warning, fmt.Sprintf("%s: %v", s.Name(), err))
			case errors.Is(err, bucket.ErrDenied), errors.Is(err, bucket.ErrArchived):
				// The storage's configuration prevents the check, and must not disable retention.
			case err != nil:
				return err
			}
		}
		replaced = nil
		leadsToNext := func(p ListedPiece) bool { return p.To > s.Until && p.From < x.snapshots[i+1].Until }
		if i+1 < len(x.snapshots) && slices.ContainsFunc(expired, leadsToNext) {
			replaced = append(replaced, s.SnapshotRef)
		}
	}
	return nil
}

func isLost(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, bucket.ErrNotFound) }

// check verifies one successor.
func (c *successorCheck) check(ctx context.Context, x *line, successor SnapshotRef, replaced []SnapshotRef) error {
	s, err := Get[Snapshot](ctx, c.b, successor.Name())
	if err != nil {
		return err
	}
	// If an upgraded node cannot complete a snapshot, the cause may be a corrupt file that its
	// earlier snapshots contain too.
	if !s.Verified && slices.ContainsFunc(x.heads, func(h *Head) bool { return h.Verifies }) {
		newest, err := Get[Snapshot](ctx, c.b, x.snapshots[len(x.snapshots)-1].Name())
		if err != nil || !newest.Verified {
			return cmp.Or(err, errUnverified)
		}
	}
	sharedBy := map[string]int{} // the number of leading snapshots in replaced that have the object
	for i, ref := range replaced {
		old, err := Get[Snapshot](ctx, c.b, ref.Name())
		if isLost(err) {
			break
		} else if err != nil {
			return err
		}
		for _, f := range old.Files {
			if sharedBy[f.Key] == i {
				sharedBy[f.Key]++
			}
		}
	}
	for _, f := range s.Files {
		if sharedBy[f.Key] == len(replaced) {
			continue
		}
		if _, read := c.objects[f.Key]; !read {
			c.objects[f.Key] = CheckObject(ctx, c.b, f.Key, f.CRC, func(int) {})
			if errors.Is(c.objects[f.Key], ErrCorrupt) {
				_ = MarkCorrupt(ctx, c.b, f.Key) // on failure, the node's own reads find the object later
			}
		}
		if err := c.objects[f.Key]; err != nil {
			return fmt.Errorf("%s: %w", f.Key, err)
		}
	}
	return nil
}
