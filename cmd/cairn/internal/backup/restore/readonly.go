package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// maxImageLog is the maximum size of a slot's log that a view replays in memory. With more, the
// shard is restored on disk.
const maxImageLog = 64 << 20

// ViewOptions selects the state that a View shows.
type ViewOptions struct {
	// At and Branch are as in Request. At may also be "yesterday", for the same time of day.
	At, Branch string
	// Key, if set, limits the view to the key with this name in database DB. Only the blocks and the
	// log that its slot needs are then fetched.
	Key *string
	DB  int
	// Scratch is the parent of the temporary directory. The default is the system's.
	Scratch string
	// Progress receives progress and warnings. It may be nil.
	Progress io.Writer
}

// A View is the read-only keyspace of a backup at one point in time.
type View struct {
	Time time.Time
	// Store has its clock stopped at Time, so it contains the keys that have expired since.
	Store *engine.Store

	dir string
}

// OpenView opens the backup at a point in time. ctx applies to all reads until the view is closed.
func (s *Source) OpenView(ctx context.Context, o ViewOptions) (*View, error) {
	if o.Progress == nil {
		o.Progress = io.Discard
	}
	j := NewJob(s.Bucket, s.Opener, Request{
		URL: s.Bucket.String(), At: o.At, Branch: o.Branch, TTL: backup.TTLKeep, Stdout: io.Discard, Stderr: o.Progress,
	})
	j.frozen, j.keysOnly = true, true
	err := j.loadListing(ctx)
	if err != nil {
		return nil, err
	}
	if j.dir, err = os.MkdirTemp(o.Scratch, "cairn-view-"); err != nil {
		return nil, fmt.Errorf("failed to create a scratch directory: %w", err)
	}
	v := &View{dir: j.dir}
	if v.Store, err = j.openFrozen(ctx, &o); err != nil {
		return nil, errors.Join(Explain(err), os.RemoveAll(v.dir))
	}
	v.Time = j.pointInTime
	return v, nil
}

// Close closes the store and removes the temporary files.
func (v *View) Close() error { return errors.Join(v.Store.Close(), os.RemoveAll(v.dir)) }

// Explain adds the remedy to the errors that users commonly meet when they read a backup.
func Explain(err error) error {
	var notRestorable *repo.NotRestorableError
	switch {
	case errors.As(err, &notRestorable) && notRestorable.Time.After(time.Now()):
		return fmt.Errorf("%s is in the future: %w", repo.FormatTime(notRestorable.Time), err)
	case errors.Is(err, repo.ErrNoKey):
		return fmt.Errorf("the backup is encrypted; specify its private key with --identity FILE: %w", err)
	}
	return err
}

// FrozenOptions returns the options of a store in which nothing expires after pointInTime.
func FrozenOptions(pointInTime time.Time) engine.Options {
	o := storeOptions()
	o.Now = func() time.Time { return pointInTime }
	return o
}

func (j *Job) openFrozen(ctx context.Context, o *ViewOptions) (*engine.Store, error) {
	scratch := j.dir
	j.dir = filepath.Join(scratch, "restored")
	r, want, err := j.begin()
	if err != nil {
		return nil, err
	}
	if o.Key != nil {
		want.Slots = new(slotmap.Set)
		want.Slots.Add(keys.Slot([]byte(*o.Key)))
		store, err := j.openKeyImage(ctx, scratch, want, o.DB, *o.Key)
		if store != nil || err != nil {
			return store, err
		}
	}
	if err := j.restoreWithFallback(ctx, want, r); err != nil {
		return nil, err
	}
	options := FrozenOptions(j.pointInTime)
	options.ReadOnly = true
	return backup.OpenRestored(j.dir, options)
}

// openKeyImage opens the snapshot that holds a key directly in the storage. If the slot was
// migrating, it chooses among the shards by the rules of backup.Combine. It returns nil if a full
// restore is needed, because an object is corrupt, the slot has too much log, or no shard has a
// finished copy of it.
func (j *Job) openKeyImage(ctx context.Context, dir string, want repo.Target, db int, name string) (*engine.Store, error) {
	plan, err := repo.Plan(j.listing, want)
	if err != nil {
		return nil, err
	}
	if err := j.checkPlan(ctx, j.listing, want, plan); err != nil {
		return nil, err
	}
	j.pointInTime = plan.Time
	slot := keys.Slot([]byte(name))
	slices.SortStableFunc(plan.Lines, func(a, b repo.RestoreLine) int { return b.Slots.Len() - a.Slots.Len() }) // the owner first
	complete, partial := false, false
	for i := range plan.Lines {
		line := &plan.Lines[i]
		f := &backup.Fetcher{Bucket: j.bucket, Opener: j.opener, MaxImageLog: maxImageLog}
		store, err := f.OpenImage(ctx, filepath.Join(dir, line.Line), line, want.Slots, FrozenOptions(plan.Time))
		if err != nil {
			return nil, unlessAvoidable(err)
		}
		shard := shardView{store: store}
		found, err := shard.has(db, name)
		if err != nil {
			return nil, errors.Join(unlessAvoidable(err), store.Close())
		}
		importing, hasKeys := store.IsImporting(slot), store.SlotCounts(slot).Keys > 0
		partial = partial || importing && store.ImportedKeys(slot) > 0
		complete = complete || !importing && hasKeys
		split, last := len(line.Open) > 0, i == len(plan.Lines)-1
		if !importing && (found || hasKeys && !split) || last && (complete || !partial) {
			if importing && store.ImportedKeys(slot) > 0 { // its keys are not final
				return nil, store.Close()
			}
			return store, nil
		}
		if err := store.Close(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// unlessAvoidable returns nil if a full restore may avoid err, and otherwise err.
func unlessAvoidable(err error) error {
	if errors.Is(err, repo.ErrCorrupt) || errors.Is(err, engine.ErrCorrupt) || errors.Is(err, bucket.ErrNotFound) ||
		errors.Is(err, backup.ErrImageTooLarge) {
		return nil
	}
	return err
}

// viewTime expands a bare "yesterday". A restore rejects it as ambiguous, but a view changes
// nothing and reports the time that it shows.
func viewTime(at string) string {
	if strings.EqualFold(strings.TrimSpace(at), "yesterday") {
		return "1d ago"
	}
	return at
}
