// Package diskio reads blocks of immutable files, one at a time or many at once.
//
// A Queue keeps many reads in flight for one goroutine. It uses io_uring where the kernel permits
// it, otherwise Linux's older asynchronous I/O, and otherwise a pool of threads. A File can bypass
// the page cache, which saves the CPU time of caching pages that are unlikely to be read again.
// A Limiter bounds the descriptors of the open files.
package diskio

import (
	"errors"
	"fmt"
	"io"
	"time"
	"unsafe"
)

// Method selects how a Queue reads.
type Method string

// The methods. Auto is the best one that the system permits.
const (
	Auto    Method = "auto"
	Uring   Method = "uring"
	AIO     Method = "aio"
	Threads Method = "threads"
)

// Depth is the largest number of reads that a Queue may have in flight.
const Depth = 128

// A Queue performs asynchronous reads. It is used by one goroutine at a time, and may be handed to
// another only while no request is outstanding. While requests are outstanding, the goroutine may
// be locked to its OS thread.
type Queue interface {
	// Add queues a read. The request and its buffer belong to the queue until Reap returns it.
	Add(*Request)
	// Submit starts the reads that were added.
	Submit()
	// Ready reports whether Reap would return a request without waiting.
	Ready() bool
	// Reap returns a finished request. If there is none it returns nil, or waits if wait is set, in
	// which case a submitted request must be outstanding.
	Reap(wait bool) *Request
	// Fd returns a descriptor that triggers an edge-triggered epoll when a read has finished, or -1
	// if the queue calls the wake function instead.
	Fd() int
	// Method returns the method in use.
	Method() Method
	// Close releases the queue. No request may be outstanding.
	Close()
}

// NewQueue returns a queue. The wake function, which may be nil, is called from another goroutine
// after a read has finished, unless the queue has a descriptor. Auto and Threads cannot fail.
func NewQueue(m Method, wake func()) (Queue, error) {
	for _, kernel := range []struct {
		method Method
		open   func() (Queue, error)
	}{{Uring, newRing}, {AIO, newAIO}} {
		if m != Auto && m != kernel.method {
			continue
		}
		q, err := kernel.open()
		if err == nil {
			return q, nil
		}
		if m != Auto {
			return nil, fmt.Errorf("disk reads with %s are not available: %w", m, err)
		}
	}
	return newPool(wake), nil
}

// Request is one read.
type Request struct {
	// Owner is an arbitrary value by which the caller identifies the request.
	Owner any
	// Data and Err are the result. Data is part of the buffer given to Prepare.
	Data []byte
	Err  error
	// Waited reports whether the data came from the device rather than from the page cache.
	Waited bool
	// Blocked is how long a thread was blocked in the read.
	Blocked time.Duration

	file   *File
	buf    []byte // covers whole alignment units
	offset int64  // file offset of buf
	skip   int    // bytes of buf before the data
	length int    // length of the data
}

// maxAlignment is the largest alignment that direct I/O is used with.
const maxAlignment = 4096

// BufferSize returns the size of a buffer that can hold any read of length bytes.
func BufferSize(length int) int { return length + 2*maxAlignment }

// NewBuffer returns a buffer that is aligned for direct I/O.
func NewBuffer(size int) []byte {
	b := make([]byte, size+maxAlignment)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (maxAlignment - 1)
	return b[skip : skip+size : skip+size]
}

// Prepare sets the request up to read length bytes at an offset. The buffer comes from NewBuffer
// and has at least BufferSize(length) bytes. Every read is aligned, so that a file can switch to
// direct I/O at any time.
func (r *Request) Prepare(f *File, buf []byte, offset int64, length int) {
	skip := int(offset) & (f.alignment - 1)
	size := (skip + length + f.alignment - 1) &^ (f.alignment - 1)
	*r = Request{Owner: r.Owner, file: f, buf: buf[:size], offset: offset - int64(skip), skip: skip, length: length}
}

// finish records that n bytes were read. The padding may extend past the end of the file.
func (r *Request) finish(n int, err error) {
	switch {
	case n >= r.skip+r.length:
		r.Data, r.Err = r.buf[r.skip:r.skip+r.length], nil
	case err == nil || errors.Is(err, io.EOF):
		r.Err = io.ErrUnexpectedEOF
	default:
		r.Err = err
	}
}
