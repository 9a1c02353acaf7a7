package diskwatch

import (
	"os"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS is a file system whose modifications are timed. Reads pass through unchanged. So does
// RemoveAll, whose duration depends on the size of the tree.
type FS struct {
	vfs.FS
	ops   tracker
	probe prober
	root  string // see RequireForMkdir
}

// New starts to watch fs.
func New(fs vfs.FS) *FS { return &FS{FS: Unwatched(fs)} }

// Unwatched returns the file system that fs watches, or fs itself if it is not an FS.
func Unwatched(fs vfs.FS) vfs.FS {
	if w, ok := fs.(*FS); ok {
		return w.FS
	}
	return fs
}

// Stall returns for how long the most overdue of the pending operations has been stalled.
func (fs *FS) Stall() time.Duration { return fs.ops.stall() }

// Unwrap implements vfs.FS.
func (fs *FS) Unwrap() vfs.FS { return fs.FS }

// Create implements vfs.FS.
func (fs *FS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	defer fs.ops.end(fs.ops.begin(0))
	return fs.watch(fs.FS.Create(name, category))
}

// OpenReadWrite implements vfs.FS.
func (fs *FS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	defer fs.ops.end(fs.ops.begin(0))
	return fs.watch(fs.FS.OpenReadWrite(name, category, opts...))
}

// ReuseForWrite implements vfs.FS.
func (fs *FS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	defer fs.ops.end(fs.ops.begin(0))
	return fs.watch(fs.FS.ReuseForWrite(from, to, category))
}

// OpenDir implements vfs.FS.
func (fs *FS) OpenDir(name string) (vfs.File, error) {
	defer fs.ops.end(fs.ops.begin(0))
	return fs.watch(fs.FS.OpenDir(name))
}

// Link implements vfs.FS.
func (fs *FS) Link(from, to string) error {
	defer fs.ops.end(fs.ops.begin(0))
	return fs.FS.Link(from, to)
}

// Rename implements vfs.FS.
func (fs *FS) Rename(from, to string) error {
	defer fs.ops.end(fs.ops.begin(0))
	return fs.FS.Rename(from, to)
}

// Remove implements vfs.FS.
func (fs *FS) Remove(name string) error {
	defer fs.ops.end(fs.ops.begin(0))
	return fs.FS.Remove(name)
}

// RequireForMkdir makes MkdirAll fail while root is missing, so that neither the store nor Pebble
// creates a data directory again that has been moved. Call it before fs is used concurrently.
func (fs *FS) RequireForMkdir(root string) { fs.root = root }

// MkdirAll implements vfs.FS.
func (fs *FS) MkdirAll(dir string, perm os.FileMode) error {
	defer fs.ops.end(fs.ops.begin(0))
	if fs.root != "" {
		if _, err := fs.Stat(fs.root); err != nil {
			return err
		}
	}
	return fs.FS.MkdirAll(dir, perm)
}

func (fs *FS) watch(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &file{File: f, ops: &fs.ops}, nil
}

type file struct {
	vfs.File
	ops *tracker
	// written counts all bytes, and synced those that a finished sync has covered.
	written, synced atomic.Int64
}

func (f *file) unsynced() int64 { return max(0, f.written.Load()-f.synced.Load()) }

func (f *file) Write(p []byte) (int, error) {
	defer f.ops.end(f.ops.begin(int64(len(p))))
	defer f.written.Add(int64(len(p)))
	return f.File.Write(p)
}

func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	defer f.ops.end(f.ops.begin(int64(len(p))))
	defer f.written.Add(int64(len(p)))
	return f.File.WriteAt(p, offset)
}

func (f *file) Sync() error {
	defer f.ops.end(f.ops.begin(f.unsynced()))
	defer f.synced.Store(f.written.Load())
	return f.File.Sync()
}

func (f *file) SyncData() error {
	defer f.ops.end(f.ops.begin(f.unsynced()))
	defer f.synced.Store(f.written.Load())
	return f.File.SyncData()
}

func (f *file) SyncTo(length int64) (fullSync bool, err error) {
	defer f.ops.end(f.ops.begin(f.unsynced()))
	return f.File.SyncTo(length)
}

func (f *file) Preallocate(offset, length int64) error {
	defer f.ops.end(f.ops.begin(0))
	return f.File.Preallocate(offset, length)
}

// Close is timed because it writes the file back on a network file system.
func (f *file) Close() error {
	defer f.ops.end(f.ops.begin(f.unsynced()))
	return f.File.Close()
}
