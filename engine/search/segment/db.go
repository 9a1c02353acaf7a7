package segment

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/erase"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/search/resident"
	"github.com/cairndb/cairn/engine/wake"
)

// DBOptions configure a DB. All of them are optional.
type DBOptions struct {
	FS vfs.FS
	// Cache is the block cache to share. Without one, the DB has a small cache of its own.
	Cache *pebble.Cache
	// Centroids decides which centroids stay in memory. Without it, all do.
	Centroids *resident.Cache
	// Codes holds the vector codes that searches read. Without it, they use the block cache.
	Codes  *resident.Pool
	Logger *slog.Logger
	// OnCorruption is called when Corrupted becomes true. It must not block.
	OnCorruption func()
	// ReadOnly leaves the disk unchanged. The DB must exist.
	ReadOnly bool
}

// ErrReadOnly is returned by the methods that would change a read-only DB.
var ErrReadOnly = errors.New("search: the index is read-only")

// DB is the Pebble instance that holds all disk segments. It is safe for concurrent use. The caller
// must have locked the directory.
type DB struct {
	pebble       *pebble.DB
	o            DBOptions
	tempDir      string // holds tables until they are ingested
	tableOptions sstable.WriterOptions
	verifier     tables.Verifier // a template; verify sets the DB on a copy
	files        *lsm.Files
	eraser       erase.Eraser
	tempFiles    atomic.Uint64
	failure      *storeerr.Failure
	corrupted    atomic.Bool

	// users counts the calls that are using Pebble, which panics if it is used after its Close.
	users    atomic.Int64
	closing  atomic.Bool
	idle     chan struct{}
	closeErr error
	closed   sync.Once

	mu sync.Mutex // serializes commits, and guards the following
	// removed holds the segments whose bitmaps the next commit deletes.
	removed map[uint64]bool
	commits int
}

// ErrNoDB indicates that a directory that was opened read-only contains no database.
var ErrNoDB = pebble.ErrDBDoesNotExist

// OpenDB opens or creates the DB in dir. After ErrCorrupt or ErrLayout, the caller can delete dir
// and rebuild the indexes.
func OpenDB(dir string, o DBOptions) (*DB, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Centroids = cmp.Or(o.Centroids, resident.New(math.MaxInt64))
	o.Codes = cmp.Or(o.Codes, resident.NewPool(func(int64) int64 { return 0 }))
	db := &DB{o: o, tempDir: o.FS.PathJoin(dir, "tmp"), idle: make(chan struct{}, 1), removed: map[uint64]bool{}}
	db.failure = storeerr.NewFailure(func(err error) {
		o.Logger.Error("search: failed to update the index files; they accept no writes until they are reopened", "err", err)
	})
	if err := db.open(dir); err != nil {
		return nil, fmt.Errorf("opening %s: %w", dir, err)
	}
	if _, err := db.Manifest(); err != nil {
		_ = db.Close()
		return nil, fmt.Errorf("opening %s: %w", dir, err)
	}
	return db, nil
}

func (db *DB) open(dir string) error {
	if db.o.ReadOnly {
		if _, err := db.o.FS.Stat(dir); err != nil {
			return err
		}
	} else if err := db.prepareDir(dir); err != nil {
		return err
	}
	fs := storefs.New(db.o.FS, storefs.Options{Dir: dir, Failure: db.failure})
	po := db.pebbleOptions(frozenFS{fs, db.failure})
	db.tableOptions = po.MakeWriterOptions(len(po.Levels)-1, po.FormatMajorVersion.MaxTableFormat())
	db.verifier = tables.Verifier{FS: db.o.FS, Dir: dir, Reader: po.MakeReaderOptions()}
	var err error
	db.pebble, err = fs.OpenPebble(po)
	if err == nil {
		db.files = lsm.NewFiles(db.pebble, fs, dir)
		return nil
	}
	// Pebble does not mark all corruption, for example that of its OPTIONS file. Any error that
	// does not come from the operating system is caused by the contents of the files.
	_, system := errors.AsType[syscall.Errno](err)
	if db.Failed() == nil && (!system || errors.Is(err, iofs.ErrNotExist)) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return storeerr.Wrap(err)
}

// prepareDir creates the directory, and deletes the tables of unfinished builds.
func (db *DB) prepareDir(dir string) error {
	fs := db.o.FS
	if err := fs.RemoveAll(db.tempDir); err != nil {
		return err
	}
	if err := cmp.Or(fsutil.Mkdir(fs, dir, 0o700), fsutil.Mkdir(fs, db.tempDir, 0o700)); err != nil {
		return err
	}
	if err := db.probeSpace(); err != nil {
		return err
	}
	return fsutil.SyncDir(fs, fs.PathDir(dir))
}

// probeSpace fails if the disk is full. An attempt to open Pebble would then have to be abandoned,
// which leaks its goroutines and files.
func (db *DB) probeSpace() error {
	path := db.o.FS.PathJoin(db.tempDir, "probe")
	f, err := db.o.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 256<<10))
	return cmp.Or(err, f.Close(), db.o.FS.Remove(path))
}

func (db *DB) pebbleOptions(fs vfs.FS) *pebble.Options {
	po := &pebble.Options{
		FS:           fs,
		Cache:        db.o.Cache,
		Logger:       pebbleLogger{db},
		ReadOnly:     db.o.ReadOnly,
		DisableWAL:   true,
		MemTableSize: 64 << 10, // written only by Purge
		MaxOpenFiles: 512,
		// Pebble would retry a failed job indefinitely, so its background jobs are disabled. Commit
		// compacts the tables that overlap, directly into the last level.
		DisableAutomaticCompactions: true,
		DisableTableStats:           true,
		LBaseMaxBytes:               1 << 50,
		L0StopWritesThreshold:       1 << 20,
		MaxManifestFileSize:         1 << 20, // keeps a start fast
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) { db.o.Logger.Warn("search: background job failed", "err", err) },
			DataCorruption:  func(i pebble.DataCorruptionInfo) { db.setCorrupted(fmt.Errorf("%s: %w", i.Path, i.Details)) },
		},
	}
	// Without a WAL, an ingestion that waits behind the memtable of a purge would not be durable.
	po.Experimental.DisableIngestAsFlushable = func() bool { return true }
	po.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionFastest })
	for i := range po.Levels {
		po.Levels[i].BlockSize = 8 << 10
		po.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		po.Levels[i].FilterType = pebble.TableFilter
	}
	tables.SetFormat(po)
	db.eraser.Attach(po)
	po.EnsureDefaults()
	return po
}

// Failed returns an error once Pebble has failed to write its MANIFEST or to sync a directory. The
// write that failed may have been applied. Reads continue to work, but all writes fail until the DB
// is reopened.
func (db *DB) Failed() error { return db.failure.Err() }

// result returns the outcome of a write for which Pebble returned err.
func (db *DB) result(err error) error { return cmp.Or(db.Failed(), storeerr.Wrap(err)) }

// Corrupted reports whether a read has found a corrupt, missing or unreadable file.
func (db *DB) Corrupted() bool { return db.corrupted.Load() }

// Files returns the live files, and a function that makes Corrupted true.
func (db *DB) Files() (files *lsm.Files, discard func(error)) { return db.files, db.setCorrupted }

func (db *DB) setCorrupted(err error) {
	if db.corrupted.Swap(true) {
		return
	}
	db.o.Logger.Error("search: failed to read an index file", "err", err)
	if db.o.OnCorruption != nil {
		db.o.OnCorruption()
	}
}

// readError translates the error of a read. Pebble reports neither a bad sector nor a file that was
// truncated while it was open as corruption, but they are just as permanent.
func (db *DB) readError(err error) error {
	if err == nil || LacksResources(err) {
		return storeerr.Wrap(err)
	}
	db.setCorrupted(err)
	return fmt.Errorf("%w: search index: %w", ErrCorrupt, err)
}

// LacksResources reports whether an error is caused by a lack of system resources, and not by the
// contents of the files.
func LacksResources(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return errno == syscall.ENOSPC || errno == syscall.EMFILE || errno == syscall.ENFILE || errno == syscall.ENOMEM
}

// enter must be called before each use of Pebble. If it succeeds, leave must be called afterwards.
// Calls may be nested.
func (db *DB) enter() error {
	if db.users.Add(1); db.closing.Load() {
		db.leave()
		return ErrClosed
	}
	return nil
}

func (db *DB) enterToWrite() error {
	if db.o.ReadOnly {
		return ErrReadOnly
	}
	if err := db.Failed(); err != nil {
		return err
	}
	return db.enter()
}

func (db *DB) leave() {
	if db.users.Add(-1) == 0 && db.closing.Load() {
		wake.Notify(db.idle)
	}
}

// Close waits for the running calls, and makes later ones fail with ErrClosed, including those of
// readers. It is idempotent.
func (db *DB) Close() error {
	db.closed.Do(func() {
		db.closing.Store(true)
		for db.users.Load() > 0 {
			<-db.idle
		}
		db.files.Close()
		db.closeErr = storeerr.Wrap(db.pebble.Close())
	})
	return db.closeErr
}

// Checkpoint creates dir, which must not exist, as a durable copy of the last commit. Tables are
// hard links where possible.
func (db *DB) Checkpoint(dir string) error {
	if err := db.enterToWrite(); err != nil {
		return err
	}
	defer db.leave()
	return db.result(db.pebble.Checkpoint(dir))
}

// pointReads makes lookups use the Bloom filters of the last level, which Pebble's Get skips.
var pointReads = &pebble.IterOptions{UseL6Filters: true}

// get calls fn with the value of a key, if it exists. The value is valid during the call.
func (db *DB) get(key []byte, fn func(value []byte) error) (found bool, err error) {
	it, err := db.newIter(pointReads)
	if err != nil {
		return false, err
	}
	defer db.closeIter(it, &err)
	if !it.SeekPrefixGE(key) {
		return false, nil
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return false, db.readError(err)
	}
	return true, fn(value)
}

// scan calls fn for the keys in [from, to), until fn returns false. The arguments of fn are valid
// during the call.
func (db *DB) scan(from, to []byte, fn func(key, value []byte) (more bool)) (err error) {
	if bytes.Compare(from, to) >= 0 {
		return nil
	}
	it, err := db.newIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer db.closeIter(it, &err)
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil || !fn(it.Key(), value) {
			return db.readError(err)
		}
	}
	return nil
}

// verify verifies every block of the tables that have keys in [from, to).
func (db *DB) verify(ctx context.Context, from, to []byte) error {
	if err := db.enter(); err != nil {
		return err
	}
	defer db.leave()
	v := db.verifier
	v.DB = db.pebble
	failed, err := v.Run(ctx, from, to)
	for name, cause := range failed {
		err = errors.Join(err, db.readError(fmt.Errorf("file %s: %w", name, cause)))
	}
	return err
}

func (db *DB) newIter(o *pebble.IterOptions) (*pebble.Iterator, error) {
	if err := db.enter(); err != nil {
		return nil, err
	}
	it, err := db.pebble.NewIter(o)
	if err != nil {
		db.leave()
	}
	return it, storeerr.Wrap(err)
}

// closeIter stores the iterator's error in *err, unless that holds one.
func (db *DB) closeIter(it *pebble.Iterator, err *error) {
	*err = cmp.Or(*err, db.readError(it.Close()))
	db.leave()
}
