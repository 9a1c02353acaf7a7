// Package storefs is the file system that Pebble uses. It provides six guarantees:
//
//   - The log is synced before every write to a MANIFEST, so that Pebble is never ahead of the log
//     after a crash. Waiting for the MANIFEST's sync would be too late, because the operating
//     system may write back a page at any time.
//   - The directory entry of a new MANIFEST is durable before Pebble's marker file refers to it.
//     Pebble syncs the directory only after it creates the marker, and the two entries may reach
//     the disk in either order.
//   - A full disk does not fail a MANIFEST write, which would be fatal to Pebble. The ballast file
//     is deleted to free space.
//   - Errors are returned after a delay, because Pebble retries a failed flush or compaction
//     immediately and indefinitely.
//   - A corrupt blob file (blobs.go) or a failed blob file write (outputs.go) results in an error
//     rather than terminating the process.
//   - A failed directory sync while a marker file is moved also results in an error (marker.go).
package storefs

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/search/guard"
)

// Options configure an FS.
type Options struct {
	// Dir is the directory of Pebble's files.
	Dir string
	// Log is synced before each write to a MANIFEST. It is nil if Pebble cannot get ahead of it.
	Log *wal.Log
	// Unlogged is set if no log could repeat the changes to the store. See watermark.go.
	Unlogged bool
	// Ballast is the path of the file that is deleted if the disk is too full for the MANIFEST.
	Ballast string
	// Lagging is passed to timeslice.New for flushes and compactions.
	Lagging *atomic.Bool
	// RewritePacer, if not nil, is called at the start of each phase of a blob file rewrite. Unless it
	// returns nil, its result is called before each block is read or written.
	RewritePacer func() (pace func())
	// TablePacer is like RewritePacer, for each new table.
	TablePacer func() (pace func())
	// Gradual, if not nil, reports whether the latency of reads takes priority; see gradual.go.
	Gradual func() bool
	// Failure makes every write fail once it is set.
	Failure *storeerr.Failure
	// OnCorrupt is called for a corrupt blob file. It may be nil.
	OnCorrupt func(path string, err error)
	// OnReadError is called if a file cannot be opened or read. It may be nil.
	OnReadError func(path string)
}

// FS is a vfs.FS with the guarantees that the package comment lists.
type FS struct {
	vfs.FS
	o Options

	// full is set when a write fails because the disk is full, until ClearFull.
	full atomic.Bool
	// writeErr is the first write error since Pebble's last successful job. Pebble retries
	// indefinitely.
	writeErr atomic.Pointer[error]
	failedAt atomic.Pointer[time.Time] // of the last write error
	manifest atomic.Pointer[Manifest]
	// stop cancels the wait for the log.
	stop      chan struct{}
	stopOnce  sync.Once
	abandoned atomic.Bool

	// rewriting is the blob file that Pebble is rewriting, or has last rewritten.
	rewriting atomic.Pointer[string]
	// See outputs.go. blobsFailed counts the blob files that could not be finished, and badRewrite
	// is set if the output of the current rewrite is among them. rewritten is closed when that
	// output is complete or abandoned; it is nil if there is no rewrite.
	blobsFailed atomic.Uint64
	badRewrite  atomic.Bool
	rewritten   atomic.Pointer[chan struct{}]
	// rewriteWaiters counts the jobs that wait for rewritten.
	rewriteWaiters atomic.Int32
}

// New wraps a file system.
func New(disk vfs.FS, o Options) *FS { return &FS{FS: disk, o: o, stop: make(chan struct{})} }

// The suffixes of Pebble's data files.
const (
	TableSuffix = ".sst"
	BlobSuffix  = ".blob"
)

// ErrUnwritable wraps the write error that Pebble is retrying.
var ErrUnwritable = errors.New("engine: the store's files cannot be written")

var errStoreFailed = errors.New("engine: the store has failed and writes no more files")

// ErrorPause is the delay before a write error is returned.
const ErrorPause = 100 * time.Millisecond

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, wal.ErrNoSpace)
}

// check records a write error, and returns it after a delay.
func (fs *FS) check(err error) error {
	if err == nil {
		return nil
	}
	if isDiskFull(err) {
		fs.full.Store(true)
	}
	fs.failedAt.Store(new(time.Now()))
	fs.writeErr.CompareAndSwap(nil, &err)
	time.Sleep(ErrorPause)
	return err
}

// Unwritable returns an error if Pebble currently cannot write its files.
func (fs *FS) Unwritable() error {
	if p := fs.writeErr.Load(); p != nil {
		return fmt.Errorf("%w: %w", ErrUnwritable, *p)
	}
	return nil
}

// FailedRecently reports whether a write has failed in the last few seconds. Unwritable outlasts
// the fault if the job is not retried, as with a checkpoint of an idle store.
func (fs *FS) FailedRecently() bool {
	at := fs.failedAt.Load()
	return at != nil && time.Since(*at) < 5*time.Second
}

// Succeeded records that a background job of Pebble has succeeded, which resets Unwritable.
func (fs *FS) Succeeded() { fs.writeErr.Store(nil) }

// Full reports whether a write has failed because the disk was full, since the last ClearFull.
func (fs *FS) Full() bool { return fs.full.Load() }

// ClearFull resets Full, after the caller has found free disk space.
func (fs *FS) ClearFull() { fs.full.Store(false) }

// OpenPebble opens Pebble in Options.Dir, and abandons the attempt at the first failure. A logger
// whose Fatalf returns makes Pebble retry indefinitely, and only blocking its writes stops that.
func (fs *FS) OpenPebble(o *pebble.Options) (*pebble.DB, error) {
	var db *pebble.DB
	opened := make(chan error, 1)
	go func() {
		var err error
		defer func() { opened <- err }()
		defer guard.Recover(&err) // a panic on corrupt files would recur at every start
		db, err = pebble.Open(fs.o.Dir, o)
		if failed := fs.o.Failure.Err(); failed != nil {
			if err == nil {
				_ = db.Close()
			}
			err = failed
		}
	}()
	select {
	case err := <-opened:
		if err != nil {
			return nil, err
		}
		return db, nil
	case <-fs.o.Failure.Done():
		fs.abandoned.Store(true)
		return nil, fs.o.Failure.Err()
	}
}

// checkFailed returns an error if no more writes are allowed.
func (fs *FS) checkFailed() error {
	if fs.abandoned.Load() {
		select {} // nothing waits for this goroutine
	}
	if fs.o.Failure.Err() != nil {
		time.Sleep(ErrorPause)
		return errStoreFailed
	}
	return nil
}

// Lock is a no-op, because the entire data directory is already locked.
func (fs *FS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// StopWaiting makes MANIFEST writes fail instead of waiting for a log that has no disk space, so
// that the store can close. It is idempotent.
func (fs *FS) StopWaiting() { fs.stopOnce.Do(func() { close(fs.stop) }) }

func (fs *FS) wrap(name string, f vfs.File, c vfs.DiskWriteCategory, err error) (vfs.File, error) {
	if err != nil {
		return nil, fs.check(err)
	}
	if fs.isManifest(name) {
		return &manifestFile{File: f, fs: fs, path: name}, nil
	}
	if strings.HasPrefix(fs.PathBase(name), markerPrefix) {
		return &markerFile{File: f, fs: fs, dir: fs.PathDir(name)}, nil
	}
	return fs.output(name, f, c), nil
}

// Create implements vfs.FS.
func (fs *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := fs.checkFailed(); err != nil {
		return nil, err
	}
	if c == rewriteCategory {
		if err := fs.beforeRewrite(); err != nil {
			return nil, err
		}
	}
	f, err := fs.FS.Create(name, c)
	if err == nil && fs.isManifest(name) {
		if err := fsutil.SyncDir(fs.FS, fs.PathDir(name)); err != nil {
			_ = f.Close()
			return nil, fs.check(err)
		}
	}
	return fs.wrap(name, f, c, err)
}

// Remove implements vfs.FS. It deletes nothing after a failure: Pebble would delete the tables of a
// failed MANIFEST update, although that update may have reached the disk.
func (fs *FS) Remove(name string) error {
	if fs.o.Failure.Err() != nil {
		return errStoreFailed
	}
	if isDataFile(name) && fs.gradual() {
		return fs.removeGradually(name)
	}
	return fs.FS.Remove(name)
}

// Open implements vfs.FS.
func (fs *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if strings.HasSuffix(name, BlobSuffix) {
		f, err := fs.openBlob(name, opts)
		if err != nil {
			return nil, err
		}
		return f, nil
	}
	if strings.HasSuffix(name, TableSuffix) {
		return fs.openInput(name, opts)
	}
	return fs.FS.Open(name, opts...)
}

func (fs *FS) isManifest(name string) bool {
	return strings.HasPrefix(fs.PathBase(name), ManifestPrefix)
}

// OpenReadWrite implements vfs.FS.
func (fs *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, opts...)
	return fs.wrap(name, f, c, err)
}

// ReuseForWrite implements vfs.FS.
func (fs *FS) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(oldname, newname, c)
	return fs.wrap(newname, f, c, err)
}

// Unwrap implements vfs.FS.
func (fs *FS) Unwrap() vfs.FS { return fs.FS }

// syncLog makes the log durable. While the log waits for disk space, this blocks Pebble's flush.
func (fs *FS) syncLog() error {
	for fs.o.Log != nil {
		err := fs.o.Log.Sync()
		if !errors.Is(err, wal.ErrStalled) {
			return err
		}
		select {
		case <-fs.stop:
			return err
		case <-time.After(ErrorPause):
		}
	}
	return nil
}

type guardedFile struct {
	vfs.File
	fs        *FS
	timeSlice timeslice.Timer // for the flush or compaction that writes the file
	pace      func()          // may be nil
}

func (f *guardedFile) Write(p []byte) (int, error) {
	if f.timeSlice.Step(); f.pace != nil && !f.fs.urgent() {
		f.pace()
	}
	if err := f.fs.checkFailed(); err != nil {
		return 0, err
	}
	n, err := f.File.Write(p)
	return n, f.fs.check(err)
}

func (f *guardedFile) Sync() error { return f.fs.check(f.File.Sync()) }

// ManifestPrefix starts the name of a MANIFEST.
const ManifestPrefix = "MANIFEST-"

// Manifest describes a MANIFEST that Pebble appends to.
type Manifest struct {
	Name   string
	Synced int64 // always the end of a record
}

// Manifest returns the MANIFEST in Options.Dir that was synced last, or nil if none was.
func (fs *FS) Manifest() *Manifest { return fs.manifest.Load() }

type manifestFile struct {
	vfs.File
	fs      *FS
	path    string
	written int64
}

func (f *manifestFile) Sync() error {
	err := f.File.Sync()
	// Compare the path, because a checkpoint has a MANIFEST too.
	if name := f.fs.PathBase(f.path); err == nil && f.path == f.fs.PathJoin(f.fs.o.Dir, name) {
		m := &Manifest{Name: name, Synced: f.written}
		if f.fs.manifest.Store(m); f.fs.o.Unlogged {
			f.fs.raiseWatermark(m)
		}
	}
	return err
}

func (f *manifestFile) Write(p []byte) (n int, err error) {
	defer func() { f.written += int64(n) }()
	if err := f.fs.checkFailed(); err != nil {
		return 0, err
	}
	if err := f.fs.syncLog(); err != nil {
		return 0, err
	}
	n, err = f.File.Write(p)
	if err == nil || !isDiskFull(err) {
		return n, err
	}
	f.fs.full.Store(true)
	if rmErr := f.fs.Remove(f.fs.o.Ballast); rmErr != nil {
		return n, err
	}
	m, err := f.File.Write(p[n:])
	return n + m, err
}
