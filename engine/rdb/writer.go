package rdb

import (
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/cairndb/cairn/engine"
)

// ErrTooLarge: a payload would be longer than it may be.
var ErrTooLarge = errors.New("rdb: the payload would be too long")

// writer makes a payload behind what buf held, or parts of a file.
type writer struct {
	buf     []byte
	begin   int
	limit   int64  // bytes
	over    bool   // it is longer than that
	version uint16 // of a payload: the first that knows all that is written; of a file: its own

	// These are for files.
	file     io.Writer // gets what buf holds, again and again
	err      error     // of file
	reserved bool      // a count is still to be put into buf
	name     []byte    // of the key, which stands behind the value's kind
	expireAt int64     // of the key, in unix milliseconds or 0
}

// fits reports whether the payload, with so many bytes that are still to be appended, is not too
// long yet. Once it was, it stays so. Of a file it reports whether what there is of it was written.
func (w *writer) fits(more int) bool {
	if w.file != nil {
		return w.reserved || len(w.buf) < spillSize || w.empty() == nil
	}
	w.over = w.over || int64(len(w.buf)-w.begin+more) > w.limit
	return !w.over
}

// spillSize is how many bytes of a file are written at once.
const spillSize = 128 << 10

// empty writes to the file what the writer holds.
func (w *writer) empty() error {
	if w.err == nil {
		_, w.err = w.file.Write(w.buf)
	}
	w.buf = w.buf[:0]
	if cap(w.buf) > 8*spillSize { // an element was large
		w.buf = nil
	}
	return w.err
}

// long reports whether a collection has to be written without holding it: a count that is not known
// before takes another walk then.
func (w *writer) long(rec *engine.Record) bool { return w.file != nil && rec.Spread() > spillSize }

// kind begins a value.
func (w *writer) kind(k byte) {
	if w.expireAt != 0 {
		w.buf = append(w.buf, opExpireMilli)
		w.little(uint64(w.expireAt))
	}
	w.buf = append(w.buf, k)
	if w.file != nil {
		w.string(w.name)
	}
}

func (w *writer) length(n uint64) { w.buf = appendLength(w.buf, n) }

func (w *writer) string(s []byte) { w.buf = appendString(w.buf, s) }

func (w *writer) raw(p []byte) { w.buf = append(w.buf, p...) }

// little appends 8 bytes in little endian: a time or the bits of a number.
func (w *writer) little(n uint64) { w.buf = binary.LittleEndian.AppendUint64(w.buf, n) }

// countRoom is how many bytes a count may take that is not known beforehand.
const countRoom = 5

// reserveCount leaves room for a count, which putCount writes there.
func (w *writer) reserveCount() (at int) {
	at, w.reserved = len(w.buf), true
	w.buf = append(w.buf, make([]byte, countRoom)...)
	return at
}

// putCount: see reserveCount. n is less than 1<<32: every one of what it counts takes a byte at
// least.
func (w *writer) putCount(at int, n uint64) {
	var room [countRoom]byte
	count := appendLength(room[:0], n)
	copy(w.buf[at:], count)
	w.buf = append(w.buf[:at+len(count)], w.buf[at+countRoom:]...)
	w.reserved = false
}

// mostBatch is how many elements are added to a collection at once: a large first batch is
// written in bulk. It is even, for the pairs of a hash.
const mostBatch = 1 << 17

// batch collects elements, which stay valid until they are flushed.
type batch struct {
	elements [][]byte
	flush    func(elements [][]byte) error
}

func (b *batch) add(e []byte) error {
	if b.elements == nil {
		b.elements = *rooms.Get().(*[][]byte)
	}
	b.elements = append(b.elements, e)
	if len(b.elements) < mostBatch {
		return nil
	}
	return b.end()
}

// rooms are for the elements of batches.
var rooms = sync.Pool{New: func() any {
	room := make([][]byte, 0, 16)
	return &room
}}

// end flushes what there is.
func (b *batch) end() error {
	err := b.flush(b.elements)
	clear(b.elements) // what they are parts of may go
	b.elements = b.elements[:0]
	return err
}

// close flushes the last ones; ErrFormat if there were none at all.
func (b *batch) close() (err error) {
	if b.elements == nil {
		return ErrFormat
	}
	if len(b.elements) > 0 {
		err = b.end()
	}
	b.flush = nil // and with it the transaction, which the room must not keep
	rooms.Put(&b.elements)
	return err
}

// packedLimit is up to how many bytes a collection is dumped as a single listpack where Redis would
// have one.
const packedLimit = 64 << 10
