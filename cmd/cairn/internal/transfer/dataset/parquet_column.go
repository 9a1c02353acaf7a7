package dataset

import (
	"hash/crc32"
	"io"
	"math/bits"

	"github.com/parquet-go/parquet-go/format"
)

// maxDictionaryStrings bounds the memory for the offsets of strings, in all dictionaries together.
const maxDictionaryStrings = 16 << 20

// endOfChunk follows the levels of a column's last value in a row group.
var endOfChunk = levels{-1, -1}

// parquetColumn iterates over the levels and values of a leaf, one page at a time.
type parquetColumn struct {
	parquetType
	label    string // the path, such as customer.id
	depth    int    // the objects and arrays around a value, including the record
	present  levels // the maximum levels
	noted    bool
	notation *Notation // nil unless cairn export has written the file

	store    *pageStore
	file     io.ReaderAt
	codec    format.CompressionCodec
	at, end  int64 // the unread pages of the chunk
	inChunk  int64 // the values in those pages, including nulls
	inPage   int   // the unread values of the current page, including nulls
	next     levels
	peeked   bool // next is valid
	rep, def hybridDecoder
	decode   valueDecoder

	dictionary span
	unused     span // the end of a spilled dictionary, from its first entry that has not occurred
	entries    int
	offsets    []uint32 // of the entries and of their end, if their width varies

	levelBuffer, dataBuffer, dictionaryBuffer pageBuffer
}

// start positions the column at the start of a row group.
func (c *parquetColumn) start(file io.ReaderAt, m *chunkMetadata, store *pageStore) {
	c.file, c.store, c.codec = file, store, m.Codec
	c.at, c.end, c.inChunk = m.offset(), m.offset()+m.Size, m.NumValues
	store.dictionaryStrings -= len(c.offsets)
	c.peeked, c.entries, c.offsets = false, 0, nil
}

func (c *parquetColumn) readLevels() {
	for c.peeked = true; c.inPage == 0; c.readPage() {
		if c.inChunk == 0 {
			c.next = endOfChunk
			return
		}
	}
	c.inPage--
	if c.next = (levels{}); c.present.def > 0 {
		c.next.def = int(c.def.next())
	}
	if c.present.rep > 0 {
		c.next.rep = int(c.rep.next())
	}
}

func (c *parquetColumn) readPage() {
	const invalid = "a page header is invalid"
	var h format.PageHeader
	c.at += decodeThrift(&c.store.reader, io.NewSectionReader(c.file, c.at, c.end-c.at), &h, invalid)
	stored, size := int64(h.CompressedPageSize), int(h.UncompressedPageSize)
	corruptIf(size < 0 || stored < 0 || stored > c.end-c.at, invalid)
	body := io.NewSectionReader(c.file, c.at, stored)
	if c.at += stored; h.CRC != 0 {
		sum := crc32.NewIEEE()
		_, err := io.CopyBuffer(sum, io.NewSectionReader(body, 0, stored), c.store.scratch(copySize))
		abortIf(err)
		corruptIf(sum.Sum32() != uint32(h.CRC), "a page does not match its checksum")
	}
	switch {
	case h.Type == format.DictionaryPage && h.DictionaryPageHeader.Valid && c.offsets == nil:
		c.setDictionary(c.store.load(&c.dictionaryBuffer, body, c.codec, size), int(h.DictionaryPageHeader.V.NumValues))
	case h.Type == format.DataPage && h.DataPageHeader.Valid:
		v1, data := &h.DataPageHeader.V, c.store.load(&c.dataBuffer, body, c.codec, size)
		c.rep = cutLevels(&data, v1.RepetitionLevelEncoding, c.present.rep)
		c.def = cutLevels(&data, v1.DefinitionLevelEncoding, c.present.def)
		c.setValues(data, v1.Encoding, int(v1.NumValues))
	case h.Type == format.DataPageV2 && h.DataPageHeaderV2.Valid:
		c.readPageV2(&h.DataPageHeaderV2.V, body, size)
	case h.Type != format.IndexPage:
		abortCorrupt(invalid)
	}
}

// cutLevels consumes the levels that a page of version 1 starts with.
func cutLevels(data *span, encoding format.Encoding, limit int) hybridDecoder {
	if limit == 0 {
		return hybridDecoder{}
	}
	if encoding != format.RLE {
		abortf("the Parquet encoding %v is not supported for levels", encoding)
	}
	return newHybridDecoder(data.cut(data.length()), bits.Len(uint(limit)))
}

// readPageV2 reads a page whose levels precede the compressed part.
func (c *parquetColumn) readPageV2(h *format.DataPageHeaderV2, body *io.SectionReader, size int) {
	n := int64(h.RepetitionLevelsByteLength) + int64(h.DefinitionLevelsByteLength)
	corruptIf(n < 0 || n > min(body.Size(), int64(size)), "the levels are larger than their page")
	both := c.store.load(&c.levelBuffer, io.NewSectionReader(body, 0, n), format.Uncompressed, int(n))
	c.rep = newHybridDecoder(both.cut(int(h.RepetitionLevelsByteLength)), bits.Len(uint(c.present.rep)))
	c.def = newHybridDecoder(both, bits.Len(uint(c.present.def)))
	codec := c.codec
	if h.IsCompressed.Valid && !h.IsCompressed.V {
		codec = format.Uncompressed
	}
	data := c.store.load(&c.dataBuffer, io.NewSectionReader(body, n, body.Size()-n), codec, size-int(n))
	c.setValues(data, h.Encoding, int(h.NumValues))
}

func (c *parquetColumn) setValues(data span, encoding format.Encoding, count int) {
	corruptIf(count < 0 || int64(count) > c.inChunk, "a page has more values than its column")
	c.inPage, c.inChunk = count, c.inChunk-int64(count)
	// The decoder is created on demand, because a page of nulls may lack the encoding's header.
	c.decode = func() []byte {
		if encoding == format.RLEDictionary || encoding == format.PlainDictionary { //nolint:staticcheck // writers still use it
			c.decode = c.dictionaryDecoder(data)
		} else {
			c.decode = newValueDecoder(data, encoding, &c.parquetType)
		}
		return c.decode()
	}
}

func (c *parquetColumn) setDictionary(data span, entries int) {
	size := data.size()
	corruptIf(entries < 0 || entries > size/max(c.width, 1), "a dictionary has more entries than its page")
	if c.dictionary, c.unused, c.entries = data, data, entries; c.width > 0 {
		return
	}
	if c.store.dictionaryStrings += entries + 1; c.store.dictionaryStrings > maxDictionaryStrings {
		abortf("the dictionaries of a row group have more than %d strings: write the file with smaller row groups", maxDictionaryStrings)
	}
	c.offsets = make([]uint32, entries+1)
	for i := range entries {
		data.cut(data.length())
		c.offsets[i+1] = uint32(size - data.size())
	}
}

func (c *parquetColumn) dictionaryDecoder(data span) valueDecoder {
	width := int(data.take(1)[0])
	indexes := newHybridDecoder(data, width)
	return func() []byte {
		i := indexes.next()
		corruptIf(i >= uint64(c.entries), "a value is not in the dictionary")
		if c.width > 0 {
			return c.dictionaryBytes(int(i)*c.width, c.width)
		}
		return c.dictionaryBytes(int(c.offsets[i]), int(c.offsets[i+1]-c.offsets[i]))[lengthSize:]
	}
}

func (c *parquetColumn) dictionaryBytes(at, n int) []byte {
	switch {
	case c.dictionary.file == nil:
		return c.dictionary.buf[at : at+n]
	case at == c.dictionary.size()-c.unused.size():
		// Writers order the entries by first occurrence, so distinct values are read sequentially.
		return c.unused.take(n)
	}
	checkRecordSize(n)
	return readAt(c.dictionary.file, c.store.scratch(n), c.dictionary.at+int64(at))
}
