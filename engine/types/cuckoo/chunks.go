package cuckoo

import (
	"encoding/binary"
	"errors"

	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// The header of CF.SCANDUMP is little endian:
//
//	items(8) buckets(8) deletions(8) layers(8) bucket size(2) max iterations(2) expansion(2)
//
// Some versions of Redis append eight meaningless bytes.
const dumpHeaderLen, paddedHeaderLen = 38, 46

var (
	// ErrNotFound means that a chunk was loaded before the header.
	ErrNotFound = errors.New("cuckoo: the filter does not exist")
	// ErrExists means that a header was loaded into an existing filter.
	ErrExists = errors.New("cuckoo: the filter exists")
	// ErrBadHeader means that a header is malformed.
	ErrBadHeader = errors.New("cuckoo: invalid header")
	// ErrBadChunk means that a chunk does not fit within one layer.
	ErrBadChunk = paged.ErrBadChunk
)

func (h *header) dump(layers int) []byte {
	p := make([]byte, 0, dumpHeaderLen)
	for _, n := range []uint64{h.items, h.buckets, h.deletions, uint64(layers)} {
		p = binary.LittleEndian.AppendUint64(p, n)
	}
	for _, n := range []uint64{h.bucketSize, h.maxIterations, h.expansion} {
		p = binary.LittleEndian.AppendUint16(p, uint16(n))
	}
	return p
}

// ScanDump returns the header if the iterator is 0, and the next chunk otherwise. next is the
// iterator for the following call and for LoadChunk, or 0 at the end.
func (f *Filter) ScanDump(iterator int64) (next int64, data []byte, err error) {
	if iterator == 0 {
		return paged.FirstIterator, f.dump(f.array.Layers()), nil
	}
	return f.array.Chunk(iterator)
}

// LoadChunk applies a result of ScanDump. The header creates the filter, which must not exist.
func (f *Filter) LoadChunk(iterator int64, data []byte) error {
	err := f.loadChunk(iterator, data)
	if err == nil {
		f.array.MarkDirty(f)
	}
	return err
}

func (f *Filter) loadChunk(iterator int64, data []byte) error {
	switch isHeader := iterator == paged.FirstIterator; {
	case isHeader && f.Exists():
		return ErrExists
	case isHeader:
		return f.loadHeader(data)
	case !f.Exists():
		return ErrNotFound
	}
	return f.array.WriteChunk(iterator, data)
}

func (f *Filter) loadHeader(p []byte) error {
	if len(p) != dumpHeaderLen && len(p) != paddedHeaderLen {
		return ErrBadHeader
	}
	le := binary.LittleEndian
	h := header{
		items: le.Uint64(p), buckets: le.Uint64(p[8:]), deletions: le.Uint64(p[16:]),
		bucketSize: uint64(le.Uint16(p[32:])), maxIterations: uint64(le.Uint16(p[34:])), expansion: uint64(le.Uint16(p[36:])),
	}
	sizes, ok := h.layerSizes(le.Uint64(p[24:]))
	if !ok {
		return ErrBadHeader
	}
	f.header = h
	for _, size := range sizes {
		if err := f.array.AddLayer(size); err != nil {
			return err
		}
	}
	return nil
}
