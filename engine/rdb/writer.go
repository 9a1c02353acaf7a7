package rdb

import (
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/cairndb/cairn/engine"
)

// ErrTooLarge is returned if a payload would exceed its size limit.
var ErrTooLarge = errors.New("rdb: the payload would be too long")

// writer appends a payload to buf, or writes parts of a file.
type writer struct {
	buf       []byte
	begin     int
	limit     int64       // bytes
	overLimit bool        // the payload has exceeded limit
	txn       *engine.Txn // charged for a payload
	charged   int         // payload size that txn has been charged for
	version   uint16      // the file's version, or the oldest that supports a payload's contents

	// The following fields are used only for files.
	file     io.Writer // receives the contents of buf on each flush
	err      error     // first error from file
	reserved bool      // buf has a count that is not filled in yet
	name     []byte    // key name, written after the value's kind
	expireAt int64     // key expiry, in Unix milliseconds or 0
	// foreign is set if the file is for Redis or Valkey, and valkey for the latter.
	foreign, valkey bool
}

// fits reports whether the payload would be within its limit after appending more bytes. Once it
// returns false, it always does. For a file, it flushes the buffer if it is full and reports
// whether that succeeded.
func (w *writer) fits(more int) bool {
	if w.file != nil {
		return w.reserved || len(w.buf) < spillSize || w.spill() == nil
	}
	size := len(w.buf) - w.begin + more
	w.overLimit = w.overLimit || int64(size) > w.limit
	if size > w.charged && w.txn != nil && !w.overLimit {
		// Charge double, because the old and the new buffer both exist while buf grows.
		w.overLimit, w.charged = w.txn.Charge(2*(size+size/4-w.charged)) != nil, size+size/4
	}
	return !w.overLimit
}

// spillSize is the number of buffered bytes at which they are flushed to the file.
const spillSize = 128 << 10

// spill writes the buffered bytes to the file.
func (w *writer) spill() error {
	if w.err == nil {
		_, w.err = w.file.Write(w.buf)
	}
	w.buf = w.buf[:0]
	if cap(w.buf) > 8*spillSize { // do not retain a buffer that a large element has grown
		w.buf = nil
	}
	return w.err
}

// long reports whether a collection must be streamed instead of buffered. A count that is not known
// in advance then requires an extra pass.
func (w *writer) long(rec *engine.Record) bool { return w.file != nil && rec.Spread() > spillSize }

// kind starts a value.
func (w *writer) kind(k byte) {
	if w.expireAt != 0 {
		w.buf = append(w.buf, opExpireMilli)
		w.littleEndian(uint64(w.expireAt))
	}
	w.buf = append(w.buf, k)
	if w.file != nil {
		w.string(w.name)
	}
}

func (w *writer) length(n uint64) { w.buf = appendLength(w.buf, n) }

func (w *writer) string(s []byte) { w.buf = appendString(w.buf, s) }

func (w *writer) raw(p []byte) { w.buf = append(w.buf, p...) }

// littleEndian appends a little-endian 8-byte integer: a time or the bits of a float.
func (w *writer) littleEndian(n uint64) { w.buf = binary.LittleEndian.AppendUint64(w.buf, n) }

// maxCountLen is the number of bytes reserved for a count that is not known in advance.
const maxCountLen = 5

// reserveCount reserves space for a count, which putCount fills in.
func (w *writer) reserveCount() (at int) {
	at, w.reserved = len(w.buf), true
	w.buf = append(w.buf, make([]byte, maxCountLen)...)
	return at
}

// putCount fills in a count reserved by reserveCount. n is less than 1<<32, because each counted
// item takes at least one byte.
func (w *writer) putCount(at int, n uint64) {
	var buf [maxCountLen]byte
	count := appendLength(buf[:0], n)
	copy(w.buf[at:], count)
	w.buf = append(w.buf[:at+len(count)], w.buf[at+maxCountLen:]...)
	w.reserved = false
}

// maxBatch is the maximum number of elements added to a collection at a time. A large first batch
// is written in bulk. It is even, so that a hash's field-value pairs are not split.
const maxBatch = 1 << 17

// batch collects elements, which must remain valid until they are flushed.
type batch struct {
	elements [][]byte
	flush    func(elements [][]byte) error
}

func (b *batch) add(e []byte) error {
	if b.elements == nil {
		b.elements = *batchBuffers.Get().(*[][]byte)
	}
	b.elements = append(b.elements, e)
	if len(b.elements) < maxBatch {
		return nil
	}
	return b.end()
}

// batchBuffers is a pool of element slices for batches.
var batchBuffers = sync.Pool{New: func() any {
	buf := make([][]byte, 0, 16)
	return &buf
}}

// end flushes the collected elements.
func (b *batch) end() error {
	err := b.flush(b.elements)
	clear(b.elements) // release the payload
	b.elements = b.elements[:0]
	return err
}

// close flushes the remaining elements. It returns ErrFormat if none were ever added.
func (b *batch) close() (err error) {
	if b.elements == nil {
		return ErrFormat
	}
	if len(b.elements) > 0 {
		err = b.end()
	}
	b.flush = nil // the pooled pointer must not keep the transaction alive
	batchBuffers.Put(&b.elements)
	return err
}

// packedLimit is the maximum size in bytes of a collection that is dumped as a single listpack, if
// Redis would use one.
const packedLimit = 64 << 10
