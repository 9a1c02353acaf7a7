// Package arena allocates the short-lived byte slices of a transaction, an iteration or a drain.
package arena

import "sync"

// Arena is a bump allocator whose memory is valid until Reset. The zero value is ready to use.
type Arena struct {
	chunk []byte
	used  int // bytes allocated since the last reset, in all chunks
}

const (
	minChunk = 16 << 10
	// MaxChunk is the size of the largest chunk that allocations share.
	MaxChunk = 1 << 20
)

// Alloc returns n bytes of undefined content with no spare capacity; never nil.
func (a *Arena) Alloc(n int) []byte {
	a.used += n
	if a.chunk == nil || cap(a.chunk)-len(a.chunk) < n {
		if n > MaxChunk/4 {
			return make([]byte, n)
		}
		a.grow(n)
	}
	at := len(a.chunk)
	a.chunk = a.chunk[:at+n]
	return a.chunk[at : at+n : at+n]
}

// grow starts a new chunk of at least n bytes.
func (a *Arena) grow(n int) {
	a.chunk = Buffer(max(minChunk, n, min(MaxChunk, 2*cap(a.chunk))))
}

// recycled holds large buffers. A new one costs page faults, which take longer than filling it.
var recycled sync.Pool

// minRecycled is the smallest size for which Buffer uses a recycled buffer.
const minRecycled = MaxChunk / 8

// Buffer returns an empty buffer with a capacity of at least n bytes.
func Buffer(n int) []byte {
	if n >= minRecycled && n <= MaxChunk {
		if b, _ := recycled.Get().(*[]byte); b != nil && cap(*b) >= n {
			return (*b)[:0]
		}
	}
	return make([]byte, 0, n)
}

// Recycle offers a buffer that nothing refers to for reuse by any goroutine.
func Recycle(b []byte) {
	if cap(b) >= minRecycled && cap(b) <= MaxChunk {
		recycled.Put(&b)
	}
}

// Recycle is like Reset, but gives up the chunk.
func (a *Arena) Recycle() {
	Recycle(a.chunk)
	*a = Arena{}
}

// Copy returns a copy of p, which is never nil.
func (a *Arena) Copy(p []byte) []byte {
	c := a.Alloc(len(p))
	copy(c, p)
	return c
}

// Move allocates p again, so that it no longer pins its chunk. A large allocation pins little
// else, and is only counted. Move(nil) is nil.
func (a *Arena) Move(p []byte) []byte {
	if p == nil || len(p) > MaxChunk/4 {
		a.used += len(p)
		return p
	}
	return a.Copy(p)
}

// Release subtracts n bytes from Used, for allocations whose ownership the caller has transferred.
func (a *Arena) Release(n int) { a.used -= n }

// Used returns the number of bytes allocated since the last Reset.
func (a *Arena) Used() int { return a.used }

// Reset invalidates all allocations, and keeps the newest chunk for reuse.
func (a *Arena) Reset() {
	a.chunk = a.chunk[:0]
	a.used = 0
}
