package query

import "github.com/cairndb/cairn/engine/search/text"

// bareWord returns the node for a word without quotes. In Chinese or Japanese text, the word and
// each of its synonyms can be several terms.
func (p *parser) bareWord(fields []int, word string) Node {
	normalized := normalize(word)
	whole := p.expanded(fields, normalized)
	if !p.schema.Segmented() && p.schema.LanguageField == "" {
		return whole
	}
	forms, children := []string{word}, []Node{whole}
	if !p.options.Verbatim {
		forms = append(forms, p.synonymsOf(normalized)...)
	}
	for _, form := range forms {
		if !p.schema.MaySegment(form) {
			continue
		}
		if terms := p.phraseTerms(text.Escape(form), true); len(terms) != 1 || terms[0] != normalize(form) {
			children = append(children, p.newPhrase(fields, terms))
		}
	}
	return p.newOr(children)
}

// segmentedAffix returns the node for a Chinese or Japanese word with stars, or nil for another
// word. Any substring of such text matches, so the stars add nothing.
func (p *parser) segmentedAffix(fields []int, word string) Node {
	if !text.HasCJK(word) || !p.schema.MaySegment(word) {
		return nil
	}
	return p.newPhrase(fields, p.phraseTerms(text.Escape(word), true))
}

// phraseTerms returns the terms at consecutive positions that spell raw, without stop words.
func (p *parser) phraseTerms(raw string, segment bool) (terms []string) {
	var s text.Segmenter
	inBigram, redundant := false, false
	for s.Reset([]byte(text.WithDots(raw)), segment); s.Next() && len(terms) <= MaxNodes; {
		term := string(s.Word)
		if s.Bigram != nil {
			term = string(s.Bigram)
		}
		if s.CJK || !p.isStopWord(term) {
			terms, redundant, inBigram = append(terms, term), inBigram, s.Bigram != nil
		}
	}
	if redundant { // the last character is part of the bigram before it
		terms = terms[:len(terms)-1]
	}
	return terms
}
