package dataset

import (
	"encoding/binary"
	"math"

	"github.com/parquet-go/parquet-go/format"
)

// The decoders follow the format's Encodings.md. They yield one value at a time, so that their
// memory does not depend on a count in the file.

// valueDecoder returns the next value as PLAIN encodes it, but without a length, and with a byte
// for a boolean. The result is valid until any column is read again.
type valueDecoder func() []byte

func newValueDecoder(in span, encoding format.Encoding, t *parquetType) valueDecoder {
	const maxStreams = 256
	switch {
	case encoding == format.Plain && t.physical == format.Boolean:
		bits := bitReader{in: in}
		return integerDecoder(func() uint64 { return bits.read(1) }, 1)
	case encoding == format.Plain && t.width == 0:
		return func() []byte { return in.take(in.length()) }
	case encoding == format.Plain:
		return func() []byte { return in.take(t.width) }
	case encoding == format.RLE && t.physical == format.Boolean:
		runs := newHybridDecoder(in.cut(in.length()), 1)
		return integerDecoder(runs.next, 1)
	case encoding == format.DeltaBinaryPacked && t.isInteger():
		return integerDecoder(cutDeltas(&in).next, t.width)
	case encoding == format.DeltaLengthByteArray && t.width == 0:
		lengths := cutDeltas(&in)
		return func() []byte { return in.take(int(int32(lengths.next()))) }
	case encoding == format.DeltaByteArray:
		return prefixDecoder(in, t.width)
	case encoding == format.ByteStreamSplit && t.width > 0 && t.width <= maxStreams:
		return splitDecoder(in, t.width)
	}
	abortf("the Parquet encoding %v is not supported for the type %v", encoding, t.physical)
	return nil
}

func integerDecoder(next func() uint64, width int) valueDecoder {
	var value [8]byte
	return func() []byte {
		binary.LittleEndian.PutUint64(value[:], next())
		return value[:width]
	}
}

// prefixDecoder decodes DELTA_BYTE_ARRAY, in which a value shares a prefix with the previous one.
func prefixDecoder(in span, width int) valueDecoder {
	prefixes, suffixes := cutDeltas(&in), cutDeltas(&in)
	var value []byte
	return func() []byte {
		shared := int(int32(prefixes.next()))
		corruptIf(shared < 0 || shared > len(value), "a prefix is longer than the previous value")
		value = append(value[:shared], in.take(int(int32(suffixes.next())))...)
		corruptIf(width > 0 && len(value) != width, "a value does not have the size of its type")
		return value
	}
}

// splitDecoder decodes BYTE_STREAM_SPLIT, which has a stream for each byte of the values.
func splitDecoder(in span, width int) valueDecoder {
	streams, value, count := make([]span, width), make([]byte, width), in.size()/width
	for i := range streams {
		streams[i] = in.cut(count)
	}
	corruptIf(in.size() > 0, shortPage)
	return func() []byte {
		for i := range streams {
			value[i] = streams[i].take(1)[0]
		}
		return value
	}
}

// bitReader reads packed integers, starting with the least significant bit.
type bitReader struct {
	in    span
	bits  uint64
	count int // of bits; below 8 between calls
}

func (r *bitReader) read(width int) uint64 {
	if width > 32 {
		return r.read(32) | r.read(width-32)<<32
	}
	if r.count < width {
		for _, b := range r.in.take((width - r.count + 7) / 8) {
			r.bits, r.count = r.bits|uint64(b)<<r.count, r.count+8
		}
	}
	v := r.bits & (1<<width - 1)
	r.bits, r.count = r.bits>>width, r.count-width
	return v
}

// hybridDecoder decodes RLE, in which a run has either one repeated value or packed values.
type hybridDecoder struct {
	bitReader
	width       int
	left, value uint64 // of the current run
	packed      bool
}

func newHybridDecoder(in span, width int) hybridDecoder {
	corruptIf(width > 32, "a bit width is invalid")
	return hybridDecoder{in: in, width: width}
}

func (d *hybridDecoder) next() uint64 {
	for d.left == 0 {
		header := d.in.uvarint()
		if d.left, d.packed = header>>1, header&1 != 0; d.packed {
			d.left *= 8
		} else {
			d.value = d.read((d.width + 7) &^ 7)
		}
	}
	if d.left--; d.packed {
		return d.read(d.width)
	}
	return d.value
}

// deltaDecoder decodes DELTA_BINARY_PACKED: a first value, and blocks of differences. A block has a
// minimum, the bit widths of its miniblocks, and the miniblocks. Sums wrap around.
type deltaDecoder struct {
	bitReader
	miniblocks, perMiniblock int
	left, inMiniblock, width int
	widths                   span // of the block's unread miniblocks
	value, minDelta          uint64
}

// cutDeltas consumes a sequence of integers, and returns its decoder.
func cutDeltas(in *span) *deltaDecoder {
	const maxBlock = 1 << 20 // values
	perBlock, miniblocks, count := in.uvarint(), in.uvarint(), in.uvarint()
	corruptIf(perBlock > maxBlock || miniblocks == 0 || miniblocks > perBlock || perBlock%(8*miniblocks) != 0 || count > math.MaxInt32,
		"the header of a delta encoding is invalid")
	d := &deltaDecoder{miniblocks: int(miniblocks), perMiniblock: int(perBlock / miniblocks), left: int(count), value: in.zigzag()}
	// The size is not stored, so a copy of the decoder skips to the end.
	scan := *d
	scan.in = in.prefix(in.size())
	for left := d.left - 1; left > 0; left -= d.perMiniblock {
		scan.startMiniblock()
		scan.in.cut(min(scan.width*d.perMiniblock/8, scan.in.size())) // the last may lack padding
	}
	d.in = in.cut(in.size() - scan.in.size())
	return d
}

func (d *deltaDecoder) startMiniblock() {
	if d.widths.size() == 0 {
		d.minDelta = d.in.zigzag()
		d.widths.window = append(d.widths.window[:0], d.in.take(d.miniblocks)...)
		d.widths.buf = d.widths.window
	}
	d.width, d.inMiniblock = int(d.widths.take(1)[0]), d.perMiniblock
	corruptIf(d.width > 64, "a bit width is invalid")
}

func (d *deltaDecoder) next() uint64 {
	corruptIf(d.left == 0, shortPage)
	v := d.value
	if d.left--; d.left > 0 {
		if d.inMiniblock == 0 {
			d.startMiniblock()
		}
		d.inMiniblock--
		d.value += d.minDelta + d.read(d.width)
	}
	return v
}
