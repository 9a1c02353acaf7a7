// Package erase removes deleted and overwritten data from the files of a running Pebble instance.
//
// An erasure covers the writes before a sequence number. It establishes four conditions in this
// order, and checks each against Pebble's metadata or the directory, because a compaction that has
// returned may only have moved a table:
//
//  1. Those writes are only in the last level, in tables without tombstones or older versions
//     (tables.go).
//  2. No blob file has a value that they have made obsolete (blobs.go).
//  3. No MANIFEST has the bounds of a replaced table, which are keys (manifest.go).
//  4. The replaced files are deleted.
//
// The conditions do not depend on the work that was done, so an interrupted erasure continues where
// it stopped. See docs/internals/erasure.md.
package erase

import (
	"context"
	"errors"
	iofs "io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/wake"
)

// ErrNoSpace indicates that the disk has no space for the output of the next step.
var ErrNoSpace = errors.New("too little disk space to rewrite the next tables")

// pollInterval is how often a wait checks its condition.
const pollInterval = 20 * time.Millisecond

// Eraser erases the data of one Pebble instance, one erasure at a time. Call Attach first.
type Eraser struct {
	running atomic.Bool
	// rewritesBlobs and copiesValues override the value separation policy; see blobs.go.
	rewritesBlobs, copiesValues atomic.Bool
	// unsplit is set while no range deletion is known to have been split since Begin.
	unsplit atomic.Bool
	// rotates makes each flush start a new MANIFEST. rotation is set first.
	rotates  atomic.Bool
	rotation atomic.Pointer[rotation]

	mu sync.Mutex // is taken under Pebble's mutex
	// jobs has the running compactions that began after the older snapshots were closed, and
	// merged the tables that such compactions have written to the last level. They are nil outside
	// a pass over the tables.
	jobs   map[int]bool
	merged map[pebble.TableNum]bool
	// firstRewrite is the output of the first blob file rewrite since the tables were erased, or 0.
	firstRewrite uint64
	rewriteErr   error
}

// Attach connects e to the options with which Pebble is about to be opened. Their event listener
// and their value separation policy, if any, must already be set.
func (e *Eraser) Attach(o *pebble.Options) {
	o.AddEventListener(pebble.EventListener{
		FlushBegin:         e.onFlushBegin,
		FlushEnd:           e.onFlushEnd,
		CompactionBegin:    e.onCompactionBegin,
		CompactionEnd:      e.onCompactionEnd,
		BlobFileRewriteEnd: e.onRewriteEnd,
	})
	if policy := o.Experimental.ValueSeparationPolicy; policy != nil {
		o.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy { return e.override(policy()) }
	}
}

func (e *Eraser) onFlushBegin(pebble.FlushInfo) {
	if e.rotates.Load() {
		e.rotation.Load().force()
	}
}

func (e *Eraser) onFlushEnd(i pebble.FlushInfo) {
	e.rotation.Load().restore()
	e.noteSplits(i.Output)
}

// Running reports whether Run is in progress.
func (e *Eraser) Running() bool { return e.running.Load() }

// Target is an open Pebble instance whose keys are ordered bytewise. It must stay open during Run.
type Target struct {
	DB     *pebble.DB
	FS     vfs.FS
	Dir    string
	Reader sstable.ReaderOptions
	// Write calls fill and applies the batch. It must exclude all other writes meanwhile.
	Write func(fill func(*pebble.Batch) error) error
	// UnusedKey may be deleted at any time. That gives Pebble something to flush.
	UnusedKey []byte

	// FreeBytes, if not nil, returns the disk space that compactions may use.
	FreeBytes func() uint64
	// Save, if not nil, makes a changed State durable.
	Save func(State) error
	// Progress, if not nil, receives the completed and total bytes, and what Run is waiting for.
	Progress func(done, total int64, waiting string)
}

// State identifies an erasure. It contains no keys, and remains valid after a crash.
type State struct {
	// Before is greater than the sequence numbers of the writes that the erasure covers.
	Before uint64 `json:"before"`
	// TablesErased is set once the first condition holds.
	TablesErased bool `json:"tables_erased"`
	// LastOldBlob, unless it is 0, is the greatest number of a blob file that may have such values.
	LastOldBlob uint64 `json:"last_old_blob"`
}

// Begin starts an erasure of all that flush writes to db's tables, and of the earlier writes.
func (e *Eraser) Begin(db *pebble.DB, flush func() error) (State, error) {
	e.unsplit.Store(true)
	if err := flush(); err != nil {
		return State{}, err
	}
	v, err := current(db)
	if err != nil {
		return State{}, err
	}
	return State{Before: v.nextSeqNum()}, nil
}

// run is a call of Eraser.Run.
type run struct {
	*Eraser
	Target
	state State
	// tableBytes and blobBytes are the sizes of the files at the start, and done the part of their
	// sum that has been erased.
	tableBytes, blobBytes, done int64
	contents                    map[pebble.TableNum]tables.Obsolete
	lastOldManifest             uint64
}

// Run completes an erasure.
func (e *Eraser) Run(ctx context.Context, t Target, state State) error {
	e.running.Store(true)
	defer e.running.Store(false)
	r := &run{Eraser: e, Target: t, state: state, contents: map[pebble.TableNum]tables.Obsolete{}}
	v, err := current(t.DB)
	if err != nil {
		return err
	}
	for _, t := range v.tables {
		r.tableBytes += t.size
	}
	for _, b := range v.blobs {
		r.blobBytes += b.size
	}
	for _, step := range []func(context.Context) error{r.eraseTables, r.eraseBlobs, r.replaceManifest, r.awaitDeletion} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return fsutil.SyncDir(r.FS, r.Dir)
}

func (r *run) save() error {
	if r.Save == nil {
		return nil
	}
	return r.Save(r.state)
}

// report reports the progress, which never decreases.
func (r *run) report(done int64, waiting string) {
	total := r.tableBytes + r.blobBytes
	if r.done = min(max(r.done, done), total); r.Progress != nil {
		r.Progress(r.done, total, waiting)
	}
}

// await polls until a condition holds.
func (r *run) await(ctx context.Context, waiting string, holds func() (bool, error)) error {
	for {
		if ok, err := holds(); ok || err != nil {
			return err
		}
		r.report(r.done, waiting)
		if wake.Sleep(ctx, pollInterval) != nil {
			return context.Cause(ctx)
		}
	}
}

// flush makes Pebble change its version. Only then does it rotate its MANIFEST, or reconsider the
// blob files that were too young to be rewritten.
func (r *run) flush(ctx context.Context) error {
	if err := r.Write(func(b *pebble.Batch) error { return b.Delete(r.UnusedKey, nil) }); err != nil {
		return err
	}
	flushed, err := r.DB.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// awaitDeletion waits until each file in the directory is live or deleted. Iterators and
// checkpoints delay the deletion of replaced files.
func (r *run) awaitDeletion(ctx context.Context) error {
	names, err := r.FS.List(r.Dir)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		if number, ok := manifestNumber(name); ok {
			return number > r.lastOldManifest
		}
		return !strings.HasSuffix(name, storefs.TableSuffix) && !strings.HasSuffix(name, storefs.BlobSuffix)
	})
	return r.await(ctx, "readers of the replaced files", func() (bool, error) {
		v, err := current(r.DB)
		if err != nil {
			return false, err
		}
		live := v.files()
		names = slices.DeleteFunc(names, func(name string) bool { return live[name] || !r.exists(name) })
		return len(names) == 0, nil
	})
}

// exists returns false only if a file is known to be absent.
func (r *run) exists(name string) bool {
	_, err := r.FS.Stat(r.FS.PathJoin(r.Dir, name))
	return !errors.Is(err, iofs.ErrNotExist)
}
