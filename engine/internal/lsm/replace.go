package lsm

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// This file replaces key ranges of a store that serves no requests, and frees their disk space.

// settlePoll is how often a wait for Pebble's background work checks for errors.
const settlePoll = 10 * time.Millisecond

// FlushAndSettle waits until the applied batches are in files, and compactions have caught up. A
// caller that applies one batch between calls never enters one of Pebble's write stalls, which
// cannot be cancelled. Unlike Flush, it gives up if the files cannot be written.
func (d *DB) FlushAndSettle() error {
	flushed, err := d.AsyncFlush()
	if err != nil {
		return storeerr.Wrap(err)
	}
	maxDepth := max(d.o.L0Sublevels/2, 1) // a deeper level 0 would soon stall a store in service
	for {
		select {
		case <-flushed:
			flushed = nil
		case <-time.After(settlePoll):
		}
		m := d.Metrics()
		if err := cmp.Or(d.o.Failure.Err(), d.fs.Unwritable()); err != nil {
			return err
		}
		if flushed == nil && (int(m.Levels[0].Sublevels) <= maxDepth || m.Compact.NumInProgress == 0) {
			return nil
		}
	}
}

// Replace atomically and durably replaces a span with the tables at paths, which it takes over. It
// reads only the blocks next to the span. The memtables must be flushed.
func (d *DB) Replace(ctx context.Context, span pebble.KeyRange, paths []string) error {
	if len(paths) == 0 {
		return storeerr.Wrap(d.Excise(ctx, span))
	}
	_, err := d.IngestAndExcise(ctx, paths, nil, nil, span)
	return storeerr.Wrap(err)
}

// SuspendRewrites stops the rewriting of blob files, except during Reclaim. A rewrite frees nothing
// while the remainder of an excised table refers to the file.
func (d *DB) SuspendRewrites() { d.rewriteAfter.Store(math.MaxInt64) }

// Reclaim frees the disk space of replaced spans, until enough returns true or it can free no more.
// A file that extends beyond those spans keeps its size until it is rewritten.
func (d *DB) Reclaim(ctx context.Context, enough func() bool) error {
	if err := d.awaitIdle(ctx, enough); err != nil {
		return err
	}
	for tried := map[string]bool{}; !enough(); {
		first := d.nextRemainder(tried)
		if first == nil {
			return d.rewriteBlobs(ctx, enough)
		}
		// If this table is corrupt or does not fit, the others may still free enough.
		_ = d.Rewrite(ctx, File{Keys: []tables.KeyRange{{First: first}}})
		if err := d.awaitIdle(ctx, enough); err != nil {
			return err
		}
	}
	return nil
}

// nextRemainder returns the first key of a partly excised table and adds it to tried, or nil.
func (d *DB) nextRemainder(tried map[string]bool) []byte {
	v := d.DebugCurrentVersion()
	for level := range v.Levels {
		for m := range v.Levels[level].All() {
			if first := m.Smallest().UserKey; m.Virtual && !tried[string(first)] {
				tried[string(first)] = true
				return first
			}
		}
	}
	return nil
}

func (d *DB) rewriteBlobs(ctx context.Context, enough func() bool) error {
	// Pebble counts the age of a file in whole seconds, and looks for work only after a flush.
	if err := wake.Sleep(ctx, d.o.RewriteAge+time.Second); err != nil {
		return err
	}
	d.rewriteAfter.Store(0)
	defer d.SuspendRewrites()
	if err := d.Delete(keys.SummaryKey, pebble.NoSync); err != nil {
		return storeerr.Wrap(err)
	}
	if err := d.FlushAndSettle(); err != nil {
		return err
	}
	return d.awaitIdle(ctx, enough)
}

// awaitIdle waits until enough returns true, or the size of the files has stopped changing.
func (d *DB) awaitIdle(ctx context.Context, enough func() bool) error {
	const idlePolls = 20 // longer than the gap between two compactions
	errs := d.backgroundErrors.Load()
	for idle := 0; idle < idlePolls && !enough(); idle++ {
		if err := cmp.Or(wake.Sleep(ctx, settlePoll), d.o.Failure.Err()); err != nil {
			return err
		}
		m := d.Metrics()
		failing := d.backgroundErrors.Load() > errs // Pebble retries indefinitely
		if !failing && (m.Compact.NumInProgress > 0 || m.Table.ObsoleteSize+m.BlobFiles.ObsoleteSize > 0) {
			idle = 0
		}
	}
	return nil
}

// LargestRewrite returns about the most that Reclaim writes before it frees anything: one file, or
// a group of overlapping tables in level 0, which Pebble compacts together.
func (d *DB) LargestRewrite() (size uint64) {
	type table struct {
		tables.KeyRange
		size uint64
	}
	var top []table
	v := d.DebugCurrentVersion()
	for m := range v.BlobFiles.All() {
		size = max(size, m.Physical.Size)
	}
	for level := range v.Levels {
		for m := range v.Levels[level].All() {
			if size = max(size, m.Size); level == 0 {
				top = append(top, table{tables.KeyRange{First: m.Smallest().UserKey, Last: m.Largest().UserKey}, m.Size})
			}
		}
	}
	slices.SortFunc(top, func(a, b table) int { return bytes.Compare(a.First, b.First) })
	var group table
	for _, t := range top {
		if bytes.Compare(t.First, group.Last) >= 0 {
			group.size = 0
		}
		if bytes.Compare(t.Last, group.Last) > 0 {
			group.Last = t.Last
		}
		group.size += t.size
		size = max(size, group.size)
	}
	return size
}
