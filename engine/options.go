package engine

import (
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/offline"
	"github.com/cairndb/cairn/engine/internal/recordcache"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	wal "github.com/cairndb/cairn/engine/log"
)

// Options configures a store. A zero field selects the default. Options that have a setter on Store
// can be changed while the store is open.
type Options struct {
	// FS is the file system of the data directory. The default is vfs.Default.
	FS vfs.FS
	// CacheBytes is the size of Pebble's block cache. Memtables count against it.
	CacheBytes int64
	// RecordCacheBytes is the size of the record cache, which holds recently read records and
	// written records that are not in Pebble yet. A size that is too small for the written records
	// is raised to the minimum.
	RecordCacheBytes int64
	// RecordCacheLoanBytes is how much of the record cache BorrowMemory may take.
	RecordCacheLoanBytes int64
	// IndexBytes bounds the Bloom filters and block indexes that are kept in memory for point
	// reads. They take about 1.5 bytes per key.
	IndexBytes int64
	// OnIndexBytes is called, from any goroutine, when the memory used by those filters and indexes
	// has changed. The size includes the sketch of a Limit, and the part of IndexBytes that
	// BorrowMemory has taken.
	OnIndexBytes func(bytes int64)
	// BufferedBytes limits how much of the store's files, starting at the top LSM level, is read
	// through the page cache by point reads. The rest are read with direct I/O. The default is all
	// of them; a negative value means none.
	BufferedBytes int64
	// SpareBytes, if not nil, returns the memory that the process currently leaves to the page
	// cache. It replaces BufferedBytes while it is greater.
	SpareBytes func() int64
	// OnCacheFreed, if not nil, is called after the block cache was emptied because reads made no
	// use of it. Its memory is left to the page cache only once it is returned to the system.
	OnCacheFreed func()
	// DiskReads selects how a batch of reads is issued: auto, uring, aio, threads, or sync for one
	// at a time.
	DiskReads string
	// DisableTableReader makes point reads and scans go through Pebble and its block cache, instead
	// of reading the files directly. BufferedBytes and DiskReads then have no effect.
	DisableTableReader bool
	// MemTableBytes is the size of a memtable. Together with MemTables, it bounds the amount of log
	// that recovery replays.
	MemTableBytes int64
	// MemTables is the number of unflushed memtables at which writes stall.
	MemTables int
	// L0Sublevels is the number of L0 sublevels at which writes stall.
	L0Sublevels int
	// Compression is none, fastest, balanced or good.
	Compression string
	// SeparateBytes is the minimum size at which the value of a record or element is stored in a
	// blob file, which compactions do not rewrite.
	SeparateBytes int
	// rewriteAge is the minimum age at which a blob file is rewritten to drop its garbage.
	rewriteAge time.Duration
	// settleTime is how long the data must have stopped shrinking before level 0 is compacted.
	settleTime time.Duration
	// cores is the number of cores among which work is divided, and minPartBytes the least amount of
	// data that is worth waking another core for.
	cores, minPartBytes int
	// Compactions is the maximum number of concurrent compactions.
	Compactions int
	// MaxOpenFiles limits the file descriptors of Pebble's files, including those of the search
	// indexes. The limit is exceeded if it is too small for the files that concurrent compactions
	// write.
	MaxOpenFiles int
	// LogSegmentBytes is the size of a log segment.
	LogSegmentBytes int64
	// LogBacklogBytes is the amount of log retained beyond that needed for recovery. See
	// Store.SetLogBacklog.
	LogBacklogBytes uint64
	// LogRetention retains log by its age, in addition to the backlog. See Store.SetLogRetention.
	LogRetention LogRetention
	// LogDeltas logs only the difference if a write changes a small part of a large value. That
	// needs DeltaFormat. If it is not set, Close drops the log up to its last delta, so that older
	// releases can open the directory.
	LogDeltas bool
	// FreeSpaceReserve is the free disk space below which writes are rejected. See
	// Store.SetFreeSpaceReserve.
	FreeSpaceReserve uint64
	// Packing holds the size limits for packed collections. See Store.SetPacking.
	Packing Packing
	// SyncPolicy is the appendfsync policy. The default is always. See Store.SetSyncPolicy.
	SyncPolicy wal.Policy
	// Databases is the number of logical databases, 1 to 128.
	Databases int
	// ReadOnly opens an existing store without modifying it. All writes are rejected.
	ReadOnly bool
	// OnlySlots lists, in ascending order, the slots that will be read from a ReadOnly store, or is
	// nil for all slots. Open reads some data for each slot.
	OnlySlots []uint16
	// Follow opens the store as a follower of another node's log. See Store.Follow.
	Follow bool
	// SuspendExpiry opens the store with expiry suspended: see Store.SuspendExpiry.
	SuspendExpiry bool
	// Logger receives messages for the operator. If it is nil, they are discarded.
	Logger *slog.Logger
	// Progress is called periodically during long phases of Open, with the completed and total
	// bytes.
	Progress func(phase string, done, total uint64)
	// OnFailure is called once if the store fails permanently and must be reopened. Writes that
	// were acknowledged under the sync policy are safe. OnFailure must not call Close itself.
	OnFailure func(error)
	// OnRecovered is called by Open before the store drops any log, so that it can take a hold. For
	// the server.
	OnRecovered func(*Store)
	// ExpireFields deletes up to limit expired fields of the hash at k, whose live record is r, and
	// returns how many it deleted. This package does not interpret fields; it only tracks the
	// earliest field expiry of each hash.
	ExpireFields func(t *Txn, k Key, r Record, limit int) (n int, err error)
	// Spread, if set, may replace the inline record r of k with an equivalent one that has sub-keys.
	// A transaction that is short of memory calls it between commands. For the server.
	Spread func(t *Txn, k Key, r Record) error
	// Scrubber, if set, returns the function that removes the remains of deleted data from a live
	// value, or nil if the value of r cannot have any. Reclaim calls it for every key. unlink is
	// the inverse of ReclaimOptions.KeepLinks. Set it to types.Scrubber. If r is an inline value of a
	// core type or of JSON, which have no such remains, it may have only its Type.
	Scrubber func(r Record, unlink bool) Scrubber
	// Verify validates the encoding of values, which this package does not interpret. Check calls
	// it for each record. It returns an error if the record is invalid. For a spread value (one
	// that is stored in sub-keys) it also returns a Verifier for the sub-keys, or nil. The Verifier
	// may retain the record.
	Verify func(Record) (Verifier, error)
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
}

// Verifier validates a spread value. Sub is called for each sub-key in ascending order, with slices
// that are valid only during the call, and then End is called. No calls follow an error.
type Verifier interface {
	Sub(sub, value []byte) error
	End() error
}

// DefaultOptions returns the options with every default filled in.
func DefaultOptions() Options {
	return Options{
		FS:               vfs.Default,
		CacheBytes:       256 << 20,
		RecordCacheBytes: 256 << 20,
		IndexBytes:       256 << 20,
		BufferedBytes:    math.MaxInt64,
		DiskReads:        string(diskio.Auto),
		MemTableBytes:    16 << 20,
		MemTables:        8,
		L0Sublevels:      36,
		Compression:      "fastest",
		SeparateBytes:    512,
		settleTime:       5 * time.Second,
		cores:            runtime.GOMAXPROCS(0),
		minPartBytes:     32 << 10,
		rewriteAge:       5 * time.Second,
		Compactions:      max(2, runtime.NumCPU()/2),
		MaxOpenFiles:     1000,
		LogSegmentBytes:  64 << 20,
		FreeSpaceReserve: 256 << 20,
		Packing:          DefaultPacking(),
		SyncPolicy:       wal.Always,
		Databases:        16,
		Logger:           slog.New(slog.DiscardHandler),
		Now:              time.Now,
	}
}

func orDefault[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

func (o *Options) ensureDefaults() error {
	d := DefaultOptions()
	if o.FS == nil {
		o.FS = d.FS
	}
	orDefault(&o.CacheBytes, d.CacheBytes)
	orDefault(&o.RecordCacheBytes, d.RecordCacheBytes)
	orDefault(&o.IndexBytes, d.IndexBytes)
	orDefault(&o.BufferedBytes, d.BufferedBytes)
	orDefault(&o.DiskReads, d.DiskReads)
	orDefault(&o.MemTableBytes, d.MemTableBytes)
	orDefault(&o.MemTables, d.MemTables)
	orDefault(&o.L0Sublevels, d.L0Sublevels)
	orDefault(&o.Compression, d.Compression)
	orDefault(&o.SeparateBytes, d.SeparateBytes)
	orDefault(&o.rewriteAge, d.rewriteAge)
	orDefault(&o.settleTime, d.settleTime)
	orDefault(&o.cores, d.cores)
	orDefault(&o.minPartBytes, d.minPartBytes)
	orDefault(&o.Compactions, d.Compactions)
	orDefault(&o.MaxOpenFiles, d.MaxOpenFiles)
	orDefault(&o.LogSegmentBytes, d.LogSegmentBytes)
	orDefault(&o.FreeSpaceReserve, d.FreeSpaceReserve)
	orDefault(&o.Packing, d.Packing)
	orDefault(&o.Databases, d.Databases)
	orDefault(&o.Logger, d.Logger)
	if o.Now == nil {
		o.Now = d.Now
	}
	if o.Databases < 1 || o.Databases > dbtable.MaxLogical {
		return fmt.Errorf("engine: %d databases: must be 1 to %d", o.Databases, dbtable.MaxLogical)
	}
	if !lsm.IsCompression(o.Compression) {
		return fmt.Errorf("engine: unknown compression %q: must be none, fastest, balanced or good", o.Compression)
	}
	switch diskio.Method(o.DiskReads) {
	case diskio.Auto, diskio.Uring, diskio.AIO, diskio.Threads, syncReads:
	default:
		return fmt.Errorf("engine: unknown method for disk reads %q: must be auto, uring, aio, threads or sync", o.DiskReads)
	}
	if o.MemTableBytes < 64<<10 || o.MemTableBytes > 2<<30 {
		return fmt.Errorf("engine: memtable of %d bytes: must be 64 KiB to 2 GiB", o.MemTableBytes)
	}
	return nil
}

// replayLimit returns the number of undrained log bytes at which a drain starts.
func (o *Options) replayLimit() uint64 { return 2 * uint64(o.MemTables) * uint64(o.MemTableBytes) }

// maxReplay returns the number of unflushed log bytes at which writes stall, which bounds the log
// that recovery replays. It leaves room for the writes that arrive during a drain and its flush.
func (o *Options) maxReplay() uint64 { return 4 * o.replayLimit() }

// tuning returns the parameters from which Pebble's options are derived.
func (o *Options) tuning() lsm.Tuning {
	return lsm.Tuning{
		CacheBytes:    o.CacheBytes,
		MemTableBytes: o.MemTableBytes,
		MemTables:     o.MemTables,
		L0Sublevels:   o.L0Sublevels,
		Compactions:   o.Compactions,
		MaxOpenFiles:  o.MaxOpenFiles,
		Compression:   o.Compression,
		SeparateBytes: o.SeparateBytes,
		RewriteAge:    o.rewriteAge,
		DrainBytes:    min(max(o.RecordCacheBytes, recordcache.MinBytes)/3, int64(o.replayLimit())),
	}
}

// lsmOptions returns the options for opening the Pebble instance in dir without a log or workers.
func (o *Options) lsmOptions(dir datadir.Dir, failure *storeerr.Failure) lsm.Options {
	return lsm.Options{
		Tuning:        o.tuning(),
		FS:            o.FS,
		Dir:           dir.Join(datadir.StoreDir),
		ReadOnly:      o.ReadOnly,
		Logger:        o.Logger,
		Failure:       failure,
		Ballast:       dir.Join(datadir.BallastFile),
		DisableTables: o.DisableTableReader,
		IndexBytes:    o.IndexBytes,
		BufferedBytes: o.BufferedBytes,
		SpareBytes:    o.SpareBytes,
		OnIndexBytes:  o.OnIndexBytes,
		OnCacheFreed:  o.OnCacheFreed,
	}
}

// offline returns the store in dir, for operations that do not open it.
func (o *Options) offline(dir datadir.Dir) *offline.Store {
	return &offline.Store{
		Dir:             dir,
		LogSegmentBytes: o.LogSegmentBytes,
		Logger:          o.Logger,
		Now:             o.Now,
		OpenLSM: func(readOnly bool) (*lsm.DB, error) {
			options := o.lsmOptions(dir, o.newFailure())
			options.ReadOnly = readOnly
			return lsm.Open(options)
		},
	}
}

func (o *Options) progress(phase string, done, total uint64) {
	if o.Progress != nil && total > 0 {
		o.Progress(phase, done, total)
	}
}

// newFailure returns a Failure that is logged and passed to OnFailure.
func (o *Options) newFailure() *storeerr.Failure {
	return storeerr.NewFailure(func(err error) {
		o.Logger.Error("store: failed permanently; rejecting all writes until the cause is fixed and the store is reopened", "err", err)
		if o.OnFailure != nil {
			go o.OnFailure(err)
		}
	})
}

// derivedShare limits the cache of Txn.SetDerived to 1/derivedShare of the record cache's size.
// This memory is in addition to the record cache.
const derivedShare = 8

// MemoryBudget estimates the store's peak memory usage with these options, in bytes: caches,
// memtables, the log's buffer and compactions. It excludes filters and indexes, which grow with the
// data up to IndexBytes.
func (o Options) MemoryBudget() int64 {
	if err := o.ensureDefaults(); err != nil {
		return 0
	}
	mem := o.blocksBudget()
	records := max(o.RecordCacheBytes, recordcache.MinBytes)
	mem += records + records/derivedShare
	mem += 64 << 20 // batches that are being drained
	const fixed, perCompaction = 16 << 20, 8 << 20
	return mem + fixed + int64(o.Compactions)*perCompaction
}

// blocksBudget returns the memory budget of the block cache and the memtables. Memtables are
// reserved in the cache, but can exceed its size.
func (o *Options) blocksBudget() int64 {
	return max(o.CacheBytes, int64(o.MemTables+2)*o.MemTableBytes)
}

// OutsideHeap returns the part of MemoryBudget that is not on the Go heap, and that must be
// subtracted from the limit given to debug.SetMemoryLimit. With cgo, Pebble allocates blocks and
// memtables with the C allocator.
func (o Options) OutsideHeap() int64 {
	if err := o.ensureDefaults(); err != nil || !lsm.UsesC {
		return 0
	}
	return o.blocksBudget()
}

// Packing holds the size limits up to which a collection is packed into its meta record, and other
// limits used by package types. They correspond to the Redis directives named below. Changing them
// does not convert stored collections.
type Packing struct {
	HashEntries, HashValue int // hash-max-listpack-entries, -value (bytes)
	SetInts                int // set-max-intset-entries
	SetEntries, SetValue   int // set-max-listpack-entries, -value (bytes)
	ZSetEntries, ZSetValue int // zset-max-listpack-entries, -value (bytes)
	ListSize               int // list-max-listpack-size: entries, or a size class if negative
	HLLSparseBytes         int // hll-sparse-max-bytes
	StreamNodeBytes        int // stream-node-max-bytes
	StreamNodeEntries      int // stream-node-max-entries

	// StreamMarkSeconds and StreamMarks limit the age and number of a stream's idempotency keys.
	StreamMarkSeconds int // stream-idmp-duration, 0 for the default
	StreamMarks       int // stream-idmp-maxsize, 0 for the default
	// Bytes limits the total size of a packed collection, because every write rewrites all of it.
	Bytes int
}

// DefaultPacking returns Redis's defaults. The value of Bytes was chosen by measurement.
func DefaultPacking() Packing {
	return Packing{
		HashEntries: 512, HashValue: 64,
		SetInts: 512, SetEntries: 128, SetValue: 64,
		ZSetEntries: 128, ZSetValue: 64,
		ListSize: -2, HLLSparseBytes: 3000,
		StreamNodeBytes: 4096, StreamNodeEntries: 100, StreamMarkSeconds: 100, StreamMarks: 100,
		Bytes: 2 << 10,
	}
}

// SetPacking changes the limits for subsequent writes.
func (s *Store) SetPacking(p Packing) { s.packing.Store(&p) }

// Packing returns the store's limits.
func (t *Txn) Packing() *Packing { return t.s.packing.Load() }
