package backup

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// scratchName is the subdirectory of the data directory in which the stores of additional lines are
// assembled, one at a time.
const scratchName = "restore"

// Restorer builds a data directory from a restore plan, which may span several lines and select a
// subset of their slots.
type Restorer struct {
	Bucket bucket.Bucket
	Opener *repo.Opener // nil if nothing is encrypted
	Plan   *repo.Restore
	// Snapshots holds the manifests of the plan's lines.
	Snapshots []*repo.Snapshot
	Options   engine.Options
	// TTL defaults to TTLKeep.
	TTL TTL
	// Done counts the bytes restored so far. Line is called before each additional line is fetched.
	// Both may be nil.
	Done *atomic.Int64
	Line func(line string)
	// Merge, if set, copies the data that belongs to no slot from the store of an additional line.
	// It may be called again for the same line.
	Merge func(into, from *engine.Store, line *repo.RestoreLine) error
	// Adjust, if set, makes the last changes to the store. A resumed restore calls it again.
	Adjust func(*engine.Store) error
	// BeforeFinish, if set, runs when the store is complete but no node can start on it yet. A
	// resumed restore calls it again.
	BeforeFinish func() error
}

// LoadSnapshots reads the manifests of a plan's lines.
func LoadSnapshots(ctx context.Context, b bucket.Bucket, plan *repo.Restore) (all []*repo.Snapshot, err error) {
	for i := range plan.Lines {
		snap, err := repo.Get[repo.Snapshot](ctx, b, plan.Lines[i].Snapshot.Name())
		if err != nil {
			return nil, err
		}
		all = append(all, snap)
	}
	return all, nil
}

// Main returns the index of the line whose files become the node's store, or -1 if the plan has no
// lines. The other lines' slots are copied into that store, so Main picks the line with the most
// requested data, as estimated from the snapshots.
func (g *Restorer) Main() int {
	main, largest := -1, int64(-1)
	for i := range g.Plan.Lines {
		if n := g.Snapshots[i].Bytes / slotmap.Slots * int64(g.Plan.Lines[i].Slots.Len()); n > largest {
			main, largest = i, n
		}
	}
	return main
}

// Size returns the number of bytes to fetch.
func (g *Restorer) Size() (n int64) {
	for i, snap := range g.Snapshots {
		n += Size(snap, &g.Plan.Lines[i])
	}
	return n
}

// Run builds the data directory of r. After a crash, the same call resumes the restore.
func (g *Restorer) Run(ctx context.Context, r *RestoreState) (err error) {
	unlock, err := r.lock()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	if err := r.checkUnused(); err != nil {
		return err
	}
	if i := g.Main(); r.Main == "" && i >= 0 {
		r.Main = g.Plan.Lines[i].Line
	}
	if now := g.TTL.clock(g.Plan.Time); now != nil {
		g.Options.Now = now
	}
	if r.Step == stepTTL {
		if err := r.restart(); err != nil {
			return err
		}
	}
	main := slices.IndexFunc(g.Plan.Lines, func(l repo.RestoreLine) bool { return l.Line == r.Main })
	if !r.Fetched {
		if err := r.Save(); err != nil {
			return err
		}
		if main >= 0 {
			if err := g.fetch(ctx, r, r.dir, &g.Plan.Lines[main]); err != nil {
				return err
			}
		}
		r.Fetched = true
		if err := r.Save(); err != nil {
			return err
		}
	}
	into, err := install(r.fs, r.dir, g.Options)
	if err != nil {
		return err
	}
	if err = g.combine(ctx, into, r, main); err == nil && g.Adjust != nil {
		err = g.Adjust(into)
	}
	if err == nil {
		err = g.changeTTL(ctx, into, r)
	}
	if err = errors.Join(err, into.Close()); err != nil {
		return err
	}
	if err := r.fs.RemoveAll(r.fs.PathJoin(r.dir, scratchName)); err != nil {
		return err
	}
	if g.BeforeFinish != nil {
		if err := g.BeforeFinish(); err != nil {
			return err
		}
	}
	return r.Finish()
}

func (g *Restorer) changeTTL(ctx context.Context, into *engine.Store, r *RestoreState) error {
	if g.TTL.clock(g.Plan.Time) == nil {
		return nil
	}
	r.Step = stepTTL
	if err := r.Save(); err != nil {
		return err
	}
	return g.TTL.apply(ctx, into, g.Plan.Time)
}

// install installs the fetched store in dir, unless that has already been done, and opens it, which
// replays its log.
func install(fs vfs.FS, dir string, o engine.Options) (*engine.Store, error) {
	store, _ := engine.Incoming(dir, fs)
	if _, err := fs.Stat(store); err == nil {
		if err := engine.Install(dir, o); err != nil {
			return nil, err
		}
	}
	return OpenRestored(dir, o)
}

// OpenRestored is like engine.Open, but fails if the log's deltas do not fit the snapshot.
func OpenRestored(dir string, o engine.Options) (*engine.Store, error) {
	s, err := engine.Open(dir, o)
	if err != nil {
		return nil, err
	}
	if err := s.Stale(); err != nil {
		return nil, errors.Join(err, s.CloseUnflushed())
	}
	return s, nil
}

func (g *Restorer) fetch(ctx context.Context, r *RestoreState, dir string, line *repo.RestoreLine) error {
	f := &Fetcher{Bucket: g.Bucket, Opener: g.Opener, FS: r.fs, Resume: r.Resumed, Done: g.Done, LogSegmentBytes: g.Options.LogSegmentBytes}
	return f.Fetch(ctx, dir, line)
}

// combine makes the store contain exactly the requested slots of all lines.
func (g *Restorer) combine(ctx context.Context, into *engine.Store, r *RestoreState, main int) error {
	var own *repo.RestoreLine
	var others []Source
	for i := range g.Plan.Lines {
		line := &g.Plan.Lines[i]
		if i == main {
			own = line
			continue
		}
		others = append(others, Source{
			RestoreLine: line, Imported: slices.Contains(r.Imported, line.Line),
			Fetch: func(ctx context.Context) (*engine.Store, error) {
				from, err := g.scratch(ctx, r, line)
				if err != nil || g.Merge == nil {
					return from, err
				}
				if err := g.Merge(into, from, line); err != nil {
					return nil, errors.Join(err, from.Close())
				}
				return from, nil
			},
			MarkImported: func() error {
				r.Imported = append(r.Imported, line.Line)
				return r.Save()
			},
		})
	}
	return Combine(ctx, into, own, others)
}

// scratch fetches and opens the store of an additional line.
func (g *Restorer) scratch(ctx context.Context, r *RestoreState, line *repo.RestoreLine) (*engine.Store, error) {
	if g.Line != nil {
		g.Line(line.Line)
	}
	for i := range g.Plan.Lines { // free the space of lines that are no longer needed
		if done := &g.Plan.Lines[i]; slices.Contains(r.Imported, done.Line) && !hasSlotsInTransit(done) {
			if err := r.fs.RemoveAll(r.fs.PathJoin(r.dir, scratchName, done.Line)); err != nil {
				return nil, err
			}
		}
	}
	dir := r.fs.PathJoin(r.dir, scratchName, line.Line)
	fetched, _ := engine.Incoming(dir, r.fs)
	// If the directory for fetched files is missing, either nothing was fetched or the store has
	// been opened and modified.
	if _, err := r.fs.Stat(fetched); err != nil {
		if err := r.fs.RemoveAll(dir); err != nil {
			return nil, err
		}
	}
	if err := r.fs.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if err := g.fetch(ctx, r, dir, line); err != nil {
		return nil, err
	}
	return install(r.fs, dir, g.Options)
}
