package plan

import (
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/segment"
)

// A merged list stands for all terms of a field that a pattern accepts. A document's frequency is
// the sum of theirs, and its positions are the union of theirs. The list is computed by reading one
// term at a time, so nothing is retained for a term.

// mergedLists returns the lists of a merged word that exist in p.
func (m *Matches) mergedLists(p *part, w *word) (lists []*list) {
	for _, field := range w.fields {
		l := &list{field: field, merged: w.merged}
		if l.count = int(m.decode(p, l).docs().GetCardinality()); l.count > 0 {
			lists = append(lists, l)
		}
	}
	return lists
}

// decodeMerged returns the documents and frequencies of a merged list.
func (m *Matches) decodeMerged(p *part, l *list) *decoded {
	sums, scored := &frequencySums{}, m.isText(l.merged.Fields)
	defer func() { m.c.Memory.Refund(int64(len(sums.low))) }()
	var block segment.Block
	m.eachTerm(p, l.merged, l.field, func(_ string, postings segment.Postings) bool {
		if sums.low == nil {
			sums.low, sums.high = make([]uint8, p.Reader.Docs()), map[uint32]uint32{}
			m.charge(int64(len(sums.low)))
		}
		for postings.NextBlock(&block) && !m.step() {
			sums.add(&block, scored)
		}
		return !m.fail(postings.Err())
	})
	if m.err != nil || sums.low == nil {
		return noPostings
	}
	d, err := readPostings(sums)
	if m.fail(err) {
		return noPostings
	}
	return m.hold(p, l, d)
}

// frequencySums adds up lists, and then yields the result as blocks of postings.
type frequencySums struct {
	low  []uint8           // by document; the sum, capped at math.MaxUint8
	high map[uint32]uint32 // the excess over the cap
	next int
}

// add adds a block. If scored is false, it records only which documents occur.
func (s *frequencySums) add(b *segment.Block, scored bool) {
	for i, doc := range b.Docs {
		sum := uint32(1)
		if scored {
			sum = uint32(s.low[doc]) + max(1, b.Freqs[i])
		}
		if s.low[doc] = uint8(min(sum, math.MaxUint8)); sum > math.MaxUint8 {
			s.high[doc] += sum - math.MaxUint8
		}
	}
}

func (s *frequencySums) MaxFreq() uint32 { return math.MaxUint32 }
func (s *frequencySums) Err() error      { return nil }

func (s *frequencySums) NextBlock(b *segment.Block) bool {
	const blockDocs = 256
	b.Docs, b.Freqs = b.Docs[:0], b.Freqs[:0]
	for ; s.next < len(s.low) && len(b.Docs) < blockDocs; s.next++ {
		if doc, freq := uint32(s.next), uint32(s.low[s.next]); freq > 0 {
			if freq == math.MaxUint8 {
				freq += s.high[doc]
			}
			b.Docs, b.Freqs = append(b.Docs, doc), append(b.Freqs, freq)
		}
	}
	return len(b.Docs) > 0
}

// windowPositions is the number of positions of a merged list that are read in one pass over its
// terms. A window exceeds it by at most one document.
const windowPositions = 1 << 17

// positionWindow holds the positions of a merged list in a range of documents.
type positionWindow struct {
	end       uint32   // the first document after the window
	pairs     []uint64 // document and position, ascending; those of earlier documents are dropped
	positions []uint32
	bytes     int64
}

// mergedPositions returns the positions of a merged list in doc, which must be in s.docs.
func (s *siblings) mergedPositions(source *positionSource, doc uint32) []uint32 {
	w := source.window
	if doc >= w.end {
		s.loadWindow(source, doc)
	}
	for w.positions = w.positions[:0]; len(w.pairs) > 0 && uint32(w.pairs[0]>>32) <= doc; w.pairs = w.pairs[1:] {
		if uint32(w.pairs[0]>>32) == doc {
			w.positions = append(w.positions, uint32(w.pairs[0]))
		}
	}
	return w.positions
}

// loadWindow reads the positions of the next documents of s.docs, starting at first.
func (s *siblings) loadWindow(source *positionSource, first uint32) {
	m, l, w := s.m, source.list, source.window
	docs, positions := windowDocs(m.decode(s.p, l), s.docs, first)
	if len(docs) == 0 {
		return // after an error
	}
	m.c.Memory.Refund(w.bytes)
	w.end, w.pairs, w.bytes = docs[len(docs)-1]+1, make([]uint64, 0, positions), 8*int64(positions)
	m.charge(w.bytes)
	m.eachTerm(s.p, l.merged, l.field, func(_ string, postings segment.Postings) bool {
		for rest := docs; len(rest) > 0 && !m.step(); {
			doc, ok := postings.Seek(rest[0])
			if !ok {
				break
			}
			i, found := slices.BinarySearch(rest, doc)
			if rest = rest[i:]; found {
				for _, position := range postings.Positions() {
					w.pairs = append(w.pairs, uint64(doc)<<32|uint64(position))
				}
				rest = rest[1:]
			}
		}
		return !m.fail(postings.Err())
	})
	slices.Sort(w.pairs)
	w.pairs = slices.Compact(w.pairs)
}

// windowDocs returns the documents of one window, which are in both d and within, and the number of
// their positions.
func windowDocs(d *decoded, within *roaring.Bitmap, first uint32) (docs []uint32, positions int) {
	it, repeats := roaring.And(d.docs(), within).Iterator(), d.repeats
	for it.AdvanceIfNeeded(first); it.HasNext() && positions < windowPositions; {
		doc := it.Next()
		if len(repeats) > 0 && repeats[0].doc < doc {
			repeats = skipRepeats(repeats, doc)
		}
		if docs, positions = append(docs, doc), positions+1; len(repeats) > 0 && repeats[0].doc == doc {
			positions += int(repeats[0].freq) - 1
		}
	}
	return docs, positions
}
