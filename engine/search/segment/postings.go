package segment

import (
	"encoding/binary"
	"math"
)

// The values of a list of postings. Integers are uvarints, and [x] is a packed array.
//
//	term      count | greatest frequency | block, positions    if count <= blockPostings
//	          count | greatest frequency | list                otherwise
//	chunk     first document | block...
//	block     n | last document - previous | length of the rest | [gaps] | [numbers of positions]
//	positions [the positions of each document, as differences from the one before]
//
// Here, previous is the document number after the last one of the preceding block. For the first
// block of a chunk it is the chunk's first document, and for a block stored in a term it is 0. A
// gap is the number of documents that are skipped. Seek finds a chunk by its key and skips blocks
// by their headers.
const (
	blockPostings = 128
	chunkBlocks   = 16
)

// postingsWriter encodes one list after another.
type postingsWriter struct {
	id              uint64
	chunks          *tableWriter
	positionBlocks  *deferredWriter
	list            uint32 // the number of the current list, if it exceeds one block
	count, maxFreq  uint32
	next            uint32 // the document after the last one added
	blockStart      uint32 // the value of next when the block began
	gaps, freqs     []uint32
	positions       []uint32
	chunk           []byte
	blocks          int // in chunk
	key, body, term []byte
}

// add appends a document, which must be greater than the last one.
func (w *postingsWriter) add(doc uint32, positions []uint32) {
	if len(w.gaps) == blockPostings {
		w.endBlock()
	}
	freq := uint32(len(positions))
	w.gaps, w.freqs = append(w.gaps, doc-w.next), append(w.freqs, freq)
	w.next, w.count, w.maxFreq = doc+1, w.count+1, max(w.maxFreq, freq, 1)
	previous := uint32(0)
	for _, p := range positions {
		w.positions, previous = append(w.positions, p-previous), p
	}
}

func (w *postingsWriter) appendBlock(b []byte) []byte {
	w.body = appendPacked(appendPacked(w.body[:0], w.gaps, 0), w.freqs, 0)
	b = binary.AppendUvarint(b, uint64(len(w.gaps)))
	b = binary.AppendUvarint(b, uint64(w.next-1-w.blockStart))
	b = append(binary.AppendUvarint(b, uint64(len(w.body))), w.body...)
	w.gaps, w.freqs, w.blockStart = w.gaps[:0], w.freqs[:0], w.next
	return b
}

// appendPositions uses at least one bit for each position, so that the length of the value bounds
// the memory that a reader allocates.
func (w *postingsWriter) appendPositions(b []byte) []byte {
	b = appendPacked(b, w.positions, 1)
	w.positions = w.positions[:0]
	return b
}

func (w *postingsWriter) endBlock() {
	if w.blocks == 0 {
		w.chunk = binary.AppendUvarint(w.chunk[:0], uint64(w.blockStart))
	}
	w.chunk = w.appendBlock(w.chunk)
	if len(w.positions) > 0 {
		w.key, w.body = segmentKey(w.key, w.id, positionsKind, w.list, w.next-1), w.appendPositions(w.body[:0])
		w.positionBlocks.set(w.key, w.body)
	}
	if w.blocks++; w.blocks == chunkBlocks {
		w.endChunk()
	}
}

func (w *postingsWriter) endChunk() {
	if w.blocks > 0 {
		w.key, w.blocks = segmentKey(w.key, w.id, postingsKind, w.list, w.next-1), 0
		w.chunks.set(w.key, w.chunk)
	}
}

// endTerm completes a list that is not empty, and returns the value of its term.
func (w *postingsWriter) endTerm() []byte {
	w.term = binary.AppendUvarint(binary.AppendUvarint(w.term[:0], uint64(w.count)), uint64(w.maxFreq))
	if w.count <= blockPostings {
		w.term = w.appendPositions(w.appendBlock(w.term))
	} else {
		w.endBlock()
		w.endChunk()
		w.term = binary.AppendUvarint(w.term, uint64(w.list))
		w.list++
	}
	w.count, w.maxFreq, w.next, w.blockStart = 0, 0, 0, 0
	return w.term
}

// diskPostings implements Postings. It decodes a block's frequencies and positions only on demand.
type diskPostings struct {
	disk           *Disk
	seeker         *Seeker
	count, maxFreq uint32
	list           uint32
	err            error
	exhausted      bool

	chunk []byte // the blocks after the current one; in a term, its positions follow
	next  uint32 // the document after the last block that was read or skipped
	docs  []uint32
	i     int
	freqs packed

	// starts is empty until the block's positions are loaded. The positions of docs[i] are at the
	// indexes [starts[i], starts[i+1]).
	starts    []uint32
	deltas    packed
	positions []uint32

	chunkBuf, positionsBuf []byte
}

func (p *diskPostings) inline() bool { return p.count <= blockPostings }

// reset starts the list of a term's value, which it retains.
func (p *diskPostings) reset(value []byte) error {
	d := newDecoder(value)
	p.count, p.maxFreq = d.upTo(p.disk.docs), d.upTo(math.MaxUint32)
	if !p.inline() {
		p.list = d.upTo(math.MaxUint32)
	}
	if d.Failed() || p.count == 0 || p.inline() == (d.Len() == 0) {
		return corrupt("term")
	}
	p.chunk, p.next, p.docs, p.i, p.exhausted = d.Peek(), 0, p.docs[:0], 0, false
	return nil
}

func (p *diskPostings) Count() int      { return int(p.count) }
func (p *diskPostings) MaxFreq() uint32 { return p.maxFreq }
func (p *diskPostings) Err() error      { return p.err }

// stop exhausts the iterator, and returns false.
func (p *diskPostings) stop(err error) bool {
	if p.err == nil {
		p.err = err
	}
	p.exhausted, p.docs, p.i = true, p.docs[:0], 0
	return false
}

func (p *diskPostings) Seek(target uint32) (doc uint32, ok bool) {
	if (len(p.docs) == 0 || target >= p.next) && !p.seekBlock(target) {
		return 0, false
	}
	docs, i := p.docs, p.i
	for i+8 < len(docs) && docs[i+8] < target {
		i += 8
	}
	for docs[i] < target {
		i++
	}
	p.i = i
	return docs[i], true
}

// seekBlock decodes the first of the remaining blocks whose last document is not less than target.
func (p *diskPostings) seekBlock(target uint32) bool {
	for !p.exhausted {
		if target >= p.disk.docs || p.inline() && p.next > 0 {
			return p.stop(nil)
		}
		if len(p.chunk) == 0 && !p.loadChunk(max(target, p.next)) {
			return false
		}
		d := newDecoder(p.chunk)
		first, n := p.next, d.upTo(blockPostings)
		last := uint64(first) + uint64(d.upTo(math.MaxUint32))
		size := d.Uvarint()
		body := d.Peek() // includes what follows, for the speed of packed.at
		d.Bytes(size)
		if d.Failed() || n == 0 || last >= uint64(p.disk.docs) {
			return p.stop(corrupt("block of postings"))
		}
		p.chunk, p.next = d.Peek(), uint32(last)+1
		if p.next > target {
			return p.decodeBlock(body, d.Len(), first, n)
		}
	}
	return false
}

// decodeBlock decodes the documents of a block. trailing is the number of bytes in body that must
// remain after the block's arrays.
func (p *diskPostings) decodeBlock(body []byte, trailing int, first, n uint32) bool {
	d := newDecoder(body)
	gaps := d.packed(uint64(n))
	p.freqs = d.packed(uint64(n))
	if d.Failed() || d.Len() != trailing {
		return p.stop(corrupt("block of postings"))
	}
	p.docs, p.i, p.starts = resize(p.docs, int(n)), 0, p.starts[:0]
	gaps.unpack(p.docs)
	next := uint64(first)
	for i, gap := range p.docs {
		next += uint64(gap) + 1
		p.docs[i] = uint32(next - 1)
	}
	return next == uint64(p.next) || p.stop(corrupt("block of postings"))
}

// resize returns a slice of n elements with arbitrary values.
func resize[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}

// loadChunk reads the first chunk whose last document is not less than target.
func (p *diskPostings) loadChunk(target uint32) bool {
	found := false
	err := p.seeker.block(p.disk, postingsKind, p.list, target, func(_ uint32, value []byte) error {
		p.chunkBuf, found = append(p.chunkBuf[:0], value...), true
		return nil
	})
	if err == nil && !found && target == 0 {
		err = corrupt("list of postings")
	}
	if err != nil || !found {
		return p.stop(err)
	}
	d := newDecoder(p.chunkBuf)
	first := d.upTo(p.disk.docs)
	if d.Failed() || first < p.next { // chunks that overlap could be read indefinitely
		return p.stop(corrupt("chunk of postings"))
	}
	p.chunk, p.next = d.Peek(), first
	return true
}

func (p *diskPostings) Freq() uint32 {
	if len(p.docs) == 0 {
		return 1
	}
	return max(1, p.freqs.at(p.i))
}

func (p *diskPostings) Positions() []uint32 {
	if len(p.docs) == 0 || len(p.starts) == 0 && !p.loadPositions() {
		return nil
	}
	start := p.starts[p.i]
	p.positions = resize(p.positions, int(p.starts[p.i+1]-start))
	position := uint32(0)
	for i := range p.positions {
		position += p.deltas.at(int(start) + i)
		p.positions[i] = position
	}
	return p.positions
}

func (p *diskPostings) loadPositions() bool {
	p.starts = resize(p.starts, len(p.docs)+1)
	p.starts[0] = 0
	p.freqs.unpack(p.starts[1:])
	total := uint64(0)
	for i, freq := range p.starts {
		total += uint64(freq)
		p.starts[i] = uint32(total)
	}
	if total == 0 {
		return true
	}
	d := newDecoder(p.chunk)
	if !p.inline() {
		p.positionsBuf = p.positionsBuf[:0]
		key := segmentKey(nil, p.disk.id, positionsKind, p.list, p.next-1)
		_, err := p.disk.db.get(key, func(value []byte) error {
			p.positionsBuf = append(p.positionsBuf, value...)
			return nil
		})
		if err != nil {
			return p.stop(err)
		}
		d = newDecoder(p.positionsBuf)
	}
	p.deltas = d.packed(total)
	return d.Complete() && p.deltas.width > 0 && total <= math.MaxInt32 || p.stop(corrupt("positions"))
}

func (p *diskPostings) NextBlock(b *Block) bool {
	p.docs = b.Docs
	ok := p.seekBlock(p.next)
	b.Docs, b.Freqs, p.docs = p.docs, resize(b.Freqs, len(p.docs)), nil
	p.freqs.unpack(b.Freqs)
	return ok
}
