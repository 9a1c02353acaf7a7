package segment

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/ann"
)

// snapshot is the Reader of a Memory.
type snapshot struct {
	m           *Memory
	docs        []memoryDoc
	totalLength uint64
	stats       Stats
	vectors     []ann.Source // by field
}

func (s *snapshot) Docs() uint32        { return uint32(len(s.docs)) }
func (s *snapshot) Ordered() bool       { return false }
func (s *snapshot) TotalLength() uint64 { return s.totalLength }
func (s *snapshot) Stats() Stats        { return s.stats }
func (s *snapshot) Columns() Columns    { return s.columns() }
func (s *snapshot) columns() *columns   { return &columns{loader: s, docs: s.Docs()} }

// field returns the data of a field, which is empty if the schema lacks it.
func (s *snapshot) field(i int) *memoryField {
	if i < len(s.m.fields) {
		return &s.m.fields[i]
	}
	return &memoryField{}
}

// visible returns the prefix of a list, which is in order of documents, that the snapshot includes.
func visible[T any](s *snapshot, list []T, doc func(T) uint32) []T {
	if len(list) == 0 || doc(list[len(list)-1]) < s.Docs() {
		return list
	}
	return list[:sort.Search(len(list), func(i int) bool { return doc(list[i]) >= s.Docs() })]
}

func (s *snapshot) Lookup(key []byte) (doc uint32, fingerprint uint64, ok bool, err error) {
	s.m.mu.RLock()
	doc, ok = s.m.newest[string(key)]
	all := s.m.docs
	s.m.mu.RUnlock()
	for ok && doc >= s.Docs() {
		doc = all[doc].previous
		ok = doc != Dropped
	}
	if !ok {
		return 0, 0, false, nil
	}
	return doc, all[doc].meta.Fingerprint, true, nil
}

func (s *snapshot) load(b *columnBlock, column int, doc uint32) error {
	var c memoryColumn
	if column < len(s.m.columns) {
		s.m.mu.RLock()
		c = s.m.columns[column]
		s.m.mu.RUnlock()
	}
	if n := uint32(len(c.ends)); doc < n {
		*b = columnBlock{end: n, ends: c.ends, data: c.data}
	} else {
		*b = columnBlock{first: n, end: s.Docs()}
	}
	return nil
}

func (s *snapshot) norm(doc uint32) (Meta, error) {
	m := s.docs[doc].meta
	m.Fingerprint = 0
	return m, nil
}

func (s *snapshot) InSlots(in func(slot uint16) bool) (*roaring.Bitmap, error) {
	b := roaring.New()
	for i := range s.docs {
		if in(s.docs[i].meta.Slot) {
			b.Add(uint32(i))
		}
	}
	return b, nil
}

// maxUnsortedTerms is how many new terms each reader sorts for itself, before a reader merges the
// terms into memoryField.sorted.
const maxUnsortedTerms = 256

// searchTerms returns the number of sorted terms that are less than text.
func searchTerms(terms []*memoryTerm, text string) int {
	return sort.Search(len(terms), func(i int) bool { return terms[i].text >= text })
}

// sortTerms returns a sorted copy. It compares the first bytes without following a pointer.
func sortTerms(terms []*memoryTerm) []*memoryTerm {
	type entry struct {
		prefix uint64
		term   *memoryTerm
	}
	entries := make([]entry, len(terms))
	for i, t := range terms {
		var prefix [8]byte
		copy(prefix[:], t.text)
		entries[i] = entry{binary.BigEndian.Uint64(prefix[:]), t}
	}
	slices.SortFunc(entries, func(a, b entry) int {
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		return strings.Compare(a.term.text, b.term.text)
	})
	sorted := make([]*memoryTerm, len(terms))
	for i, e := range entries {
		sorted[i] = e.term
	}
	return sorted
}

// sortedTerms returns a field's terms as two sorted lists. They may include terms that are newer
// than the snapshot.
func (s *snapshot) sortedTerms(field int) (old, recent []*memoryTerm) {
	f := s.field(field)
	cached := f.sorted.Load()
	if cached != nil {
		old = *cached
	}
	s.m.mu.RLock()
	recent = f.terms[len(old):]
	s.m.mu.RUnlock()
	recent = sortTerms(recent)
	if len(recent) <= maxUnsortedTerms {
		return old, recent
	}
	merged := make([]*memoryTerm, 0, len(old)+len(recent))
	for _, t := range recent {
		n := searchTerms(old, t.text)
		merged, old = append(append(merged, old[:n]...), t), old[n:]
	}
	merged = append(merged, old...)
	f.sorted.CompareAndSwap(cached, &merged)
	return merged, nil
}

// popTerm removes the least term from two sorted lists. It returns nil if both are empty.
func popTerm(a, b *[]*memoryTerm) *memoryTerm {
	if len(*a) == 0 || len(*b) > 0 && (*b)[0].text < (*a)[0].text {
		a = b
	}
	if len(*a) == 0 {
		return nil
	}
	t := (*a)[0]
	*a = (*a)[1:]
	return t
}

// view returns the postings of a term that the snapshot includes.
func (s *snapshot) view(t *memoryTerm) termPostings {
	s.m.mu.RLock()
	v := t.termPostings
	s.m.mu.RUnlock()
	v.postings = visible(s, v.postings, func(p memoryPosting) uint32 { return p.doc })
	return v
}

func (s *snapshot) Terms(field int, from string, fn func(term string, docs int) bool) error {
	old, recent := s.sortedTerms(field)
	old, recent = old[searchTerms(old, from):], recent[searchTerms(recent, from):]
	for t := popTerm(&old, &recent); t != nil; t = popTerm(&old, &recent) {
		if n := len(s.view(t).postings); n > 0 && !fn(t.text, n) {
			break
		}
	}
	return nil
}

func (s *snapshot) Postings(field int, term string) (Postings, error) {
	s.m.mu.RLock()
	t := s.field(field).byText.find(hashTerm(term), term)
	s.m.mu.RUnlock()
	if t != nil {
		if v := s.view(t); len(v.postings) > 0 {
			return &memoryPostings{term: v}, nil
		}
	}
	return nil, nil
}

func (s *snapshot) values(field int) []valueEntry {
	s.m.mu.RLock()
	values := s.field(field).values
	s.m.mu.RUnlock()
	return visible(s, values, func(e valueEntry) uint32 { return e.doc })
}

func (s *snapshot) Range(field int, lo, hi float64) (*roaring.Bitmap, error) {
	b, r := roaring.New(), numberRange(lo, hi)
	for _, e := range s.values(field) {
		if r.lo <= e.key && e.key <= r.hi {
			b.Add(e.doc)
		}
	}
	return b, nil
}

func (s *snapshot) Near(field int, lon, lat, meters float64) (*roaring.Bitmap, error) {
	b := roaring.New()
	for _, box := range boxesAround(lon, lat, meters) {
		inside := box.filter()
		for _, e := range s.values(field) {
			if inside(e.key) {
				b.Add(e.doc)
			}
		}
	}
	return b, nil
}

func (s *snapshot) Present(field int) (*roaring.Bitmap, error) {
	s.m.mu.RLock()
	docs := s.field(field).present
	s.m.mu.RUnlock()
	return roaring.BitmapOf(visible(s, docs, func(doc uint32) uint32 { return doc })...), nil
}

func (s *snapshot) Vectors(field int) (ann.Source, error) {
	if field < len(s.vectors) {
		return s.vectors[field], nil
	}
	return nil, nil
}

// memoryPostings implements Postings.
type memoryPostings struct {
	term termPostings
	i    int
}

func (p *memoryPostings) Count() int      { return len(p.term.postings) }
func (p *memoryPostings) MaxFreq() uint32 { return p.term.maxFreq }
func (p *memoryPostings) Freq() uint32    { return max(1, uint32(len(p.Positions()))) }
func (p *memoryPostings) Err() error      { return nil }

func (p *memoryPostings) Seek(target uint32) (doc uint32, ok bool) {
	list, step := p.term.postings, 1
	// Gallop, because most targets are close.
	for p.i < len(list) && list[p.i].doc < target {
		if next := p.i + step; next < len(list) && list[next].doc < target {
			p.i, step = next, 2*step
		} else if step > 1 {
			step /= 2
		} else {
			p.i++
		}
	}
	if p.i == len(list) {
		return 0, false
	}
	return list[p.i].doc, true
}

func (p *memoryPostings) Positions() []uint32 {
	if p.i == len(p.term.postings) {
		return nil
	}
	return p.term.positionsAt(p.i)
}

func (p *memoryPostings) NextBlock(b *Block) bool {
	b.Docs, b.Freqs = b.Docs[:0], b.Freqs[:0]
	for ; p.i < len(p.term.postings) && len(b.Docs) < blockPostings; p.i++ {
		b.Docs, b.Freqs = append(b.Docs, p.term.postings[p.i].doc), append(b.Freqs, uint32(len(p.Positions())))
	}
	return len(b.Docs) > 0
}

func (s *snapshot) valueCursor(field int, remap []uint32) valueCursor {
	var entries []valueEntry
	for _, e := range s.values(field) {
		if doc := remap[e.doc]; doc != Dropped {
			entries = append(entries, valueEntry{e.key, doc})
		}
	}
	slices.SortFunc(entries, compareEntries)
	return func() (all []valueEntry, _ error) {
		all, entries = entries, nil
		return all, nil
	}
}

func (s *snapshot) termCursor(field int, remap []uint32) (termCursor, error) {
	c := &memoryTermCursor{s: s, remap: remap}
	c.old, c.recent = s.sortedTerms(field)
	return c, nil
}

type memoryTermCursor struct {
	s           *snapshot
	remap       []uint32
	old, recent []*memoryTerm
	term        termPostings
	text        []byte
	order       []uint64 // the new document number, and the index of the posting in the low half
	next        int
}

func (c *memoryTermCursor) nextTerm() (term []byte, ok bool) {
	t := popTerm(&c.old, &c.recent)
	if t == nil {
		return nil, false
	}
	c.term, c.order, c.next = c.s.view(t), c.order[:0], 0
	for i, p := range c.term.postings {
		if doc := c.remap[p.doc]; doc != Dropped {
			c.order = append(c.order, uint64(doc)<<32|uint64(i))
		}
	}
	slices.Sort(c.order)
	c.text = append(c.text[:0], t.text...)
	return c.text, true
}

func (c *memoryTermCursor) nextDoc() uint32 {
	if c.next == len(c.order) {
		return Dropped
	}
	c.next++
	return uint32(c.order[c.next-1] >> 32)
}

func (c *memoryTermCursor) positions() []uint32 {
	return c.term.positionsAt(int(uint32(c.order[c.next-1])))
}

func (c *memoryTermCursor) close() error { return nil }
