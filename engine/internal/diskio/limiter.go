package diskio

import (
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrBusy means that every descriptor of a Limiter is in use by a read.
var ErrBusy = errors.New("all file descriptors for the store's files are in use")

// A Limiter bounds the descriptors of any number of immutable files. The limit is strict: a file
// counts from before it is opened until after it is closed, and only a file without a read in
// flight is closed to make room. Keys are scattered by hash, so files are read about equally often
// and closing the oldest one is as good as any other choice.
type Limiter struct {
	limit   int
	waiters atomic.Int32 // number of calls that are acquiring a descriptor

	mu       sync.Mutex
	released sync.Cond // a descriptor may have become available
	used     int
	list     []*LazyFile // open files, oldest first
}

// NewLimiter returns a Limiter that keeps at most limit files open, and at least one.
func NewLimiter(limit int) *Limiter {
	l := &Limiter{limit: max(limit, 1)}
	l.released.L = &l.mu
	return l
}

// Used returns the number of descriptors that are in use.
func (l *Limiter) Used() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used
}

// LazyFile is a file that is opened on demand. Its exported fields must not change after first use.
type LazyFile struct {
	Limiter *Limiter
	FS      vfs.FS
	Name    string
	Options []vfs.OpenOption

	direct atomic.Bool
	handle atomic.Pointer[Handle] // nil while it has no descriptor
	closed bool                   // guarded by Limiter.mu
}

// Handle is an open LazyFile. It closes when neither its file nor a read refers to it.
type Handle struct {
	*File
	limiter *Limiter
	refs    atomic.Int32
}

func (h *Handle) tryRef() bool {
	for n := h.refs.Load(); n > 0; n = h.refs.Load() {
		if h.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// Release ends the use of a handle that Acquire has returned.
func (h *Handle) Release() {
	l := h.limiter
	switch refs := h.refs.Add(-1); {
	case refs == 0:
		_ = h.Close()
		l.unreserve()
	case refs == 1 && l.waiters.Load() > 0:
		l.mu.Lock()
		defer l.mu.Unlock()
		l.released.Broadcast()
	}
}

// Acquire returns the open file, or fs.ErrClosed after Close. If all descriptors are in use, it
// waits for one if wait is set, and otherwise returns ErrBusy. Waiting is safe only if no user of
// the Limiter holds a handle for longer than one system call.
func (f *LazyFile) Acquire(wait bool) (*Handle, error) {
	if h := f.handle.Load(); h != nil && h.tryRef() {
		return h, nil
	}
	victim, err := f.reserve(wait)
	if err != nil {
		return nil, err
	}
	if victim != nil {
		_ = victim.Close()
	}
	opened, err := Open(f.FS, f.Name, f.Options...)
	if err != nil {
		f.Limiter.unreserve()
		return nil, err
	}
	return f.install(opened), nil
}

// reserve takes a free descriptor from the limit. If there is none, it takes over the descriptor of
// an idle handle, and returns that handle for the caller to close.
func (f *LazyFile) reserve(wait bool) (victim *Handle, err error) {
	l := f.Limiter
	// Register as a waiter before searching, so that releasing a handle that the search has skipped
	// wakes this call.
	l.waiters.Add(1)
	defer l.waiters.Add(-1)
	l.mu.Lock()
	defer l.mu.Unlock()
	for ; !f.closed; l.released.Wait() {
		if l.used < l.limit {
			l.used++
			return nil, nil
		}
		for i, other := range l.list {
			if h := other.handle.Load(); h.refs.CompareAndSwap(1, 0) {
				other.handle.Store(nil)
				copy(l.list[1:], l.list[:i])
				l.list[0], l.list = nil, l.list[1:]
				return h, nil
			}
		}
		if !wait {
			return nil, ErrBusy
		}
	}
	return nil, fs.ErrClosed
}

func (l *Limiter) unreserve() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used--
	l.released.Broadcast()
}

// install returns a handle for a newly opened descriptor. The file keeps it for later reads, unless
// it was closed or opened by another call meanwhile.
func (f *LazyFile) install(opened *File) *Handle {
	l := f.Limiter
	h := &Handle{File: opened, limiter: l}
	h.refs.Store(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	opened.SetDirect(f.direct.Load())
	if !f.closed && f.handle.Load() == nil {
		h.refs.Add(1)
		f.handle.Store(h)
		l.list = append(l.list, f)
	}
	return h
}

// SetDirect chooses whether the file is read with direct I/O.
func (f *LazyFile) SetDirect(on bool) {
	if f.direct.Load() == on {
		return
	}
	f.Limiter.mu.Lock()
	defer f.Limiter.mu.Unlock()
	f.direct.Store(on)
	if h := f.handle.Load(); h != nil {
		h.SetDirect(on)
	}
}

// Close closes the file permanently, as soon as the reads in flight have finished.
func (f *LazyFile) Close() {
	l := f.Limiter
	l.mu.Lock()
	f.closed = true
	h := f.handle.Swap(nil)
	if h != nil {
		l.list = slices.DeleteFunc(l.list, func(other *LazyFile) bool { return other == f })
	}
	l.mu.Unlock()
	if h != nil {
		h.Release() // closing a deleted file can take milliseconds
	}
}
