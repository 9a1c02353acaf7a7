package diskio

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// IsMediaError reports whether err indicates that the device or the file system cannot produce
// stored bytes, as opposed to a lack of resources or permissions.
func IsMediaError(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains(mediaErrors, errno)
}

// Evict removes a file's clean pages from the page cache, where that is possible.
func Evict(fs vfs.FS, path string) {
	if f, err := fs.Open(path); err == nil {
		evict(f, 0, 0)
		_ = f.Close()
	}
}

const (
	diskWindow = 1 << 20
	// cachedWindow is small enough for the data to stay in the CPU's cache until it is used.
	cachedWindow = 128 << 10
)

var windowPairs = sync.Pool{New: func() any { return (*[2 * diskWindow]byte)(NewBuffer(2 * diskWindow)) }}

// allocWindows returns the memory of two windows.
func allocWindows(contiguous bool) (buf []byte, release func()) {
	if contiguous {
		if buf, release = mapHugePage(); buf != nil {
			return buf, release
		}
	}
	pair, _ := windowPairs.Get().(*[2 * diskWindow]byte)
	return pair[:], func() { windowPairs.Put(pair) }
}

// extent is a range of a file. Its end is exclusive.
type extent struct{ from, to int64 }

func (e extent) contains(offset int64) bool { return e.from <= offset && offset < e.to }

// window buffers an extent.
type window struct {
	extent
	buf []byte
	// failed is the extent of the last large read that failed. Within it, only the requested bytes
	// are read, so that a bad sector does not take its neighbors with it.
	failed extent
}

// SequentialOptions configure a Sequential. All of them are optional.
type SequentialOptions struct {
	// Uncached makes reads reach the device. If the file system lacks direct I/O, the pages are
	// evicted before and after each read.
	Uncached bool
	// Limit is the offset at which reading ends, even if the file is longer.
	Limit int64
	// Pace is called after each read of the file.
	Pace func(ctx context.Context, bytes int) error
}

// Sequential serves small, mostly ascending calls of ReadAt from large reads. It is not safe for
// concurrent use.
type Sequential struct {
	vfs.File
	ctx    context.Context
	o      SequentialOptions
	info   vfs.FileInfo
	direct bool
	// The end of a file is usually needed first and last, so it has a window of its own.
	body, tail            *window
	release               func()
	step, tailStart, size int64
	err                   error
}

// OpenSequential opens a file. Its reads fail once ctx is done.
func OpenSequential(ctx context.Context, fs vfs.FS, path string, o SequentialOptions) (*Sequential, error) {
	f, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s := &Sequential{File: f, ctx: ctx, o: o, info: info, step: cachedWindow}
	if o.Uncached {
		s.step, s.direct = diskWindow, setDirect(f, true)
	}
	s.size = min(info.Size(), cmp.Or(o.Limit, info.Size()))
	s.tailStart = alignUp(max(s.size-s.step, 0))
	buf, release := allocWindows(s.direct && s.size > diskWindow)
	s.body, s.tail, s.release = &window{buf: buf[:diskWindow]}, &window{buf: buf[diskWindow:]}, release
	return s, nil
}

func alignUp(n int64) int64 { return (n + maxAlignment - 1) &^ (maxAlignment - 1) }

// Stat describes the file as it was when it was opened.
func (s *Sequential) Stat() (vfs.FileInfo, error) { return s.info, nil }

// Size returns the size that the file had when it was opened, regardless of the limit.
func (s *Sequential) Size() int64 { return s.info.Size() }

// Err returns the last error of ReadAt other than io.EOF. Pebble's decoders do not reliably
// distinguish I/O errors and cancellation from corruption.
func (s *Sequential) Err() error { return s.err }

// ReadAt implements io.ReaderAt. Any error other than io.EOF or a media error is permanent.
func (s *Sequential) ReadAt(p []byte, offset int64) (n int, err error) {
	if s.err != nil && !IsMediaError(s.err) {
		return 0, s.err
	}
	for n < len(p) {
		at, w, bounds := offset+int64(n), s.tail, extent{s.tailStart, s.size}
		if at < 0 || at >= s.size {
			return n, io.EOF
		}
		if from := at - at%s.step; at < s.tailStart {
			w, bounds = s.body, extent{from, min(from+s.step, s.tailStart)}
		}
		if !w.contains(at) {
			if err := s.load(w, bounds, extent{at, min(offset+int64(len(p)), bounds.to)}); err != nil {
				if !errors.Is(err, io.EOF) {
					s.err = err
				}
				return n, err
			}
		}
		n += copy(p[n:], w.buf[at-w.from:w.to-w.from])
	}
	return n, nil
}

// Buffered returns the range [from, to) if it needs no read, and otherwise nil. The result is valid
// until the next read.
func (s *Sequential) Buffered(from, to int64) []byte {
	for _, w := range [...]*window{s.body, s.tail} {
		if w.contains(from) && from < to && to <= w.to {
			return w.buf[from-w.from : to-w.from]
		}
	}
	return nil
}

// load fills w with bounds or, if that is unreadable, with the needed part of it.
func (s *Sequential) load(w *window, bounds, needed extent) error {
	if w.failed != bounds {
		if err := s.read(w, bounds); !IsMediaError(err) {
			return err
		}
		w.failed = bounds
	}
	return s.read(w, needed)
}

func (s *Sequential) read(w *window, e extent) error {
	if err := context.Cause(s.ctx); err != nil {
		return err
	}
	w.extent = extent{}
	end := e.to
	if s.direct {
		e.from, end = e.from&^(maxAlignment-1), alignUp(end)
	} else if s.o.Uncached {
		evict(s.File, e.from, alignUp(end)-e.from)
		defer evict(s.File, e.from, alignUp(end)-e.from)
	}
	// The padding may extend past the end of the file, so an error after e does not matter.
	if n, err := s.File.ReadAt(w.buf[:end-e.from], e.from); int64(n) < e.to-e.from {
		if s.direct && errors.Is(err, syscall.EINVAL) && setDirect(s.File, false) {
			s.direct = false
			return s.read(w, e)
		}
		return cmp.Or(err, io.EOF)
	}
	if w.extent = e; s.o.Pace != nil {
		return s.o.Pace(s.ctx, int(e.to-e.from))
	}
	return nil
}

// Close closes the file. It must be called only once.
func (s *Sequential) Close() error {
	s.body, s.tail = nil, nil
	s.release()
	return s.File.Close()
}
