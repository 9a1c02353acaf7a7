package storefs

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// A disk may serve no reads while it flushes its write cache, or discards the blocks of a deleted
// file. Both take time in proportion to the data: about 30 ms for a blob file on a virtual disk with
// ext4 and no journal. A purge replaces every file, so these stalls would determine the clients'
// 99th percentile. While Options.Gradual holds, files are therefore read, synced and freed in parts.

// gradualBytes is the size of a part, which takes the disk well under a millisecond.
const gradualBytes = 256 << 10

func (fs *FS) gradual() bool { return fs.o.Gradual != nil && !fs.urgent() && fs.o.Gradual() }

// urgent reports whether slowing a job down could stall writes: the store is lagging, or another
// job is waiting for a blob file rewrite.
func (fs *FS) urgent() bool {
	return fs.o.Lagging != nil && fs.o.Lagging.Load() || fs.rewriteWaiters.Load() > 0
}

// gradualFile is a new table or blob file.
type gradualFile struct {
	vfs.File
	fs      *FS
	written int // since the last part
}

func (f *gradualFile) Write(p []byte) (n int, err error) {
	n, err = f.File.Write(p)
	if f.written += n; err == nil && f.written >= gradualBytes {
		if f.written = 0; f.fs.gradual() {
			err = f.SyncData()
		}
	}
	return n, err
}

func isDataFile(name string) bool {
	return strings.HasSuffix(name, TableSuffix) || strings.HasSuffix(name, BlobSuffix)
}

// removeGradually deletes a file, and frees its blocks in parts unless it is still in use.
func (fs *FS) removeGradually(name string) error {
	info, err := fs.FS.Stat(name)
	if err != nil || info.Size() <= gradualBytes {
		return fs.FS.Remove(name)
	}
	f, err := fs.FS.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fs.FS.Remove(name)
	}
	// The directory is synced first, so that a crash cannot bring back a truncated file.
	if err = fs.FS.Remove(name); err == nil && fsutil.SyncDir(fs.FS, fs.PathDir(name)) == nil {
		shrinkUnshared(f.Fd(), info.Size())
	}
	return errors.Join(err, f.Close())
}
