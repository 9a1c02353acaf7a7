package erase

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/wake"
)

// Compactions carry separated values by reference, so an obsolete value stays in its blob file. The
// file is erased in one of two ways:
//
//   - Pebble rewrites it, which is sequential and needs space for only one file. Pebble cannot be
//     told which file to rewrite, but only to tolerate no garbage. It starts with the files that
//     have the most, and only while no table is due, so writes can postpone a file indefinitely.
//   - Compactions copy the live values of all tables that refer to it. That is used for a small
//     amount of data, and if the rewrites make no progress.
const (
	maxCopyBytes = 64 << 20
	// rewriteTimeout is how long the rewrites may make no progress.
	rewriteTimeout = 2 * time.Minute
	// flushInterval is how often run.flush prompts Pebble while it is idle.
	flushInterval = 3 * time.Second
	blobPoll      = 250 * time.Millisecond
)

func (e *Eraser) override(p pebble.ValueSeparationPolicy) pebble.ValueSeparationPolicy {
	if e.rewritesBlobs.Load() && p.TargetGarbageRatio < 1 { // 1 suspends rewrites after corruption
		p.TargetGarbageRatio = 0
	}
	if e.copiesValues.Load() {
		p.MaxBlobReferenceDepth = 0
	}
	return p
}

func (e *Eraser) onRewriteEnd(i pebble.BlobFileRewriteInfo) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case i.Err == nil && e.firstRewrite == 0:
		e.firstRewrite = uint64(i.Output.DiskFileNum)
	case i.Err != nil && !errors.Is(i.Err, pebble.ErrCancelledCompaction):
		e.rewriteErr = i.Err
	}
}

// oldBlobs has the blob files that may hold values to erase, by ID.
type oldBlobs map[uint64]*blobFile

// eraseBlobs establishes the second condition. No table refers to a value to erase any longer.
func (r *run) eraseBlobs(ctx context.Context) error {
	r.mu.Lock()
	r.firstRewrite, r.rewriteErr = 0, nil
	r.mu.Unlock()
	v, err := current(r.DB)
	if err != nil {
		return err
	}
	old := oldBlobs(v.blobs)
	if err := r.rewriteBlobs(ctx, old); err != nil || len(old) == 0 {
		return err
	}
	r.copiesValues.Store(true)
	defer r.copiesValues.Store(false)
	return r.compactAll(ctx, func(t *table) (bool, error) { return old.usedBy(t), nil })
}

// rewriteBlobs lets Pebble rewrite the old files for as long as that is the better way.
func (r *run) rewriteBlobs(ctx context.Context, old oldBlobs) error {
	defer r.rewritesBlobs.Store(false)
	for progressed, flushed := time.Now(), (time.Time{}); time.Since(progressed) < rewriteTimeout; {
		before := len(old)
		v, err := r.update(old)
		if err != nil || old.copyBytes(v) <= maxCopyBytes {
			return err
		}
		if r.rewritesBlobs.Store(true); len(old) < before {
			progressed = time.Now()
		}
		if time.Since(flushed) >= flushInterval && r.DB.Metrics().Compact.NumInProgress == 0 {
			if err := r.flush(ctx); err != nil {
				return err
			}
			flushed = time.Now()
		}
		if wake.Sleep(ctx, blobPoll) != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

// update removes the erased files from old, and returns the current version.
func (r *run) update(old oldBlobs) (*version, error) {
	r.mu.Lock()
	first, err := r.firstRewrite, r.rewriteErr
	r.mu.Unlock()
	if err != nil {
		return nil, err
	}
	// The first rewrite may have begun while tables still referred to the values to erase. Pebble
	// runs one at a time, so the later ones have not.
	if r.state.LastOldBlob == 0 && first != 0 {
		r.state.LastOldBlob = first
		for _, b := range old {
			r.state.LastOldBlob = max(r.state.LastOldBlob, b.number)
		}
		if err := r.save(); err != nil {
			return nil, err
		}
	}
	v, err := current(r.DB)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(old, func(id uint64, _ *blobFile) bool {
		b := v.blobs[id]
		return b == nil || b.garbage == 0 || r.state.LastOldBlob != 0 && b.number > r.state.LastOldBlob
	})
	done := r.tableBytes + r.blobBytes
	for _, b := range old {
		done -= b.size
	}
	r.report(done, "")
	return v, nil
}

func (old oldBlobs) usedBy(t *table) bool {
	return slices.ContainsFunc(t.blobs, func(id uint64) bool { return old[id] != nil })
}

// copyBytes returns the size of the tables that refer to the old files, with all their values.
func (old oldBlobs) copyBytes(v *version) (size int64) {
	for i := range v.tables {
		if t := &v.tables[i]; old.usedBy(t) {
			size += t.size + t.valueSize
		}
	}
	return size
}
