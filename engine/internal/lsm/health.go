package lsm

import (
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"

	"github.com/cairndb/cairn/engine/internal/storeerr"
)

// noteCorrupt logs a corrupt file, and counts it the first time.
func (d *DB) noteCorrupt(path string, err error) {
	if _, known := d.corruptFiles.Swap(path, d.fileVersion(path)); !known {
		d.corruptions.Add(1)
	}
	if d.ShouldLog(path) {
		d.o.Logger.Error("store: corrupt file", "path", path, "err", err)
	}
}

// fileVersion distinguishes files that have had the same path. The store never reuses a name, but
// rebuilt search indexes do.
func (d *DB) fileVersion(path string) int64 {
	if d.o.FS.PathDir(path) != d.o.Dir {
		if info, err := d.o.FS.Stat(path); err == nil {
			return info.ModTime().UnixNano()
		}
	}
	return 0
}

// CorruptFiles returns the sorted paths of the files that were found to be corrupt and still exist.
func (d *DB) CorruptFiles() (paths []string) {
	for key, version := range d.corruptFiles.Range {
		path, _ := key.(string)
		if _, err := d.o.FS.Stat(path); !errors.Is(err, iofs.ErrNotExist) && version == d.fileVersion(path) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// Verify verifies the file at path, which is the file at original, a link to it or a copy of it.
// The result determines whether CorruptFiles lists original.
func (d *DB) Verify(ctx context.Context, path, original string) error {
	err := VerifyFile(ctx, d.o.FS, path)
	if err == nil {
		d.corruptFiles.Delete(original)
	} else if errors.Is(err, storeerr.ErrCorrupt) {
		d.noteCorrupt(original, err)
	}
	return err
}

// Checkpoint creates a checkpoint in dir. Pebble parses the MANIFEST and OPTIONS files to copy
// them, but does not report their corruption as such.
func (d *DB) Checkpoint(ctx context.Context, dir string) error {
	err := d.DB.Checkpoint(dir)
	if err == nil {
		return nil
	}
	if found, peekErr := pebble.Peek(d.o.Dir, d.o.FS); peekErr == nil {
		suspect := found.OptionsFilename
		if record.IsInvalidRecord(err) {
			suspect = found.ManifestFilename
		}
		if cause := d.Verify(ctx, suspect, suspect); errors.Is(cause, storeerr.ErrCorrupt) {
			return cause
		}
	}
	return storeerr.Wrap(err)
}

// compactionPause is the delay after a compaction has failed to read its input. Pebble would retry
// a compaction of level 0 immediately and indefinitely.
const compactionPause = time.Second

// compactionFailure is the most recent error of a compaction.
type compactionFailure struct {
	err error
	// retryAt is the earliest start of the next compaction.
	retryAt time.Time
	// succeededAt is when the latest compaction after the failure succeeded, or zero.
	succeededAt time.Time
}

// noteCompaction records the result of a compaction. Pebble's mutex serializes the calls.
func (d *DB) noteCompaction(err error) {
	switch last := d.compactionFailure.Load(); {
	case err == nil && last != nil:
		d.compactionFailure.Store(&compactionFailure{err: last.err, succeededAt: time.Now()})
	case err != nil && !errors.Is(err, pebble.ErrCancelledCompaction):
		f := &compactionFailure{err: err}
		if info := pebble.ExtractDataCorruptionInfo(err); info != nil {
			f.err = fmt.Errorf("%w: file %s", storeerr.ErrCorrupt, d.o.FS.PathBase(info.Path))
		}
		if d.fs.Unwritable() == nil { // storefs has already delayed a write error
			f.retryAt = time.Now().Add(compactionPause)
		}
		d.compactionFailure.Store(f)
	}
}

func (d *DB) compactionsPaused() bool {
	f := d.compactionFailure.Load()
	return f != nil && time.Now().Before(f.retryAt)
}

// CompactionError returns an error if waiting for a full level 0 to shrink is futile. That is the
// case if the last compaction has failed, or if Pebble has stopped compacting because it avoids the
// inputs of an earlier failure.
func (d *DB) CompactionError(m *pebble.Metrics) error {
	f := d.compactionFailure.Load()
	if f == nil || !f.succeededAt.IsZero() && (m.Compact.NumInProgress > 0 || time.Since(f.succeededAt) < compactionPause) {
		return nil
	}
	return fmt.Errorf("level 0 is full and compactions are failing: %w", f.err)
}
