package segment

import (
	"cmp"
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/erase"
	"github.com/cairndb/cairn/engine/search/ann"
	"github.com/cairndb/cairn/engine/wake"
)

// purgePoll is how often a purge checks that the DB is still usable.
const purgePoll = 20 * time.Millisecond

// HasOrigins reports whether any vector field of the segment has an origin; see ann.HasOrigins.
func (d *Disk) HasOrigins() (bool, error) {
	for _, field := range d.vectorFields {
		vectors, err := d.Vectors(field)
		if err != nil || vectors != nil && ann.HasOrigins(vectors) {
			return err == nil, err
		}
	}
	return false, nil
}

// Purge erases the removed segments and the replaced manifests from all files. Calls must not
// overlap.
func (db *DB) Purge(ctx context.Context) error {
	if err := db.enterToWrite(); err != nil {
		return err
	}
	defer db.leave()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go db.cancelWhenUnusable(ctx, cancel)
	state, err := db.eraser.Begin(db.pebble, func() error { return nil }) // all data is ingested
	if err != nil {
		return db.result(err)
	}
	err = db.eraser.Run(ctx, erase.Target{
		DB: db.pebble, FS: db.o.FS, Dir: db.verifier.Dir, Reader: db.verifier.Reader,
		Write: db.writeBatch, UnusedKey: deadKey(0), // segment IDs start at 1
		Progress: func(_, _ int64, _ string) {},
	}, state)
	return cmp.Or(context.Cause(ctx), db.result(err))
}

// cancelWhenUnusable ends a purge that Close is waiting for, or whose flushes Pebble would retry
// indefinitely.
func (db *DB) cancelWhenUnusable(ctx context.Context, cancel context.CancelCauseFunc) {
	for wake.Sleep(ctx, purgePoll) == nil {
		if db.closing.Load() {
			cancel(ErrClosed)
		} else if err := db.Failed(); err != nil {
			cancel(err)
		}
	}
}

// writeBatch implements erase.Target.Write.
func (db *DB) writeBatch(fill func(*pebble.Batch) error) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	b := db.pebble.NewBatch()
	defer func() { _ = b.Close() }()
	if err := fill(b); err != nil {
		return err
	}
	return b.Commit(pebble.NoSync)
}
