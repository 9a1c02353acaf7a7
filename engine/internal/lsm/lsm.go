// Package lsm configures and runs Pebble for the engine: without Pebble's own WAL, on the file
// system of package storefs, with paced compactions, and with the table set that serves point
// reads. It holds all of Pebble's tuning, and counts and logs Pebble's events.
package lsm

import (
	"context"
	"encoding/binary"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/compaction"
	"github.com/cairndb/cairn/engine/internal/erase"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// Options configure a DB.
type Options struct {
	Tuning
	// FS is the file system that holds Dir, the directory of Pebble's files.
	FS  vfs.FS
	Dir string
	// ReadOnly leaves the disk unchanged. Writes are accepted, but are kept in memory.
	ReadOnly bool
	// Logger receives messages for the operator.
	Logger *slog.Logger
	// Failure is set by a fatal error of Pebble. Once it is set, no file is modified.
	Failure *storeerr.Failure
	// OnReadError is called with a file that a read has found to be corrupt or unreadable. It may
	// be nil, and must not block.
	OnReadError func(path string)

	// Log, Ballast and Lagging are optional. See storefs.Options.
	Log     *wal.Log
	Ballast string
	Lagging *atomic.Bool
	// LowSpace is set while the disk is nearly full. It may be nil.
	LowSpace *atomic.Bool
	// Load returns the load by which compactions are paced. It may be nil. It is called under
	// Pebble's locks, and may be called before Open returns.
	Load func() compaction.Load

	// DisableTables makes all reads go through Pebble.
	DisableTables bool
	// These configure the table set. See engine.Options.
	IndexBytes    int64
	BufferedBytes int64
	SpareBytes    func() int64
	OnIndexBytes  func(bytes int64)
	OnCacheFreed  func()
}

// DB is an open Pebble instance. While its table set is in use, all writes must go through ApplyAt.
type DB struct {
	*pebble.DB
	o  Options
	fs *storefs.FS
	// limitedFS is Options.FS, with the limit on open files.
	limitedFS vfs.FS
	// comparer is the comparer that the store was created with.
	comparer *pebble.Comparer
	cache    *pebble.Cache
	tables   *tables.Set
	files    *Files
	flushed  chan struct{}
	flatten  chan struct{} // see FlattenIfNeeded

	idleCache idleCacheDetector // used by the table loader
	eraser    erase.Eraser
	scheduler atomic.Pointer[compaction.Scheduler]

	applyMu   sync.RWMutex  // held by writeExclusively, and shared by all other writes
	excisions atomic.Uint64 // see Snapshot

	smallVolume        bool // see Partitions
	pacingSuspended    atomic.Bool
	deferredUntil      atomic.Int64          // see DeferCompactions
	bounded, nearLimit atomic.Bool           // see SetBounded and SetNearLimit
	partitionEnds      atomic.Pointer[[]int] // see Repartition
	// rewriteAfter is the earliest time for the next blob file rewrite, by wake.Nanos.
	rewriteAfter      atomic.Int64
	logLimiter        logLimiter
	corruptFiles      sync.Map // the paths that corruptions counts
	compactionFailure atomic.Pointer[compactionFailure]

	changes, metricsCalls, backgroundErrors, corruptions atomic.Uint64
}

// Close closes Pebble without flushing it.
func (d *DB) Close() error {
	d.fs.StopWaiting()
	d.files.Close()
	return d.DB.Close()
}

// Files returns the live files.
func (d *DB) Files() *Files { return d.files }

// Cache returns the block cache. It is valid until Close.
func (d *DB) Cache() *pebble.Cache { return d.cache }

// FS returns the file system that Pebble uses.
func (d *DB) FS() *storefs.FS { return d.fs }

// LimitedFS returns Options.FS for another Pebble instance, whose tables then share the descriptors
// of this one.
func (d *DB) LimitedFS() vfs.FS { return d.limitedFS }

// VerifyTables verifies every block of every table. It returns the errors by file name.
func (d *DB) VerifyTables(ctx context.Context, progress func(done, total int64)) (map[string]error, error) {
	v := tables.Verifier{DB: d.DB, FS: d.fs.Unwrap(), Dir: d.o.Dir, Reader: d.readerOptions(), Progress: progress}
	return v.Run(ctx, nil, nil)
}

// Tables returns the table set for point reads, or nil if they must all go through Pebble.
func (d *DB) Tables() *tables.Set { return d.tables }

// RunTableLoader keeps the table set up to date until stop is closed.
func (d *DB) RunTableLoader(stop <-chan struct{}) {
	if d.tables != nil {
		slice := timeslice.New(d.o.Lagging)
		d.tables.Run(d.DB, stop, slice.Step)
	}
}

// Flushed returns a channel that is ready if a memtable was flushed since the last receive.
func (d *DB) Flushed() <-chan struct{} { return d.flushed }

// ApplyAt applies b and, in the same batch, stores the log offset off. stamp is the node-local key
// under which the offset is stored, such as keys.AppliedKey.
func (d *DB) ApplyAt(b *pebble.Batch, stamp []byte, off uint64) error {
	op := b.SetDeferred(len(stamp), 8)
	copy(op.Key, stamp)
	binary.BigEndian.PutUint64(op.Value, off)
	if err := op.Finish(); err != nil {
		return storeerr.Wrap(err)
	}
	d.applyMu.RLock()
	defer d.applyMu.RUnlock()
	return d.apply(b)
}

func (d *DB) apply(b *pebble.Batch) error {
	if d.tables != nil {
		return storeerr.Wrap(d.tables.Apply(d.DB, b))
	}
	return storeerr.Wrap(d.Apply(b, pebble.NoSync))
}

// SuspendPacing sets whether compactions run at full speed regardless of the load.
func (d *DB) SuspendPacing(suspend bool) { d.pacingSuspended.Store(suspend) }

// DeferCompactions keeps compactions from starting for the given time, which replaces any earlier
// one. It has no effect while L0 is deep or disk space is low.
func (d *DB) DeferCompactions(by time.Duration) { d.deferredUntil.Store(wake.Nanos() + int64(by)) }

// CompactionLoad returns the load by which compactions are paced.
func (d *DB) CompactionLoad() compaction.Load {
	if d.o.Load == nil {
		return compaction.Load{}
	}
	load := d.o.Load()
	needsSpace := d.lowSpace() || d.nearLimit.Load()
	deferred := !needsSpace && load.Depth < d.o.L0Sublevels/2 && wake.Nanos() < d.deferredUntil.Load()
	load.Paused = deferred || d.compactionsPaused()
	// The sweeper suspends pacing to get its turn, which would never come during an erasure.
	load.Reclaiming = load.Reclaiming || needsSpace || d.pacingSuspended.Load() && !d.eraser.Running()
	return load
}

func (d *DB) lowSpace() bool { return d.o.LowSpace != nil && d.o.LowSpace.Load() }

// Stats counts events since Open.
type Stats struct {
	Changes          uint64 // finished flushes and compactions
	BackgroundErrors uint64
	Corruptions      uint64 // files that were found to be corrupt
	MetricsCalls     uint64
}

// Stats returns the event counts. Unlike Metrics, it is cheap and may be called after Close.
func (d *DB) Stats() Stats {
	return Stats{
		Changes:          d.changes.Load(),
		BackgroundErrors: d.backgroundErrors.Load(),
		Corruptions:      d.corruptions.Load(),
		MetricsCalls:     d.metricsCalls.Load(),
	}
}

// Metrics returns Pebble's metrics. Computing them visits every level.
func (d *DB) Metrics() *pebble.Metrics {
	d.metricsCalls.Add(1)
	return d.DB.Metrics()
}

// DiskUsage returns the size of Pebble's files. Pebble does not initialize BlobFiles.Local.LiveSize
// when it opens a store, so DiskSpaceUsage omits the existing blob files and wraps around when they
// are deleted. BlobFiles.LiveSize is correct, and all our files are local.
func DiskUsage(m *pebble.Metrics) uint64 {
	return m.DiskSpaceUsage() - m.BlobFiles.Local.LiveSize + m.BlobFiles.LiveSize
}
