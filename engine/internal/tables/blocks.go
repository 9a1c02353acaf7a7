package tables

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/klauspost/compress/zstd"

	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/keys"
)

// This file depends on Pebble's columnar block formats, which its table format versions fix. Pebble
// exports the column decoders but not the column numbers.
const (
	dataHeaderLen = 4
	// The columns of a data block with the default key schema.
	columnKey, columnTrailer, columnIsNewKey, columnValue, columnIsExternal = 0, 2, 3, 4, 5

	blobIndexHeaderLen = 4
	// The columns of a blob file's index block, and the one column of its value blocks.
	columnVirtualBlock, columnBlockOffset, columnBlobValue = 0, 1, 0
)

// Decoder holds the buffers that lookups need. It is used by one goroutine at a time, and its zero
// value is ready for use.
type Decoder struct {
	zstd  *zstd.Decoder
	input []byte // for blocking reads
	block []byte
	// last is the part of block that a lookup has decoded, unless lastID is zero.
	last   []byte
	lastID BlockID
	held   *cachedBlock
	// streaming keeps decodeCached from caching its block.
	streaming bool

	checksummer block.Checksummer
}

// zstdSlack lets the zstd decoder use its faster loop, which writes past the end of the output.
const zstdSlack = 64

func (d *Decoder) inputBuffer(length int) []byte {
	if size := diskio.BufferSize(length); len(d.input) < size {
		d.input = diskio.NewBuffer(max(size, 16<<10))
	}
	return d.input
}

// Reset drops the Decoder's references to blocks and files.
func (d *Decoder) Reset() {
	d.held.release()
	d.held, d.lastID, d.last = nil, BlockID{}, nil
}

// hold takes over a reference to a block until the next call, and returns the block's contents.
func (d *Decoder) hold(b *cachedBlock) []byte {
	d.held.release()
	d.held = b
	return b.data
}

// decode verifies and decompresses a block with its trailer. The result is aligned as the column
// decoders require, and is valid until the next call.
func (d *Decoder) decode(stored []byte, h block.Handle, maxLen int) ([]byte, error) {
	d.lastID = BlockID{}
	return d.decodeInto(stored, h, maxLen, func(size int) []byte {
		if cap(d.block) < size {
			d.block = make([]byte, max(size, 16<<10))
		}
		return d.block
	})
}

// decodeCached decodes a block into the cache, and returns a reference to it.
func (d *Decoder) decodeCached(s *Set, f *file, stored []byte, h block.Handle) (b *cachedBlock, _ error) {
	data, err := d.decodeInto(stored, h, 4*MaxBlock, func(size int) []byte {
		b = newCachedBlock(BlockID{f.id, h.Offset}, size)
		return b.data
	})
	if err != nil {
		return nil, err
	}
	b.data = b.data[:len(data)]
	if !d.streaming {
		s.cache.add(b)
	}
	return b, nil
}

// decodeInto is like decode, with a buffer of at least the requested capacity.
func (d *Decoder) decodeInto(stored []byte, h block.Handle, maxLen int, buffer func(int) []byte) ([]byte, error) {
	// After a mismatch, block.ValidateChecksum tries every bit flip, which can take seconds.
	d.checksummer.Init(block.ChecksumTypeCRC32c)
	if d.checksummer.Checksum(stored[:h.Length], stored[h.Length]) != binary.LittleEndian.Uint32(stored[h.Length+1:]) {
		return nil, fmt.Errorf("%w in the block at offset %d", errChecksum, h.Offset)
	}
	data, err := d.decompress(block.CompressionIndicator(stored[h.Length]), stored[:h.Length], maxLen, buffer)
	if err != nil && !errors.Is(err, errUsePebble) {
		err = fmt.Errorf("%w: the block at offset %d: %w", errFormat, h.Offset, err)
	}
	return data, err
}

func (d *Decoder) decompress(compression block.CompressionIndicator, stored []byte, maxLen int, buffer func(int) []byte) ([]byte, error) {
	n, err := block.DecompressedLen(compression, stored)
	if err != nil {
		return nil, err
	}
	if n < 0 || n > maxLen {
		return nil, errUsePebble
	}
	if compression != block.ZstdCompressionIndicator {
		out := buffer(n)[:n]
		return out, block.DecompressInto(compression, stored, out)
	}
	// Without cgo, Pebble would create a zstd decoder for each block.
	if d.zstd == nil {
		d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(false),
			zstd.IgnoreChecksum(true), zstd.WithDecodeAllCapLimit(true))
		if err != nil {
			return nil, err
		}
	}
	_, prefixLen := binary.Uvarint(stored)
	out, err := d.zstd.DecodeAll(stored[prefixLen:], buffer(n + zstdSlack)[:0])
	if err == nil && len(out) != n {
		err = fmt.Errorf("a block has %d bytes instead of %d", len(out), n)
	}
	return out, err
}

// maxMetadataBlock bounds an index or filter block.
const maxMetadataBlock = 256 << 20

// readBlock reads and decodes a block of a file's metadata.
func (d *Decoder) readBlock(f io.ReaderAt, h block.Handle) ([]byte, error) {
	if h.Length > maxMetadataBlock {
		return nil, fmt.Errorf("%w: a block of %d bytes", errFormat, h.Length)
	}
	n := int(h.Length + block.TrailerLen)
	stored := d.inputBuffer(n)[:n]
	if _, err := f.ReadAt(stored, int64(h.Offset)); err != nil {
		return nil, err
	}
	return d.decode(stored, h, maxMetadataBlock)
}

// entry is the newest version of a key in a table.
type entry struct {
	trailer  pebble.InternalKeyTrailer
	value    []byte
	external bool // value is a handle
}

// status returns Found for a value, Absent for a deletion, and Unknown for any other kind of entry.
func (e entry) status() Status {
	switch e.trailer.Kind() {
	case pebble.InternalKeyKindSet, pebble.InternalKeyKindSetWithDelete:
		return Found
	case pebble.InternalKeyKindDelete, pebble.InternalKeyKindDeleteSized, pebble.InternalKeyKindSingleDelete:
		return Absent
	}
	return Unknown
}

// summary returns the zero Summary unless the value is in a blob file.
func (e entry) summary() keys.Summary {
	if !e.external || !block.ValuePrefix(e.value[0]).IsBlobValueHandle() {
		return keys.Summary{}
	}
	preface, _ := blob.DecodeInlineHandlePreface(e.value[1:])
	return keys.Summary{Len: preface.ValueLen, Attribute: keys.Attribute(block.ValuePrefix(e.value[0]).ShortAttribute())}
}

// dataBlock holds the decoded columns of a data block.
type dataBlock struct {
	keys     colblk.PrefixBytes
	trailers colblk.UnsafeUints
	values   colblk.RawBytes
	external colblk.Bitmap
}

func (b *dataBlock) init(data []byte) {
	var columns colblk.BlockDecoder
	columns.Init(data, dataHeaderLen)
	// The decoder's own methods would move it to the heap.
	rows := columns.Rows()
	b.keys = colblk.DecodeColumn(&columns, columnKey, rows, colblk.DataTypePrefixBytes, colblk.DecodePrefixBytes)
	b.trailers = colblk.DecodeColumn(&columns, columnTrailer, rows, colblk.DataTypeUint, colblk.DecodeUnsafeUints)
	b.values = colblk.DecodeColumn(&columns, columnValue, rows, colblk.DataTypeBytes, colblk.DecodeRawBytes)
	b.external = colblk.DecodeColumn(&columns, columnIsExternal, rows, colblk.DataTypeBool, colblk.DecodeBitmap)
}

func (b *dataBlock) entry(row int) entry {
	return entry{pebble.InternalKeyTrailer(b.trailers.At(row)), b.values.At(row), b.external.At(row)}
}

// searchData finds a key in a data block.
func searchData(data, key []byte) (e entry, found bool) {
	var b dataBlock
	b.init(data)
	row, found := b.keys.Search(key)
	if !found {
		return e, false
	}
	return b.entry(row), true
}

// newKeys returns the rows of a data block whose keys differ from those before them.
func newKeys(data []byte) colblk.Bitmap {
	var columns colblk.BlockDecoder
	columns.Init(data, dataHeaderLen)
	return colblk.DecodeColumn(&columns, columnIsNewKey, columns.Rows(), colblk.DataTypeBool, colblk.DecodeBitmap)
}

// maxKeyLen returns the length of a data block's longest key, which is the block's custom header.
func maxKeyLen(data []byte) int { return int(binary.LittleEndian.Uint32(data)) }

// blobValue returns a value of a blob file's block.
func blobValue(data []byte, row int) (value []byte, found bool) {
	var columns colblk.BlockDecoder
	columns.Init(data, 0)
	if row >= columns.Rows() {
		return nil, false
	}
	values := colblk.DecodeColumn(&columns, columnBlobValue, columns.Rows(), colblk.DataTypeBytes, colblk.DecodeRawBytes)
	return values.At(row), true
}

// blobIndex is the index block of a blob file.
type blobIndex struct {
	blocks, virtualBlocks int
	offsets, virtual      colblk.UnsafeUints
}

// decodeBlobIndex decodes an index block, and retains data.
func decodeBlobIndex(data []byte) blobIndex {
	var columns colblk.BlockDecoder
	columns.Init(data, blobIndexHeaderLen)
	x := blobIndex{blocks: columns.Rows(), virtualBlocks: int(binary.LittleEndian.Uint32(data))}
	x.virtual = colblk.DecodeColumn(&columns, columnVirtualBlock, x.virtualBlocks, colblk.DataTypeUint, colblk.DecodeUnsafeUints)
	x.offsets = colblk.DecodeColumn(&columns, columnBlockOffset, x.blocks+1, colblk.DataTypeUint, colblk.DecodeUnsafeUints)
	return x
}

// end returns the offset at which the value blocks end.
func (x *blobIndex) end() uint64 { return x.offsets.At(x.blocks) }

// find returns the block and the row of a value. Tables still refer to the blocks of the original
// file after a rewrite, so a rewritten file maps those block numbers to its own.
func (x *blobIndex) find(blockID, valueID int) (h block.Handle, row int, found bool) {
	if x.virtualBlocks > 0 {
		if blockID >= x.virtualBlocks {
			return h, 0, false
		}
		mapped := x.virtual.At(blockID)
		blockID, valueID = int(uint32(mapped)), valueID+int(mapped>>32)
	}
	if blockID < 0 || blockID >= x.blocks {
		return h, 0, false
	}
	start, end := x.offsets.At(blockID), x.offsets.At(blockID+1)
	return block.Handle{Offset: start, Length: end - start - block.TrailerLen}, valueID, true
}
