package repo

import (
	"context"
	"slices"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

// Keep exempts a named backup from retention. It returns the backup, and an error if it can no
// longer be restored.
func Keep(ctx context.Context, b bucket.Bucket, title string) (*Cut, error) {
	l, err := Load(ctx, b)
	if err != nil {
		return nil, err
	}
	cut, err := l.cut(title)
	if err != nil {
		return nil, err
	}
	if err := Put(ctx, b, &Kept{Title: cut.Title, Wall: cut.Wall}); err != nil {
		return nil, err
	}
	// A concurrent prune may have started to remove it.
	if l, err = Load(ctx, b); err == nil {
		_, err = Plan(l, Target{Cut: title})
	}
	return cut, err
}

// Release undoes Keep, and returns the markers that it deleted. If kept backups with that name are
// lost, it releases only those, because they block Prune. stillKept is then the newest backup with
// the name, if that one is intact and kept.
func Release(ctx context.Context, b bucket.Bucket, title string) (released []*Kept, stillKept *Cut, err error) {
	l, err := Load(ctx, b)
	if err != nil {
		return nil, nil, err
	}
	released = l.lostBackups(title)
	newest, err := l.cut(title)
	switch {
	case len(released) == 0 && err != nil:
		return nil, nil, err
	case len(released) == 0:
		released = []*Kept{{Title: title, Wall: newest.Wall}}
	case err == nil && l.IsKept(newest) && !slices.ContainsFunc(released, func(k *Kept) bool { return k.marks(newest) }):
		stillKept = newest
	}
	names := make([]string, len(released))
	for i, k := range released {
		names[i] = k.Name()
	}
	return released, stillKept, b.Delete(ctx, names...)
}

// lostBackups returns the markers with the given name whose backups are missing or incomplete.
func (l *Listing) lostBackups(title string) (lost []*Kept) {
	v, _ := newView(l, "")
	for _, k := range l.Kept {
		if i := slices.IndexFunc(l.Cuts, k.marks); k.Title == title && (i < 0 || v.checkComplete(l.Cuts[i]) != nil) {
			lost = append(lost, k)
		}
	}
	return lost
}

// IsKept reports whether a backup is exempt from retention.
func (l *Listing) IsKept(c *Cut) bool {
	return slices.ContainsFunc(l.Kept, func(k *Kept) bool { return k.marks(c) })
}

func (k *Kept) marks(c *Cut) bool { return k.Title == c.Title && k.Wall == c.Wall }
