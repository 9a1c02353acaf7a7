package plan

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/segment"
)

// listDecoder holds the scratch space for decoding a list.
type listDecoder struct {
	block   segment.Block
	tiers   [tiers]bitmapWriter
	repeats []repeat
}

var listDecoders = sync.Pool{New: func() any { return new(listDecoder) }}

// blockSource is the part of segment.Postings that decoding needs.
type blockSource interface {
	NextBlock(b *segment.Block) bool
	MaxFreq() uint32
	Err() error
}

// readPostings decodes a list from its start.
func readPostings(postings blockSource) (*decoded, error) {
	s := listDecoders.Get().(*listDecoder)
	defer listDecoders.Put(s)
	d, repeats := &decoded{maxFreq: 1}, s.repeats[:0]
	for postings.NextBlock(&s.block) {
		docs, freqs := s.block.Docs, s.block.Freqs
		s.tiers[0].add(docs)
		if postings.MaxFreq() <= 1 {
			continue
		}
		for level := 1; level < tiers; level++ {
			docs, freqs = keepAbove(docs, freqs, uint32(level))
			s.tiers[level].add(docs)
			if level == 1 {
				for i, doc := range docs {
					repeats, d.maxFreq = append(repeats, repeat{doc, freqs[i]}), max(d.maxFreq, freqs[i])
				}
			}
		}
	}
	s.repeats, d.repeats = repeats, append([]repeat(nil), repeats...)
	d.bytes = decodedBytes + 8*int64(cap(d.repeats))
	err := postings.Err()
	for level := range tiers {
		docs, writeErr := s.tiers[level].finish()
		d.tiers[level], err = docs, cmp.Or(err, writeErr)
		d.bytes += int64(docs.GetSizeInBytes())
	}
	return d, err
}

// keepAbove removes the postings whose frequency does not exceed limit, in place. It does not
// branch on the frequencies, which are unpredictable.
func keepAbove(docs, freqs []uint32, limit uint32) (keptDocs, keptFreqs []uint32) {
	n := 0
	for i, freq := range freqs {
		docs[n], freqs[n] = docs[i], freq
		n += int((uint64(limit) - uint64(freq)) >> 63)
	}
	return docs[:n], freqs[:n]
}

// Constants of the portable format of Roaring bitmaps (RoaringFormatSpec).
const (
	cookieWithoutRuns = 12346
	maxArrayContainer = 4096
)

// bitmapWriter builds a bitmap from ascending documents. It writes the serialized form, because
// Bitmap.AddMany takes several times as long and grows each container in steps.
type bitmapWriter struct {
	chunk      uint32
	low        []uint16 // the low bits of the documents in chunk
	header     []byte   // the key and the cardinality minus 1 of each finished container
	containers []byte
}

func (w *bitmapWriter) add(docs []uint32) {
	for len(docs) > 0 {
		if chunk := docs[0] >> chunkBits; chunk != w.chunk {
			w.endContainer()
			w.chunk = chunk
		}
		n := len(docs)
		if docs[n-1]>>chunkBits != w.chunk {
			n, _ = slices.BinarySearch(docs, (w.chunk+1)<<chunkBits)
		}
		low := w.low
		for _, doc := range docs[:n] {
			low = append(low, uint16(doc))
		}
		w.low, docs = low, docs[n:]
	}
}

func (w *bitmapWriter) endContainer() {
	if len(w.low) == 0 {
		return
	}
	w.header = binary.LittleEndian.AppendUint32(w.header, w.chunk|uint32(len(w.low)-1)<<16)
	out := w.containers
	if len(w.low) > maxArrayContainer {
		var bits [chunkDocs / 8]byte
		for _, low := range w.low {
			bits[low/8] |= 1 << (low % 8)
		}
		out = append(out, bits[:]...)
	} else {
		for _, low := range w.low {
			out = binary.LittleEndian.AppendUint16(out, low)
		}
	}
	w.containers, w.low = out, w.low[:0]
}

// finish returns the bitmap, and resets w.
func (w *bitmapWriter) finish() (*roaring.Bitmap, error) {
	if w.endContainer(); len(w.header) == 0 {
		return none, nil
	}
	start := 8 + 2*len(w.header) // the offsets after the header stay 0; the reader skips them
	data := make([]byte, start+len(w.containers))
	binary.LittleEndian.PutUint32(data, cookieWithoutRuns)
	binary.LittleEndian.PutUint32(data[4:], uint32(len(w.header)/4))
	copy(data[8:], w.header)
	copy(data[start:], w.containers)
	w.header, w.containers = w.header[:0], w.containers[:0]
	docs := roaring.New()
	_, err := docs.FromBuffer(data)
	return docs, err
}
