package lsm

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
)

// noteCorrupt logs, counts and reports a file in which a read has found corruption.
func (d *DB) noteCorrupt(path string, err error) {
	d.CountCorrupt(path)
	d.readFailed(path)
	if d.ShouldLog(path) {
		d.o.Logger.Error("store: corrupt file", "path", path, "err", err)
	}
}

// CountCorrupt adds a file to Stats.Corruptions, unless it has been counted before.
func (d *DB) CountCorrupt(path string) {
	if _, known := d.corruptFiles.Swap(path, true); !known {
		d.corruptions.Add(1)
	}
}

func (d *DB) readFailed(path string) {
	if d.o.OnReadError != nil {
		d.o.OnReadError(path)
	}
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
