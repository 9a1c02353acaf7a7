package dataset

import (
	"os"

	"github.com/parquet-go/parquet-go/format"
)

const (
	blockBuffer  = 1 << 20  // bytes
	blockHistory = 64 << 10 // the distance that most compressors copy from at most
)

// blockExpander decompresses a large Snappy or LZ4 block to a file. The libraries would need all of
// the block and its content in memory. Both formats consist of literals, and copies of earlier
// content.
type blockExpander struct {
	bitReader
	file          *os.File
	at            int64 // of the content in file
	size, flushed int
	recent        []byte // follows the flushed content; its capacity is at least blockBuffer
}

func (e *blockExpander) expand(in span, codec format.CompressionCodec) {
	if e.in = in; codec == format.Snappy {
		corruptIf(e.in.uvarint() != uint64(e.size), invalidCompression)
	}
	for e.in.size() > 0 {
		if codec == format.Snappy {
			e.emit(readSnappyTag(&e.bitReader))
		} else {
			e.lz4Sequence()
		}
	}
	e.flush(len(e.recent))
	corruptIf(e.flushed != e.size, invalidCompression)
}

// emit appends a copy, or a literal from the input if distance is 0.
func (e *blockExpander) emit(length, distance int64) {
	done := int64(e.flushed + len(e.recent))
	corruptIf(length > int64(e.size)-done || distance > done, invalidCompression)
	for left, back := int(length), int(distance); left > 0; {
		n, end := min(left, spanWindow), len(e.recent)
		switch {
		case back == 0:
			e.recent = append(e.recent, e.in.take(n)...)
		case back <= end:
			n = min(n, back)
			e.recent = append(e.recent, e.recent[end-back:][:n]...)
		default:
			n = min(n, back-end)
			e.recent = e.recent[:end+n]
			readAt(e.file, e.recent[end:], e.at+int64(e.flushed+end-back))
		}
		if left -= n; len(e.recent) > blockBuffer-spanWindow {
			e.flush(len(e.recent) - blockHistory)
		}
	}
}

func (e *blockExpander) flush(n int) {
	_, err := e.file.WriteAt(e.recent[:n], e.at+int64(e.flushed))
	abortIf(err)
	e.recent, e.flushed = append(e.recent[:0], e.recent[n:]...), e.flushed+n
}

// lz4Sequence expands a literal and, except at the end of the block, a copy.
func (e *blockExpander) lz4Sequence() {
	const minCopy = 4
	token := e.read(8)
	if e.emit(e.lz4Length(token>>4), 0); e.in.size() > 0 {
		distance := int64(e.read(16))
		corruptIf(distance == 0, invalidCompression)
		e.emit(minCopy+e.lz4Length(token&0xf), distance)
	}
}

func (e *blockExpander) lz4Length(n uint64) int64 {
	for more := n == 0xf; more; {
		b := e.read(8)
		n, more = n+b, b == 0xff
	}
	return int64(n)
}

// readSnappyTag returns the length of an element, and the distance of a copy or 0 for a literal.
func readSnappyTag(r *bitReader) (length, distance int64) {
	const maxShortLiteral = 60
	tag := int64(r.read(8))
	switch length = tag>>2 + 1; tag & 3 {
	case 0:
		if length > maxShortLiteral {
			length = int64(r.read(8*int(length-maxShortLiteral))) + 1
		}
		return length, 0
	case 1:
		length, distance = tag>>2&7+4, tag>>5<<8|int64(r.read(8))
	case 2:
		distance = int64(r.read(16))
	case 3:
		distance = int64(r.read(32))
	}
	corruptIf(distance == 0, invalidCompression)
	return length, distance
}
