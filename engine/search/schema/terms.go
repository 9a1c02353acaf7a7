package schema

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/cairndb/cairn/engine/search/text"
)

// analyzer holds the state of one call of Analyze. Its buffers are reused, so that the terms of a
// field take three allocations regardless of their number.
type analyzer struct {
	schema     *Schema
	language   *text.Language
	doc        *Document
	position   uint32 // of the last word, plus any gap
	memoryLeft int    // see cost.go

	field *Field
	out   *Values

	tokenizer text.Segmenter
	scratch   []byte

	// The distinct terms of the field. table is a hash table with linear probing, whose size is a
	// power of two, and whose cells hold an index into terms plus one.
	texts       []byte
	terms       []pendingTerm
	table       []uint32
	occurrences []occurrence
	order       []sortKey
}

type pendingTerm struct {
	start, end uint32 // in texts
	hash       uint32
	count      uint32
	stem       int32  // an index into terms, or -1
	sound      int32  // likewise, for the phonetic code
	next       uint32 // where finishTerms puts the next position
}

type occurrence struct{ term, position uint32 }

// sortKey has the first bytes of a term, which decide most comparisons.
type sortKey struct {
	head uint64
	term uint32
}

const minTableSize = 512

var analyzers = sync.Pool{New: func() any { return new(analyzer) }}

// release returns a to the pool, unless a large document made its buffers grow.
func (a *analyzer) release() {
	const maxPooled = 1 << 18
	if max(cap(a.texts), cap(a.scratch), cap(a.occurrences)) <= maxPooled {
		a.schema, a.doc, a.field, a.out = nil, nil, nil, nil
		a.tokenizer.Reset(nil, false)
		analyzers.Put(a)
	}
}

func (a *analyzer) resetTerms() {
	if len(a.terms) > 0 || a.table == nil {
		a.resizeTable(minTableSize)
	}
	a.texts, a.terms, a.occurrences = a.texts[:0], a.terms[:0], a.occurrences[:0]
}

func (a *analyzer) resizeTable(size int) {
	a.table = slices.Grow(a.table[:0], size)[:size]
	clear(a.table)
}

func (a *analyzer) text(term uint32) []byte { return a.texts[a.terms[term].start:a.terms[term].end] }

// intern returns the index of the term with the text p, and whether it is new.
func (a *analyzer) intern(p []byte) (term uint32, added bool) {
	if 2*len(a.terms) >= len(a.table) {
		a.growTable()
	}
	hash, mask := uint32(xxh3.Hash(p)), uint32(len(a.table)-1)
	cell := hash & mask
	for ; a.table[cell] != 0; cell = (cell + 1) & mask {
		if term = a.table[cell] - 1; a.terms[term].hash == hash && bytes.Equal(a.text(term), p) {
			return term, false
		}
	}
	a.memoryLeft -= termCost + textByteCost*len(p)
	start := uint32(len(a.texts))
	a.texts = append(a.texts, p...)
	a.terms = append(a.terms, pendingTerm{start: start, end: uint32(len(a.texts)), hash: hash, stem: -1, sound: -1})
	a.table[cell] = uint32(len(a.terms))
	return uint32(len(a.terms) - 1), true
}

func (a *analyzer) growTable() {
	a.resizeTable(4 * len(a.table))
	mask := uint32(len(a.table) - 1)
	for i := range a.terms {
		cell := a.terms[i].hash & mask
		for a.table[cell] != 0 {
			cell = (cell + 1) & mask
		}
		a.table[cell] = uint32(i + 1)
	}
}

func (a *analyzer) addOccurrence(term uint32) {
	a.memoryLeft -= occurrenceCost
	a.terms[term].count++
	a.occurrences = append(a.occurrences, occurrence{term, a.position})
}

// addWords adds one value of a TEXT field. Stop words take no position, as in Redis.
func (a *analyzer) addWords(p []byte) {
	if len(a.occurrences) > 0 {
		a.position = a.occurrences[len(a.occurrences)-1].position + valueGap - 1
	}
	if len(p) == 0 && a.field.IndexEmpty {
		term, _ := a.intern(nil)
		a.position++
		a.addOccurrence(term)
	}
	for a.tokenizer.Reset(p, a.language.Segmented()); !a.exhausted() && a.tokenizer.Next(); {
		word := a.tokenizer.Word
		if !a.tokenizer.CJK && a.schema.stop.Has(word) {
			continue
		}
		term, added := a.intern(word)
		if added {
			a.deriveTerms(term, word)
		}
		a.position++
		a.addOccurrence(term)
		if stem := a.terms[term].stem; stem >= 0 {
			a.addOccurrence(uint32(stem))
		}
		if sound := a.terms[term].sound; sound >= 0 {
			a.addOccurrence(uint32(sound))
		}
		if a.tokenizer.Bigram != nil {
			bigram, _ := a.intern(a.tokenizer.Bigram)
			a.addOccurrence(bigram)
		}
		a.doc.Length++
		a.doc.MaxFreq = max(a.doc.MaxFreq, a.terms[term].count)
	}
	a.position++ // no phrase continues in the next field
}

// deriveTerms records the stem and the phonetic code of a new word.
func (a *analyzer) deriveTerms(term uint32, word []byte) {
	if !a.field.NoStem && len(word) >= text.MinStemBytes {
		a.scratch = a.language.AppendStem(append(a.scratch[:0], StemPrefix...), word)
		if !bytes.Equal(a.scratch[len(StemPrefix):], word) {
			stem, _ := a.intern(a.scratch)
			a.terms[term].stem = int32(stem)
		}
	}
	if a.field.Phonetic != "" {
		a.scratch = text.AppendPhonetic(append(a.scratch[:0], PhoneticPrefix...), word)
		if len(a.scratch) > len(PhoneticPrefix) {
			sound, _ := a.intern(a.scratch)
			a.terms[term].sound = int32(sound)
		}
	}
}

// addTags adds one value of a TAG field.
func (a *analyzer) addTags(p []byte) {
	for more := true; more && !a.exhausted(); {
		tag := p
		if more = a.field.Separator != 0; more {
			tag, p, more = bytes.Cut(p, []byte{a.field.Separator})
		}
		tag = bytes.Trim(tag, whitespace)
		if len(tag) > 0 || a.field.IndexEmpty {
			a.scratch = a.field.AppendTag(a.scratch[:0], tag)
			a.intern(a.scratch)
		}
	}
}

// AppendTag appends the term under which the TAG field f indexes tag.
func (f *Field) AppendTag(dst, tag []byte) []byte {
	if f.CaseSensitive {
		return append(dst, tag[:min(len(tag), MaxTagBytes)]...)
	}
	// Lower case can be shorter, and a truncated term must be recognizable by its length.
	end := len(dst) + MaxTagBytes
	dst = text.AppendLower(dst, tag[:min(len(tag), utf8.UTFMax*MaxTagBytes)])
	return dst[:min(len(dst), end)]
}

// MaxTermBytes returns the length to which the terms of a TEXT or TAG field are truncated.
func (f *Field) MaxTermBytes() int {
	if f.Type == Tag {
		return MaxTagBytes
	}
	return text.MaxWordBytes
}

// finishTerms returns the terms of the field in order.
func (a *analyzer) finishTerms() []Term {
	if len(a.terms) == 0 {
		return nil
	}
	a.order = a.order[:0]
	for i := range uint32(len(a.terms)) {
		var head [8]byte
		copy(head[:], a.text(i))
		a.order = append(a.order, sortKey{binary.BigEndian.Uint64(head[:]), i})
	}
	slices.SortFunc(a.order, func(x, y sortKey) int {
		if x.head != y.head {
			return cmp.Compare(x.head, y.head)
		}
		return bytes.Compare(a.text(x.term), a.text(y.term))
	})
	texts, terms := string(a.texts), make([]Term, len(a.terms))
	positions, used := make([]uint32, len(a.occurrences)), uint32(0)
	for i, k := range a.order {
		t := &a.terms[k.term]
		terms[i].Text = texts[t.start:t.end]
		if t.count > 0 {
			t.next, used = used, used+t.count
			terms[i].Positions = positions[t.next:used:used]
		}
	}
	for _, o := range a.occurrences {
		t := &a.terms[o.term]
		positions[t.next] = o.position
		t.next++
	}
	return terms
}
