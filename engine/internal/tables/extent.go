package tables

import (
	"math/bits"

	"github.com/cockroachdb/pebble/v2/sstable/block"

	"github.com/cairndb/cairn/engine/internal/diskio"
)

// byteRange is the range [start, end) of a file.
type byteRange struct{ start, end uint64 }

// rangeOf returns the range of a block with its trailer.
func rangeOf(h block.Handle) byteRange {
	return byteRange{h.Offset, h.Offset + h.Length + block.TrailerLen}
}

func (r byteRange) len() uint64 { return r.end - r.start }

func (r byteRange) union(other byteRange) byteRange {
	return byteRange{min(r.start, other.start), max(r.end, other.end)}
}

// extent buffers a contiguous part of a file.
type extent struct {
	file *file // nil if the extent is empty
	byteRange
	stored []byte // nil until the range has been read
	buffer []byte
}

// deferred reports whether the extent awaits its read.
func (e *extent) deferred() bool { return e.file != nil && e.stored == nil }

// covers reports whether a block is within the extent.
func (e *extent) covers(f *file, h block.Handle) bool {
	return e.file == f && h.Offset >= e.start && rangeOf(h).end <= e.end
}

// slice returns a block with its trailer, or nil if the extent lacks it.
func (e *extent) slice(f *file, h block.Handle) []byte {
	if !e.covers(f, h) || e.deferred() {
		return nil
	}
	return e.stored[h.Offset-e.start:][:rangeOf(h).len()]
}

// prepare sets up the read that replaces the contents of the extent. The caller releases the
// handle.
func (e *extent) prepare(r *diskio.Request, f *file, at byteRange) (*diskio.Handle, error) {
	e.file, e.stored = nil, nil
	h, err := f.Acquire(false)
	if err != nil {
		return nil, err
	}
	if len(e.buffer) < diskio.BufferSize(int(at.len())) {
		e.buffer = diskio.NewBuffer(diskio.BufferSize(1 << bits.Len64(at.len()-1)))
	}
	e.file, e.byteRange = f, at
	r.Prepare(&h.File, e.buffer, int64(at.start), int(at.len()))
	return h, nil
}

func (e *extent) finish(r *diskio.Request) {
	if e.stored = r.Data; r.Err != nil {
		e.file = nil
	}
}

// fill replaces the contents of the extent, and returns the finished read.
func (e *extent) fill(f *file, at byteRange) (r diskio.Request) {
	h, err := e.prepare(&r, f, at)
	if err != nil {
		return diskio.Request{Err: err}
	}
	defer h.Release()
	r.Read()
	e.finish(&r)
	return r
}
