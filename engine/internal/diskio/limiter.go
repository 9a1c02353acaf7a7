package diskio

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/cpu"
)

// ErrBusy means that every descriptor of a Limiter is in use by a read.
var ErrBusy = errors.New("all file descriptors for the store's files are in use")

// A Limiter bounds the descriptors of any number of immutable files. The limit is strict: a file
// counts from before it is opened until after it is closed, and only a file without a read in
// flight is closed to make room. Keys are scattered by hash, so files are read about equally often
// and closing the oldest one of a random shard is as good as any other choice.
//
// A read of an open file takes no lock. Reopening a file locks that file and one shard, but not
// while it opens or closes a descriptor. The lock order is LazyFile.mu, waitMu, shard.mu.
type Limiter struct {
	limit  int64
	shards []shard
	used   atomic.Int64

	waiters  atomic.Int32 // calls that have found every descriptor busy
	waitMu   sync.Mutex
	released sync.Cond // a descriptor may have become available
}

// shard is a list of open files. It holds one reference to each of its handles.
type shard struct {
	mu   sync.Mutex
	root Handle // of a circular list, oldest first
	_    cpu.CacheLinePad
}

const (
	maxShards     = 64
	minShardFiles = 32
)

// NewLimiter returns a Limiter that keeps at most limit files open, and at least one.
func NewLimiter(limit int) *Limiter {
	l := &Limiter{limit: int64(max(limit, 1)), shards: make([]shard, min(max(limit/minShardFiles, 1), maxShards))}
	l.released.L = &l.waitMu
	for i := range l.shards {
		root := &l.shards[i].root
		root.prev, root.next = root, root
	}
	return l
}

// Used returns the number of descriptors that are in use.
func (l *Limiter) Used() int { return int(l.used.Load()) }

// LazyFile is a file that is opened on demand. Its exported fields must not change after first use.
type LazyFile struct {
	handle atomic.Pointer[Handle] // nil while it has no descriptor
	// mu serializes the installation of a handle with changes of direct and closed.
	mu             sync.Mutex
	direct, closed atomic.Bool
	alignment      atomic.Int32 // 0 until the file has been opened

	// RequestsOnly declares that the file is read at random, and never through File.Unwrap. It can
	// then be reopened with one system call.
	RequestsOnly bool
	Limiter      *Limiter
	FS           vfs.FS
	Name         string
	Options      []vfs.OpenOption
}

// Handle is an open LazyFile. It closes when neither its shard nor a read refers to it.
type Handle struct {
	File
	refs       atomic.Int32
	owner      *LazyFile
	shard      *shard
	prev, next *Handle // guarded by shard.mu; nil if the handle is not in the list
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
	switch h.refs.Add(-1) {
	case 0:
		_ = h.Close()
		h.owner.Limiter.unreserve()
	case 1:
		h.owner.Limiter.wakeWaiters()
	}
}

// Acquire returns the open file, or fs.ErrClosed after Close. If all descriptors are in use, it
// waits for one if wait is set, and otherwise returns ErrBusy. Waiting is safe only if no user of
// the Limiter holds a handle for longer than one system call.
func (f *LazyFile) Acquire(wait bool) (*Handle, error) {
	if h := f.handle.Load(); h != nil && h.tryRef() {
		return h, nil
	}
	if f.closed.Load() {
		return nil, fs.ErrClosed
	}
	s, victim := f.Limiter.tryReserve()
	if s == nil {
		if !wait {
			return nil, ErrBusy
		}
		s, victim = f.Limiter.reserve()
	}
	if victim != nil {
		_ = victim.Close()
	}
	h := &Handle{owner: f, shard: s}
	if err := f.open(&h.File); err != nil {
		f.Limiter.unreserve()
		return nil, err
	}
	f.install(h)
	return h, nil
}

func (f *LazyFile) open(file *File) error {
	if f.RequestsOnly && isDisk(f.FS) && file.openDescriptor(f.Name, int(f.alignment.Load()), f.direct.Load()) {
		f.alignment.Store(int32(file.alignment))
		return nil
	}
	return file.open(f.FS, f.Name, f.Options)
}

// tryReserve takes a free descriptor from the limit, and returns the shard for its handle. If there
// is none, it takes over the descriptor of an idle handle, which the caller must close. The shard
// is nil if all descriptors are busy.
func (l *Limiter) tryReserve() (_ *shard, victim *Handle) {
	first := rand.IntN(len(l.shards))
	for n := l.used.Load(); n < l.limit; n = l.used.Load() {
		if l.used.CompareAndSwap(n, n+1) {
			return &l.shards[first], nil
		}
	}
	for i := range l.shards {
		s := &l.shards[(first+i)%len(l.shards)]
		if h := s.evict(); h != nil {
			return s, h
		}
	}
	return nil, nil
}

// reserve repeats tryReserve until it succeeds.
func (l *Limiter) reserve() (s *shard, victim *Handle) {
	// Register as a waiter before searching, so that releasing a handle that the search has skipped
	// wakes this call.
	l.waiters.Add(1)
	defer l.waiters.Add(-1)
	l.waitMu.Lock()
	defer l.waitMu.Unlock()
	for ; ; l.released.Wait() {
		if s, victim = l.tryReserve(); s != nil {
			return s, victim
		}
	}
}

func (l *Limiter) unreserve() {
	l.used.Add(-1)
	l.wakeWaiters()
}

func (l *Limiter) wakeWaiters() {
	if l.waiters.Load() > 0 {
		l.waitMu.Lock()
		defer l.waitMu.Unlock()
		l.released.Broadcast()
	}
}

// evict takes the oldest idle handle from its file and returns it, or nil.
func (s *shard) evict() *Handle {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h := s.root.next; h != &s.root; h = h.next {
		if h.refs.CompareAndSwap(1, 0) {
			h.owner.handle.CompareAndSwap(h, nil)
			h.unlink()
			return h
		}
	}
	return nil
}

// unlink removes a handle from its shard, which must be locked, and reports whether it was there.
func (h *Handle) unlink() bool {
	if h.next == nil {
		return false
	}
	h.prev.next, h.next.prev = h.next, h.prev
	h.prev, h.next = nil, nil
	return true
}

// install gives the caller a reference to a new handle. The file keeps the handle for later reads,
// unless it was closed or opened by another call meanwhile.
func (f *LazyFile) install(h *Handle) {
	h.refs.Store(1)
	f.mu.Lock()
	defer f.mu.Unlock()
	h.SetDirect(f.direct.Load())
	if f.closed.Load() || f.handle.Load() != nil {
		return
	}
	h.refs.Add(1)
	f.handle.Store(h)
	s := h.shard
	s.mu.Lock()
	defer s.mu.Unlock()
	h.prev, h.next = s.root.prev, &s.root
	h.prev.next, s.root.prev = h, h
}

// SetDirect chooses whether the file is read with direct I/O.
func (f *LazyFile) SetDirect(on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.direct.Store(on)
	if h := f.handle.Load(); h != nil && h.tryRef() {
		h.SetDirect(on)
		h.Release()
	}
}

// Close closes the file permanently, as soon as the reads in flight have finished.
func (f *LazyFile) Close() {
	f.mu.Lock()
	f.closed.Store(true)
	h := f.handle.Swap(nil)
	f.mu.Unlock()
	if h == nil {
		return
	}
	h.shard.mu.Lock()
	listed := h.unlink()
	h.shard.mu.Unlock()
	if listed {
		h.Release() // closing a deleted file can take milliseconds
	}
}
