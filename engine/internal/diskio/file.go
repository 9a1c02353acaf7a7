package diskio

import (
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/diskwatch"
)

// File is a file that is open for random reads.
type File struct {
	file      vfs.File // nil after openDescriptor
	fd        int      // -1 unless reads may bypass the vfs.File
	alignment int      // required for offsets, lengths and buffers; a power of two
	direct    atomic.Bool
}

// Open opens a file.
func Open(fs vfs.FS, name string, opts ...vfs.OpenOption) (*File, error) {
	f := new(File)
	if err := f.open(fs, name, opts); err != nil {
		return nil, err
	}
	return f, nil
}

// isDisk reports whether system calls may be used directly. Any file system other than vfs.Default
// may wrap its reads.
func isDisk(fs vfs.FS) bool { return diskwatch.Unwatched(fs) == vfs.Default }

func (f *File) open(fs vfs.FS, name string, opts []vfs.OpenOption) (err error) {
	f.fd, f.alignment = -1, 1
	if f.file, err = fs.Open(name, opts...); err == nil && isDisk(fs) {
		f.useDescriptor()
	}
	return err
}

// Close closes the file. No read may be in flight.
func (f *File) Close() error {
	if f.file == nil {
		return syscall.Close(f.fd)
	}
	return f.file.Close()
}

// Unwrap returns the underlying file. It accepts unaligned reads unless direct I/O is on.
func (f *File) Unwrap() vfs.File { return f.file }

// Direct reports whether reads bypass the page cache.
func (f *File) Direct() bool { return f.direct.Load() }

// cachedRead is a duration threshold: a read from the page cache takes less, and a read from even a
// fast device takes more.
const cachedRead = 25 * time.Microsecond

// Read performs the request in the calling goroutine.
func (r *Request) Read() {
	start := time.Now()
	r.finish(r.file.readAt(r.buf, r.offset))
	r.Blocked = time.Since(start)
	r.Waited = r.file.Direct() || r.Blocked > cachedRead
}
