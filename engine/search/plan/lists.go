package plan

import (
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/segment"
)

// minCachedPostings is the minimum length of a list that is cached. Shorter lists are cheaper to
// decode again.
const minCachedPostings = 16

// list is the postings of one term in one field of one segment.
type list struct {
	field   int
	term    string
	merged  *query.Pattern   // replaces term; such a list cannot be opened
	count   int              // including dead documents
	unread  segment.Postings // an iterator at its start, or nil
	decoded *decoded
}

// decoded is a list without its positions. It is immutable.
type decoded struct {
	tiers   [tiers]*roaring.Bitmap // the documents with a frequency of at least 1, 2, ...
	repeats []repeat               // the documents whose frequency is not 1, in ascending order
	maxFreq uint32
	bytes   int64
}

func (d *decoded) docs() *roaring.Bitmap { return d.tiers[0] }

// decodedBytes estimates the memory of an empty decoded.
const decodedBytes = 384

type repeat struct{ doc, freq uint32 }

var noPostings = &decoded{tiers: [tiers]*roaring.Bitmap{none, none, none}}

// wordLists holds the lists of a word in one segment.
type wordLists struct {
	lists []*list
	known bool
}

func (p *part) listsOf(w *word) *wordLists {
	if w.id >= len(p.words) {
		p.words = append(p.words, make([]wordLists, w.id+1-len(p.words))...)
	}
	return &p.words[w.id]
}

// lists returns the lists of w that exist in p.
func (m *Matches) lists(p *part, w *word) []*list {
	in := p.listsOf(w)
	if in.known || w.expanded && p.document == nil {
		return in.lists
	}
	if in.known = true; w.merged != nil {
		in.lists = m.mergedLists(p, w)
		return in.lists
	}
	for _, field := range w.fields {
		if d, ok := m.c.Cache.get(p, postingsKey(field, w.text)).(*decoded); ok {
			l := &list{field: field, term: w.text, count: int(d.docs().GetCardinality())}
			m.hold(p, l, d)
			in.lists = append(in.lists, l)
			continue
		}
		postings, err := m.seeker.Postings(p.Reader, field, w.text)
		if m.fail(err) || m.step() {
			break
		}
		if postings != nil {
			in.lists = append(in.lists, &list{field: field, term: w.text, count: postings.Count(), unread: postings})
		}
	}
	return in.lists
}

func postingsKey(field int, term string) cacheKey {
	return cacheKey{kind: cachedPostings, number: field, term: term}
}

// open returns a new iterator over l, or nil after an error.
func (m *Matches) open(p *part, l *list) segment.Postings {
	if postings := l.unread; postings != nil {
		l.unread = nil
		return postings
	}
	postings, err := m.seeker.Postings(p.Reader, l.field, l.term)
	if m.fail(err) {
		return nil
	}
	return postings
}

// decode returns the documents and frequencies of l.
func (m *Matches) decode(p *part, l *list) *decoded {
	if l.decoded != nil {
		return l.decoded
	}
	if l.merged != nil {
		return m.decodeMerged(p, l)
	}
	key, cacheable := postingsKey(l.field, l.term), l.count >= minCachedPostings
	if cacheable {
		if d, ok := m.c.Cache.get(p, key).(*decoded); ok {
			return m.hold(p, l, d)
		}
		m.fail(m.ctx.Err())
	}
	postings := m.open(p, l)
	if postings == nil || m.step() {
		return noPostings
	}
	d, err := readPostings(postings)
	if m.fail(err) {
		return noPostings
	}
	if cacheable {
		m.c.Cache.put(p, key, d, d.bytes)
	}
	return m.hold(p, l, d)
}

// union returns the documents that are in any of the bitmaps. It may return one of them.
func union(bitmaps []*roaring.Bitmap) *roaring.Bitmap {
	switch len(bitmaps) {
	case 0:
		return none
	case 1:
		return bitmaps[0]
	case 2:
		return roaring.Or(bitmaps[0], bitmaps[1])
	}
	// FastOr copies the result so far for each sparse bitmap, which takes quadratic time.
	var count uint64
	first, last := uint32(math.MaxUint32), uint32(0)
	for _, docs := range bitmaps {
		if !docs.IsEmpty() {
			count += docs.GetCardinality()
			first, last = min(first, docs.Minimum()), max(last, docs.Maximum())
		}
	}
	first &^= chunkDocs - 1
	span := uint64(last - first)
	if n := uint64(len(bitmaps)); count*n < max(span/16, 1024) || count/n > span/16 {
		return roaring.FastOr(bitmaps...)
	}
	bits, batch := make([]uint64, span/64+1), make([]uint32, 256)
	for _, docs := range bitmaps {
		for it, n := docs.ManyIterator(), len(batch); n == len(batch); {
			n = it.NextMany(batch)
			for _, doc := range batch[:n] {
				bits[(doc-first)/64] |= 1 << (doc % 64)
			}
		}
	}
	docs := roaring.FromDense(bits, false)
	if first > 0 {
		docs = roaring.AddOffset(docs, first)
	}
	return docs
}
