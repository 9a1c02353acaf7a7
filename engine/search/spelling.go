package search

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/search/text"
)

// MaxSpellingWords limits the distinct words of a query whose spelling is checked, because each is
// compared with the terms of the index.
const MaxSpellingWords = 64

// Spelling compares the words of a query with the terms of an index.
type Spelling struct {
	Docs  int64
	Words []SpelledWord // in the order of the query
}

// SpelledWord is one word of a query.
type SpelledWord struct {
	Text  string
	Known bool // a document has the word in a TEXT field
	// Similar counts the documents of each similar term, in the fields that the word searches. It
	// is meaningful only if the word is not known.
	Similar map[string]int64
}

// similarBytes is the memory of an entry of SpelledWord.Similar, without its text.
const similarBytes = 48

// Bytes estimates the memory of s.
func (s *Spelling) Bytes() (n int) {
	for i := range s.Words {
		for term := range s.Words[i].Similar {
			n += similarBytes + len(term)
		}
	}
	return n
}

// Add adds the result of another shard for the same query.
func (s *Spelling) Add(other *Spelling) {
	s.Docs += other.Docs
	for _, o := range other.Words {
		i := slices.IndexFunc(s.Words, func(w SpelledWord) bool { return w.Text == o.Text })
		if i < 0 {
			i, s.Words = len(s.Words), append(s.Words, SpelledWord{Text: o.Text, Similar: map[string]int64{}})
		}
		s.Words[i].Known = s.Words[i].Known || o.Known
		for term, docs := range o.Similar {
			s.Words[i].Similar[term] += docs
		}
	}
}

// Spelling finds the terms within an edit distance of each word of q that no document has. It also
// returns the log offset on which the result depends.
func (s *Shard) Spelling(ctx context.Context, t *engine.Txn, q *Query, distance int) (*Spelling, engine.Offset, error) {
	if distance < 1 || distance > text.MaxSpellingDistance {
		return nil, 0, fmt.Errorf("ERR the distance must be between 1 and %d", text.MaxSpellingDistance)
	}
	verbatim := *q
	verbatim.Options.Verbatim = true
	x := s.newRun(ctx, t, &verbatim)
	defer x.close()
	res, err := x.spelling(ctx, distance)
	return res, x.barrier, MapTimeout(err)
}

func (x *run) spelling(ctx context.Context, distance int) (*Spelling, error) {
	if err := x.openView(ctx, func() (int, error) { return index.AllFields, nil }); err != nil {
		return nil, err
	}
	x.closeSnapshot()
	if err := x.parse(x.q); err != nil {
		return nil, err
	}
	words := x.queryWords()
	if len(words) > MaxSpellingWords {
		return nil, fmt.Errorf("ERR the query exceeds the limit of %d words", MaxSpellingWords)
	}
	res := &Spelling{Words: make([]SpelledWord, len(words))}
	for _, p := range x.parts {
		res.Docs += int64(p.Live.GetCardinality())
	}
	for i, w := range words {
		known, err := x.hasWord(ctx, w.Texts)
		res.Words[i] = SpelledWord{Text: w.Texts[0], Known: known}
		if err == nil && !known {
			res.Words[i].Similar, err = x.similarTerms(ctx, w.Fields, text.NewFuzzy(w.Texts[0], distance))
		}
		if err != nil {
			return nil, err
		}
	}
	return res, nil
}

// queryWords returns a Term for each distinct word of the query, with its spellings and all the
// fields that it searches. It omits segmented text, whose terms are not words, and stops once the
// limit is exceeded.
func (x *run) queryWords() (words []query.Term) {
	query.Walk(x.parsed.Root, func(n query.Node) bool {
		t, ok := n.(*query.Term)
		if !ok || len(words) > MaxSpellingWords || x.schema.Fields[t.Fields[0]].Type != schema.Text {
			return true
		}
		word := text.WithoutDots(t.Texts[0])
		if word == "" || text.HasCJK(word) && x.schema.MaySegment(word) {
			return true
		}
		i := slices.IndexFunc(words, func(w query.Term) bool { return w.Texts[0] == word })
		if i < 0 {
			i, words = len(words), append(words, query.Term{Texts: []string{word}})
		}
		w := &words[i]
		for _, spelling := range t.Texts {
			if !slices.Contains(w.Texts, spelling) {
				w.Texts = append(w.Texts, spelling)
			}
		}
		w.Fields = append(w.Fields, t.Fields...)
		slices.Sort(w.Fields)
		w.Fields = slices.Compact(w.Fields)
		return true
	})
	return words
}

// hasWord reports whether a live document has one of the spellings in a TEXT field.
func (x *run) hasWord(ctx context.Context, spellings []string) (found bool, err error) {
	for _, p := range x.parts {
		for field := range x.schema.Fields {
			if f := &x.schema.Fields[field]; f.Type != schema.Text || f.NoIndex {
				continue
			}
			for _, term := range spellings {
				err = eachLive(ctx, p, field, term, func(uint32) bool {
					found = true
					return false
				})
				if found || err != nil {
					return found, err
				}
			}
		}
	}
	return false, nil
}

// similarTerms counts the live documents of each term that f matches in the fields.
func (x *run) similarTerms(ctx context.Context, fields []int, f text.Fuzzy) (map[string]int64, error) {
	counts, docs, skipper := map[string]int64{}, roaring.New(), f.NewSkipper()
	add := func(doc uint32) bool {
		docs.Add(doc)
		return true
	}
	for _, p := range x.parts {
		fieldsOf := map[string][]int{}
		for _, field := range fields {
			err := eachSimilar(ctx, p.Reader, field, f, skipper, func(term string) error {
				fieldsOf[term] = append(fieldsOf[term], field)
				if _, seen := counts[term]; seen {
					return nil
				}
				counts[term] = 0
				return x.memory.Charge(int64(2 * (similarBytes + len(term)))) // in both maps
			})
			if err != nil {
				return nil, err
			}
		}
		for term, termFields := range fieldsOf {
			docs.Clear() // a document counts once, even if several fields have the term
			for _, field := range termFields {
				if err := eachLive(ctx, p, field, term, add); err != nil {
					return nil, err
				}
			}
			counts[term] += int64(docs.GetCardinality())
		}
	}
	maps.DeleteFunc(counts, func(_ string, count int64) bool { return count == 0 })
	return counts, nil
}

// eachSimilar calls fn for the words of a field that f matches, until it fails. skipper may be nil.
func eachSimilar(ctx context.Context, r segment.Reader, field int, f text.Fuzzy, skipper *text.Skipper, fn func(term string) error) error {
	terms, err := segment.OpenDictionary(r, field)
	if err != nil {
		return err
	}
	for ok := terms.Seek([]byte{schema.StemPrefix[0] + 1}); ok && err == nil; {
		if err = ctx.Err(); err == nil && f.Match(terms.Term()) {
			err = fn(strings.Clone(terms.Term()))
		}
		target, more := []byte(nil), true
		if skipper != nil {
			target, more = skipper.After(terms.Term())
		}
		if target != nil {
			ok = terms.Seek(target)
		} else {
			ok = more && terms.Next()
		}
	}
	return cmp.Or(err, terms.Close())
}

// eachLive calls fn for the live documents that have a term, until it returns false.
func eachLive(ctx context.Context, p segment.Part, field int, term string, fn func(doc uint32) bool) error {
	postings, err := p.Reader.Postings(field, term)
	if err = cmp.Or(err, ctx.Err()); postings == nil || err != nil {
		return err
	}
	for doc, ok := postings.Seek(0); ok; doc, ok = postings.Seek(doc + 1) {
		if p.Live.Contains(doc) && !fn(doc) {
			break
		}
	}
	return postings.Err()
}
