package storefs

import (
	"errors"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/diskio"
)

// Pebble's MaxOpenFiles is not a hard limit. Each iterator keeps its files open after they have
// left the file cache, sequential reads open a file a second time, and each shard of the cache
// queues up to 100 files for closing.

// Limit returns a file system on which at most limit tables and blob files have a descriptor for
// reading. Any number of them can be open: a read reopens its file if necessary, and waits while
// all descriptors are in use. A file must therefore not be renamed or deleted while it is open.
func Limit(disk vfs.FS, limit int) vfs.FS { return &limitedFS{disk, diskio.NewLimiter(limit)} }

type limitedFS struct {
	vfs.FS
	limiter *diskio.Limiter
}

func (fs *limitedFS) Unwrap() vfs.FS { return fs.FS }

func (fs *limitedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if !strings.HasSuffix(name, TableSuffix) && !strings.HasSuffix(name, BlobSuffix) {
		return fs.FS.Open(name, opts...)
	}
	f := &limitedFile{lazy: diskio.LazyFile{Limiter: fs.limiter, FS: fs.FS, Name: name, Options: opts}}
	h, err := f.lazy.Acquire(true)
	if err != nil {
		return nil, err
	}
	h.Release()
	return f, nil
}

// limitedFile is a read-only vfs.File that needs a descriptor only during a call.
type limitedFile struct {
	lazy    diskio.LazyFile
	offset  int64 // of the next Read
	wasRead atomic.Bool
}

// tailBytes usually covers a table's metaindex, properties and top-level index. Pebble reads the
// footer first and then these blocks, each of which would wait for the disk.
const tailBytes = 16 << 10

func (f *limitedFile) ReadAt(p []byte, offset int64) (int, error) {
	h, err := f.lazy.Acquire(true)
	if err != nil {
		return 0, err
	}
	defer h.Release()
	if !f.wasRead.Load() {
		f.wasRead.Store(true)
		before := min(offset, tailBytes)
		_ = h.Unwrap().Prefetch(offset-before, before+int64(len(p)))
	}
	return h.Unwrap().ReadAt(p, offset)
}

func (f *limitedFile) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.offset)
	f.offset += int64(n)
	return n, err
}

func (f *limitedFile) Stat() (vfs.FileInfo, error) {
	h, err := f.lazy.Acquire(true)
	if err != nil {
		return nil, err
	}
	defer h.Release()
	return h.Unwrap().Stat()
}

func (f *limitedFile) with(call func(vfs.File) error) error {
	h, err := f.lazy.Acquire(true)
	if err != nil {
		return err
	}
	defer h.Release()
	return call(h.Unwrap())
}

func (f *limitedFile) Prefetch(offset, length int64) error {
	return f.with(func(file vfs.File) error { return file.Prefetch(offset, length) })
}

func (f *limitedFile) Sync() error     { return f.with(vfs.File.Sync) }
func (f *limitedFile) SyncData() error { return f.with(vfs.File.SyncData) }
func (f *limitedFile) Fd() uintptr     { return vfs.InvalidFd }

func (f *limitedFile) Close() error {
	f.lazy.Close()
	return nil
}

func (f *limitedFile) Write([]byte) (int, error)          { return 0, errors.ErrUnsupported }
func (f *limitedFile) WriteAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }
func (f *limitedFile) Preallocate(_, _ int64) error       { return errors.ErrUnsupported }
func (f *limitedFile) SyncTo(int64) (bool, error)         { return false, errors.ErrUnsupported }
