package dataset

import (
	"bufio"
	"encoding/binary"
	"io"
	"os"
	"slices"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

// Sizes in bytes.
const (
	parquetMemory = 32 << 20 // for the current pages and dictionaries of all columns
	maxMemoryPage = 4 << 20  // a larger page is decompressed as a stream
	maxLZ4Page    = 32 << 20 // of the deprecated codec, which is always decompressed in memory
	copySize      = 256 << 10
)

const invalidCompression = "a page cannot be decompressed"

// pageStore decompresses pages. A row needs a page of every column, so the pages that do not fit in
// memory spill to a temporary file.
type pageStore struct {
	free              int // bytes of memory
	dictionaryStrings int
	spill             *os.File
	spillSize         int64

	reader        bufio.Reader
	input, output []byte
	gzip          gzip.Reader
	brotli        *brotli.Reader
	zstd          *zstd.Decoder
}

// pageBuffer is the space for a page, which the next page of the column reuses.
type pageBuffer struct {
	memory   []byte
	at, size int64 // in the temporary file
}

func (s *pageStore) close() {
	if s.spill != nil {
		s.spill.Close()
	}
}

// scratch returns n bytes that are valid until the store is used again.
func (s *pageStore) scratch(n int) []byte {
	s.input = slices.Grow(s.input[:0], n)
	return s.input[:n]
}

// load returns the content of a page, which must have size bytes.
func (s *pageStore) load(b *pageBuffer, in *io.SectionReader, codec format.CompressionCodec, size int) span {
	if size == 0 {
		return span{}
	}
	corruptIf(codec == format.Uncompressed && in.Size() != int64(size), "a page has the wrong size")
	small := max(int64(size), in.Size()) <= maxMemoryPage
	// Half of the free memory stays available, so that small dictionaries do not spill.
	if grown := size + size/8; small && size > len(b.memory) && grown-len(b.memory) <= s.free/2 {
		s.free -= grown - len(b.memory)
		b.memory = make([]byte, grown)
	}
	switch {
	case small && size <= len(b.memory):
		return span{buf: s.decompress(b.memory[:size:size], in, codec)}
	case codec == format.Uncompressed:
		return span{file: in, end: in.Size()}
	}
	s.reserve(b, int64(size))
	out := io.NewOffsetWriter(s.spill, b.at)
	switch {
	case small, codec == format.Lz4:
		if max(int64(size), in.Size()) > maxLZ4Page {
			abortf("an LZ4 page is larger than %d MiB: write the file with zstd or Snappy", maxLZ4Page>>20)
		}
		s.output = slices.Grow(s.output[:0], size)
		_, err := out.Write(s.decompress(s.output[:size:size], in, codec))
		abortIf(err)
	case codec == format.Snappy, codec == format.Lz4Raw:
		e := blockExpander{file: s.spill, at: b.at, size: size, recent: s.scratch(blockBuffer)[:0]}
		e.expand(span{file: in, end: in.Size()}, codec)
	default:
		content := s.stream(in, codec)
		_, err := io.CopyN(out, content, int64(size))
		endStream(content, err)
	}
	return span{file: s.spill, at: b.at, end: b.at + int64(size)}
}

// reserve gives a buffer at least size bytes of the temporary file.
func (s *pageStore) reserve(b *pageBuffer, size int64) {
	if s.spill == nil {
		var err error
		s.spill, err = TempFile()
		abortIf(err)
	}
	if b.size < size {
		b.at, b.size = s.spillSize, 2*size
		s.spillSize += b.size
	}
}

// decompress fills dst, and returns it.
func (s *pageStore) decompress(dst []byte, in *io.SectionReader, codec format.CompressionCodec) []byte {
	switch codec {
	case format.Uncompressed:
		readAt(in, dst, 0)
	case format.Snappy:
		src := readAt(in, s.scratch(int(in.Size())), 0)
		n, err := s2.DecodedLen(src)
		corruptIf(err != nil || n != len(dst), invalidCompression)
		_, err = s2.Decode(dst, src)
		corruptIf(err != nil, invalidCompression)
	case format.Lz4, format.Lz4Raw:
		// Writers disagree on whether the deprecated codec has Hadoop's frames.
		src := readAt(in, s.scratch(int(in.Size())), 0)
		ok := codec == format.Lz4 && decodeHadoopLZ4(dst, src) || decodeLZ4(dst, src)
		corruptIf(!ok, invalidCompression)
	default:
		content := s.stream(in, codec)
		_, err := io.ReadFull(content, dst)
		endStream(content, err)
	}
	return dst
}

func (s *pageStore) stream(in io.Reader, codec format.CompressionCodec) (content io.Reader) {
	var err error
	switch s.reader.Reset(in); codec {
	case format.Gzip:
		content, err = &s.gzip, s.gzip.Reset(&s.reader)
	case format.Brotli:
		if s.brotli == nil {
			s.brotli = brotli.NewReader(nil)
		}
		content, err = s.brotli, s.brotli.Reset(in)
	case format.Zstd:
		if s.zstd == nil { // without concurrency, the decoder need not be closed
			s.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
			abortIf(err)
		}
		content, err = s.zstd, s.zstd.Reset(&s.reader)
	default:
		abortf("the Parquet codec %v is not supported: write the file with zstd or Snappy", codec)
	}
	abortIfInvalid(err, invalidCompression)
	return content
}

// endStream checks the result of reading a page, and reads on to verify the codec's checksum.
func endStream(content io.Reader, err error) {
	abortIfInvalid(err, invalidCompression)
	extra, err := io.Copy(io.Discard, io.LimitReader(content, 1))
	abortIfInvalid(err, invalidCompression)
	corruptIf(extra > 0, invalidCompression)
}

func decodeLZ4(dst, src []byte) bool {
	n, err := lz4.UncompressBlock(src, dst)
	return err == nil && n == len(dst)
}

// decodeHadoopLZ4 decodes frames of an uncompressed size and blocks, each with its stored size.
func decodeHadoopLZ4(dst, src []byte) bool {
	for inFrame := int64(0); len(src) >= lengthSize; {
		size := int64(binary.BigEndian.Uint32(src))
		if src = src[lengthSize:]; inFrame == 0 {
			inFrame = size
			continue
		}
		if size > int64(len(src)) || inFrame > int64(len(dst)) {
			return false
		}
		n, err := lz4.UncompressBlock(src[:size], dst[:inFrame])
		if err != nil {
			return false
		}
		dst, src, inFrame = dst[n:], src[size:], inFrame-int64(n)
	}
	return len(dst)+len(src) == 0
}
