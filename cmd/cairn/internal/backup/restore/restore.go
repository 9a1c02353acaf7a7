// Package restore restores a backup to a new data directory, to an RDB file, or into a running
// cluster. It also lists the contents of a backup (Catalog) and opens it for reading (View).
//
// Package replication/backup builds a store from a restore plan. This package chooses the plan from
// the user's request, resumes an interrupted restore, falls back to other objects if some are
// corrupt, and converts the store for its destination. Its messages refer to the flags of "cairn
// restore".
package restore

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/slotshare"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// A RequestError reports that a request is invalid, as opposed to a restore that has failed.
type RequestError struct{ Err error }

func (e RequestError) Error() string { return e.Err.Error() }
func (e RequestError) Unwrap() error { return e.Err }

// A Request selects the state to restore.
type Request struct {
	// URL is the backup location as the user gave it. Only the same URL resumes a restore.
	URL string
	// At is the name of a backup, a time, or empty for the latest state.
	At string
	// Branch lists the histories to follow if a shard has several, separated by commas.
	Branch string
	// Node (such as "2/5") or Slots (such as "0-5460,7000") limits the restore to some slots.
	Node, Slots string
	TTL         backup.TTL
	// DryRun prints the plan and an estimate instead of restoring.
	DryRun bool
	Losses *loss.Policy
	// Command is the command line that resumes the restore. An incomplete directory records it.
	Command string
	// Stdout receives the plan and the result, and Stderr the progress.
	Stdout, Stderr io.Writer
}

// A Job is one restore. Call one of ToDir, ToRDB and IntoCluster, once.
type Job struct {
	req     Request
	bucket  bucket.Bucket
	opener  *repo.Opener
	started time.Time // the reference for relative times

	listing      *repo.Listing
	dir          string // where the store is built
	export       string // the file that ToRDB writes
	pointInTime  time.Time
	frozen       bool         // the store retains the keys that have expired since pointInTime
	keysOnly     bool         // its function libraries and search indexes are not used
	beforeFinish func() error // see backup.Restorer.BeforeFinish
}

// NewJob returns a restore from b. opener decrypts its objects.
func NewJob(b bucket.Bucket, opener *repo.Opener, req Request) *Job {
	return &Job{req: req, bucket: b, opener: opener, started: time.Now()}
}

// PointInTime returns the point in time that is being restored, or zero if it has not been chosen
// yet.
func (j *Job) PointInTime() time.Time { return j.pointInTime }

// ToDir creates a data directory, or completes one that the same request has started. It returns
// the slots to assign if the directory is meant for a cluster node, and otherwise nil.
func (j *Job) ToDir(ctx context.Context, dir string) (*slotmap.Set, error) {
	if err := j.loadListing(ctx); err != nil {
		return nil, err
	}
	j.dir = dir
	r, want, err := j.begin()
	if err != nil {
		return nil, err
	}
	if err := j.restoreWithFallback(ctx, want, r); err != nil {
		return nil, err
	}
	switch {
	case j.req.Slots != "":
		return nil, nil
	case want.Slots == nil && len(j.listing.Maps) > 0:
		return slotshare.All().Slots(), nil
	}
	return want.Slots, nil
}

// restore restores want or, with --dry-run, prints the plan and an estimate.
func (j *Job) restore(ctx context.Context, listing *repo.Listing, want repo.Target, r *backup.RestoreState) error {
	plan, corrupt, err := repo.PlanVerified(ctx, j.bucket, listing, want)
	for _, s := range corrupt {
		j.printSnapshotFallback(s)
	}
	if err != nil {
		return err
	}
	if err := j.checkPlan(ctx, listing.Without(corrupt...), want, plan); err != nil {
		return err
	}
	r.Moment, j.pointInTime = plan.Time, plan.Time
	restorer := &backup.Restorer{Bucket: j.bucket, Opener: j.opener, Plan: plan, Options: storeOptions(), TTL: j.req.TTL, BeforeFinish: j.beforeFinish}
	if j.frozen {
		restorer.Options = FrozenOptions(plan.Time)
	}
	if !j.keysOnly {
		restorer.Merge, restorer.Adjust = j.mergeLibraries, j.removeTemporaryIndexes
	}
	if restorer.Snapshots, err = backup.LoadSnapshots(ctx, j.bucket, plan); err != nil {
		return err
	}
	j.printSources(j.req.Stdout, restorer, r)
	if j.req.DryRun {
		return j.estimate(ctx, j.req.Stdout, restorer)
	}
	return j.build(ctx, restorer, r)
}

func (j *Job) printSources(w io.Writer, restorer *backup.Restorer, r *backup.RestoreState) {
	state := repo.FormatTime(restorer.Plan.Time)
	if restorer.Plan.Cut != nil {
		state = restorer.Plan.Cut.Title + ", " + state
	}
	verb := "restoring"
	if r.Resumed {
		verb = "resuming the restore of"
	}
	fmt.Fprintf(w, "%s %s\n", verb, state)
	for i, snap := range restorer.Snapshots {
		line, shard := &restorer.Plan.Lines[i], ""
		if len(restorer.Snapshots) > 1 {
			shard = fmt.Sprintf("shard %.8s, slots %s: ", line.Line, human.Shorten(repo.FormatSlots(line.Slots), 40))
		}
		fmt.Fprintf(w, "%sfrom the snapshot of %s: %d files, %s; and %s of log\n", shard, repo.FormatTime(time.UnixMilli(snap.WallUntil)), len(snap.Files),
			human.Bytes(snap.Bytes), human.Bytes(backup.Size(snap, line)-snap.Bytes))
	}
}

// build builds a node's data directory and shows the progress.
func (j *Job) build(ctx context.Context, restorer *backup.Restorer, r *backup.RestoreState) error {
	var done atomic.Int64
	restorer.Done = &done
	bar := progress.NewBar(j.req.Stderr, "fetching", "MiB", restorer.Size()>>20)
	stopBar := bar.Follow(&done)
	bars := progress.NewPhases(j.req.Stderr)
	restorer.Options.Progress = func(phase string, n, total uint64) {
		if len(restorer.Plan.Lines) == 1 { // otherwise more downloads follow
			stopBar()
			bars.Set(phase, n, total)
		}
	}
	err := restorer.Run(ctx, r)
	stopBar()
	bars.End()
	return err
}

// removeTemporaryIndexes prevents the expiry of such an index from deleting the restored keys.
func (j *Job) removeTemporaryIndexes(store *engine.Store) error {
	removed, err := index.RemoveTemporaries(store)
	for _, e := range removed {
		fmt.Fprintf(j.req.Stderr, "a temporary search index of database %d was not restored, because its expiry would delete keys: %.100q\n", e.DB, e.Name)
	}
	return err
}

// storeOptions returns the engine options for a store that this process builds but does not
// serve.
func storeOptions() engine.Options {
	o := engine.DefaultOptions()
	o.ExpireFields = types.ExpireFields
	o.FreeSpaceReserve = 1
	o.Databases = engine.MaxDatabases // a backup does not record the configured number
	return o
}
