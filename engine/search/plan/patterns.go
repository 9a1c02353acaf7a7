package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/search/text"
)

// expand returns a word for each term of a live document that q accepts, in ascending order. If
// there are more than Query.MaxExpansions, it returns one merged word for all of them, so that the
// memory of a query does not depend on the size of the dictionary.
func (m *Matches) expand(q *query.Pattern) []*word {
	first, limit := len(m.words), m.c.Query.MaxExpansions
	found := map[string]*word{}
	for _, p := range m.parts {
		for _, field := range q.Fields {
			m.eachTerm(p, q, field, func(term string, postings segment.Postings) bool {
				l := &list{field: field, term: strings.Clone(term), count: postings.Count()}
				w := found[term]
				if w == nil {
					if !m.hasLive(p, l) {
						return true
					}
					w = m.newWord(l.term, q.Fields)
					w.expanded, found[w.text] = true, w
				}
				lists := p.listsOf(w)
				lists.lists = append(lists.lists, l)
				return len(found) <= limit
			})
			if m.fail(m.ctx.Err()) {
				return nil
			}
			if len(found) > limit {
				m.dropWords(first)
				w := m.newWord(q.Prefix+"*", q.Fields)
				w.merged = q
				return []*word{w}
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b *word) int { return strings.Compare(a.text, b.text) })
}

// dropWords removes the words from the given ID onward. None of their lists may be decoded.
func (m *Matches) dropWords(first int) {
	for _, w := range m.words[first:] {
		m.c.Memory.Refund(m.bytesOf(w))
	}
	m.words = slices.Delete(m.words, first, len(m.words))
	for _, p := range m.parts {
		p.words = slices.Delete(p.words, min(first, len(p.words)), len(p.words))
	}
}

// eachTerm calls fn for the terms of a field that q accepts, until it returns false. The arguments
// of fn are valid only during the call.
func (m *Matches) eachTerm(p *part, q *query.Pattern, field int, fn func(term string, postings segment.Postings) bool) {
	from := q.Prefix
	if from == "" && m.isText(q.Fields) {
		from = string(schema.StemPrefix[0] + 1)
	}
	terms, err := segment.OpenDictionary(p.Reader, field)
	if err != nil {
		m.fail(err)
		return
	}
	if q.Prefix == "" {
		terms = m.fullDictionary(p, field, from, terms)
	}
	defer func() { m.fail(terms.Close()) }()
	skipper := m.skipperOf(q)
	for ok := terms.Seek([]byte(from)); ok && !m.step(); ok = advance(terms, skipper) {
		term := terms.Term()
		if !strings.HasPrefix(term, q.Prefix) {
			return
		}
		if q.Undecided(term) {
			postings := terms.Postings()
			if postings == nil || !m.skipTruncated(p, field, term, postings.Count()) {
				return
			}
		} else if q.Match(term) {
			if postings := terms.Postings(); postings == nil || !fn(term, postings) {
				return
			}
		}
	}
}

// skipTruncated reports whether the query may continue without a truncated term.
func (m *Matches) skipTruncated(p *part, field int, term string, docs int) bool {
	if m.c.Truncated != nil && m.hasLive(p, &list{field: field, term: strings.Clone(term), count: docs}) {
		m.fail(m.c.Truncated(field, term))
	}
	return m.err == nil
}

// advance moves to the next term that skipper, which may be nil, does not rule out.
func advance(terms segment.Dictionary, skipper *text.Skipper) bool {
	if skipper != nil {
		if target, more := skipper.After(terms.Term()); !more || target != nil {
			return more && terms.Seek(target)
		}
	}
	return terms.Next()
}

// skipperOf returns the Skipper of a pattern, or nil. A query keeps only the latest one, because
// each can take a MiB.
func (m *Matches) skipperOf(q *query.Pattern) *text.Skipper {
	if q.Fuzzy == nil {
		return nil
	}
	if m.skipperFor != q {
		m.skipper, m.skipperFor = q.Fuzzy.NewSkipper(), q
	}
	return m.skipper
}

// hasLive reports whether a live document has the term of l. It retains nothing, because callers
// may ask for every term of a field.
func (m *Matches) hasLive(p *part, l *list) bool {
	if dead := uint64(p.Reader.Docs()) - p.Live.GetCardinality(); uint64(l.count) > dead {
		return true
	}
	postings := m.open(p, l)
	if postings == nil {
		return false
	}
	for doc, ok := postings.Seek(0); ok && !m.step(); doc, ok = postings.Seek(doc + 1) {
		if p.Live.Contains(doc) {
			return true
		}
	}
	m.fail(postings.Err())
	return false
}
