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
	file   *file // nil if the extent is empty
	offset uint64
	stored []byte // the file's contents at offset
	buffer []byte
}

func (e *extent) bounds() byteRange { return byteRange{e.offset, e.offset + uint64(len(e.stored))} }

// slice returns a block with its trailer, or nil if the extent lacks it.
func (e *extent) slice(f *file, h block.Handle) []byte {
	at := rangeOf(h)
	if e.file != f || at.start < e.offset || at.end > e.bounds().end {
		return nil
	}
	return e.stored[at.start-e.offset:][:at.len()]
}

// fill replaces the contents of the extent, and returns the finished read.
func (e *extent) fill(f *file, at byteRange) (r diskio.Request) {
	e.file, e.stored = nil, nil
	h, err := f.Acquire(false)
	if err != nil {
		return diskio.Request{Err: err}
	}
	defer h.Release()
	if len(e.buffer) < diskio.BufferSize(int(at.len())) {
		e.buffer = diskio.NewBuffer(diskio.BufferSize(1 << bits.Len64(at.len()-1)))
	}
	r.Prepare(&h.File, e.buffer, int64(at.start), int(at.len()))
	if r.Read(); r.Err == nil {
		e.file, e.stored, e.offset = f, r.Data, at.start
	}
	return r
}
