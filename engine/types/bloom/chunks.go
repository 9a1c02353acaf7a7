package bloom

import (
	"encoding/binary"
	"errors"

	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// The header of BF.SCANDUMP is little endian:
//
//	header  items(8) layers(4) options(4) expansion(4) layer…
//	layer   bytes(8) bits(8) items(8) error rate(8) bits per item(8) hashes(4) capacity(8) power(1)
const dumpHeaderLen, dumpLayerLen = 20, 53

// extendIterator accompanies a header that updates a filter and may add layers to it. Redis has no
// such iterator. An RDB file interleaves the parameters of the layers with their bits, so the
// complete header of a streamed filter is known only at the end.
const extendIterator = -1

var (
	// ErrNotFound means that a chunk was loaded before the header.
	ErrNotFound = errors.New("bloom: the filter does not exist")
	// ErrBadHeader means that a header is malformed, or does not match the existing filter.
	ErrBadHeader = errors.New("bloom: invalid header")
	// ErrBadChunk means that a chunk does not fit within one layer.
	ErrBadChunk = paged.ErrBadChunk
)

func (h *header) dump() []byte {
	le := binary.LittleEndian
	p := le.AppendUint64(make([]byte, 0, dumpHeaderLen+dumpLayerLen*len(h.layers)), h.items())
	p = le.AppendUint32(le.AppendUint32(le.AppendUint32(p, uint32(len(h.layers))), uint32(h.options)), uint32(h.expansion))
	for _, l := range h.layers {
		p = le.AppendUint64(le.AppendUint64(le.AppendUint64(p, l.bytes), l.bits), l.items)
		p = appendFloat(appendFloat(p, l.errorRate), l.bitsPerItem)
		p = append(le.AppendUint64(le.AppendUint32(p, uint32(l.hashes)), l.capacity), byte(l.power))
	}
	return p
}

func parseDump(p []byte) (h header, ok bool) {
	le := binary.LittleEndian
	if len(p) < dumpHeaderLen {
		return h, false
	}
	items, layers := le.Uint64(p), le.Uint32(p[8:])
	if layers > maxLayers || len(p) != dumpHeaderLen+dumpLayerLen*int(layers) {
		return h, false
	}
	h.options, h.expansion = uint64(le.Uint32(p[12:])), uint64(le.Uint32(p[16:]))
	for p = p[dumpHeaderLen:]; len(p) > 0; p = p[dumpLayerLen:] {
		h.layers = append(h.layers, layer{
			bytes: le.Uint64(p), bits: le.Uint64(p[8:]), items: le.Uint64(p[16:]),
			errorRate: floatAt(p[24:]), bitsPerItem: floatAt(p[32:]),
			hashes: uint64(le.Uint32(p[40:])), capacity: le.Uint64(p[44:]), power: uint64(p[52]),
		})
	}
	return h, h.valid() && h.items() == items
}

// ScanDump returns the header for the iterator 0, and otherwise the next chunk. next is the
// iterator for the following call and for LoadChunk, or 0 at the end.
func (f *Filter) ScanDump(iterator int64) (next int64, data []byte, err error) {
	if iterator == 0 {
		return paged.FirstIterator, f.dump(), nil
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
	switch {
	case !f.Exists() && iterator != paged.FirstIterator:
		return ErrNotFound
	case !f.Exists() || iterator == extendIterator:
		return f.extend(data)
	case iterator == paged.FirstIterator:
		return ErrBadHeader
	}
	return f.array.WriteChunk(iterator, data)
}

// extend applies a header that agrees with the existing layers in all but their numbers of items.
func (f *Filter) extend(data []byte) error {
	h, ok := parseDump(data)
	if !ok || len(h.layers) < len(f.layers) || f.Exists() && h.options != f.options {
		return ErrBadHeader
	}
	for i, l := range f.layers {
		if l.items = h.layers[i].items; l != h.layers[i] {
			return ErrBadHeader
		}
	}
	for _, l := range h.layers[len(f.layers):] {
		if err := f.array.AddLayer(l.bytes); err != nil {
			return err
		}
	}
	f.header = h
	return nil
}
