package query

import (
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/text"
)

const errIndexEmpty = "Use `INDEXEMPTY` in field creation in order to index and query for empty strings"

// fieldsPerNode makes a word that searches many fields count as several nodes, so that MaxNodes
// also bounds the number of words times the number of fields.
const fieldsPerNode = 32

// operandAt reports whether a word, a parameter or a quoted string starts at offset i.
func (p *parser) operandAt(i int) bool {
	return p.wordAt(i) && p.markAt(i) == 0 || p.modern() && (p.at(i) == '$' || p.at(i) == '"')
}

func (p *parser) quoteNext() bool { return p.peek() == '"' || p.peek() == '\'' && p.modern() }

func (p *parser) wildcardNext() bool {
	return p.modern() && p.has("w'") && p.closingQuote(p.pos+1) >= 0
}

// literal consumes a word or a parameter.
func (p *parser) literal() string {
	if p.peek() == '$' {
		return p.parameter()
	}
	return p.textWord()
}

// normalize returns a word as a document's tokenizer would index it.
func normalize(word string) string {
	out := text.AppendLower(nil, []byte(word))
	out = slices.DeleteFunc(out, func(c byte) bool { return c < ' ' && c != '\t' || c == 0x7f })
	return string(out[:min(len(out), text.MaxWordBytes)])
}

// textTerm parses a word, a phrase or a pattern.
func (p *parser) textTerm(sc scope) Node {
	switch {
	case p.peek() == '%':
		return p.fuzzy(sc)
	case p.wildcardNext():
		return p.wildcard(sc.text, true)
	case p.afterMark() && !p.more():
		return nil // a mark in place of an operand acts as a stop word
	}
	leading := p.take("*")
	isParameter, isQuoted := p.peek() == '$', p.quoteNext()
	var word string
	if isQuoted {
		// An apostrophe within a word does not start a phrase.
		if p.peek() == '\'' && p.pos > 0 && isWordByte(p.at(p.pos-1)) && !p.afterMark() {
			p.syntaxError()
		}
		raw := p.quoted()
		if !leading && (p.peek() != '*' || !p.modern()) {
			return p.phrase(sc, raw)
		}
		word = unescape(raw)
	} else {
		word = p.literal()
	}
	trailing := p.take("*")
	n := p.wordOrAffix(sc, word, leading, trailing, isParameter)
	if isParameter || isQuoted {
		return n
	}
	return p.withParts(n, sc, word, leading, trailing)
}

// wordOrAffix returns the node for a word that may have a leading and a trailing star.
func (p *parser) wordOrAffix(sc scope, word string, leading, trailing, isParameter bool) Node {
	if leading || trailing {
		segmented := p.segmentedAffix(sc.text, word, leading, trailing)
		if segmented != nil && p.schema.LanguageField == "" {
			return segmented
		}
		whole := p.spellings(word, func(w string) Node { return p.affix(sc.text, normalize(w), leading, trailing) })
		return p.newOr([]Node{whole, segmented})
	}
	if word == "" {
		return p.emptyText(sc)
	}
	// A parameter is not dropped as a stop word, because its value could then remove a condition
	// from the query.
	if !isParameter && p.isStopWord(normalize(word)) {
		return nil
	}
	return p.spellings(word, func(w string) Node { return p.bareWord(sc.text, w) })
}

// spellings returns the union of the nodes that build makes for both forms of a dotted i in s.
func (p *parser) spellings(s string, build func(string) Node) Node {
	plain, dotted := text.WithoutDots(s), text.WithDots(s)
	if plain == dotted {
		return build(s)
	}
	return p.newOr([]Node{build(plain), build(dotted)})
}

func (p *parser) isStopWord(word string) bool {
	stop := p.schema.Stop()
	return !p.options.NoStopWords && (stop.Has([]byte(word)) || stop.Has([]byte(text.WithoutDots(word))))
}

func (p *parser) newTerm(fields []int, texts ...string) Node {
	p.countNodes(1 + len(fields)/fieldsPerNode)
	if len(fields) == 0 {
		return &None{}
	}
	p.checkLength(fields, texts[0])
	if !p.schema.Fields[fields[0]].CaseSensitive {
		for _, t := range text.SigmaVariants(texts[0]) {
			if !slices.Contains(texts, t) {
				texts = append(texts, t)
			}
		}
	}
	return &Term{Fields: fields, Texts: texts, Weight: 1}
}

// selectFields returns the fields that pass keep. It shares memory with fields if all do.
func (p *parser) selectFields(fields []int, keep func(*schema.Field) bool) []int {
	drop := func(i int) bool { return !keep(&p.schema.Fields[i]) }
	if !slices.ContainsFunc(fields, drop) {
		return fields
	}
	return slices.DeleteFunc(slices.Clone(fields), drop)
}

func (p *parser) emptyText(sc scope) Node {
	fields := p.selectFields(sc.text, func(f *schema.Field) bool { return f.IndexEmpty })
	if !p.modern() {
		p.syntaxError()
	} else if len(fields) == 0 && sc.named {
		p.failf(errIndexEmpty)
	}
	return p.newTerm(fields, "")
}

// expanded returns the node for a word with its stem, its synonyms and its sound.
func (p *parser) expanded(fields []int, word string) Node {
	if p.options.Verbatim || p.err != nil {
		return p.newTerm(fields, word)
	}
	synonyms := p.synonymsOf(word)
	for _, synonym := range synonyms {
		p.checkLength(fields, synonym)
	}
	plain := append([]string{word}, synonyms...)
	stemmed := p.selectFields(fields, func(f *schema.Field) bool { return !f.NoStem })
	if len(stemmed) == 0 {
		return p.wordTerm(fields, plain...)
	}
	stem, differs := p.language.Stem([]byte(word))
	if !differs || slices.Contains(synonyms, stem) {
		if !differs {
			stem = word
		}
		return p.wordTerm(fields, append([]string{word, schema.StemPrefix + stem}, synonyms...)...)
	}
	// A word that is its own stem is indexed without StemPrefix, so also search for the plain stem.
	n := p.wordTerm(stemmed, append([]string{word, schema.StemPrefix + stem, stem}, synonyms...)...)
	if len(stemmed) == len(fields) {
		return n
	}
	unstemmed := p.selectFields(fields, func(f *schema.Field) bool { return f.NoStem })
	return p.newOr([]Node{n, p.wordTerm(unstemmed, plain...)})
}

// synonymsOf returns the other terms of the groups that contain word, in order.
func (p *parser) synonymsOf(word string) []string {
	if len(p.options.Synonyms) == 0 {
		return nil
	}
	if p.synonyms == nil {
		p.synonyms = make(map[string][]string)
		for group, terms := range p.options.Synonyms {
			for _, t := range terms {
				t = text.Lower(t)
				p.synonyms[t] = append(p.synonyms[t], group)
			}
		}
	}
	others := make(map[string]bool)
	for _, group := range p.synonyms[word] {
		if p.countNodes(len(p.options.Synonyms[group])); p.err != nil {
			return nil
		}
		for _, t := range p.options.Synonyms[group] {
			others[normalize(t)] = true
		}
	}
	delete(others, word)
	delete(others, "")
	return slices.Sorted(maps.Keys(others))
}

// phrase returns the node for the content of quotes, whose words are not expanded.
func (p *parser) phrase(sc scope, raw string) Node {
	if raw == "" {
		return p.emptyText(sc)
	}
	terms := p.phraseTerms(raw, false)
	if !p.schema.MaySegment(raw) {
		return p.newPhrase(sc.text, terms)
	}
	segments := p.phraseTerms(raw, true)
	if p.schema.LanguageField == "" || slices.Equal(segments, terms) {
		return p.segmentedPhrase(sc.text, segments, false, false)
	}
	return p.newOr([]Node{p.newPhrase(sc.text, terms), p.segmentedPhrase(sc.text, segments, false, false)})
}

func (p *parser) newPhrase(fields []int, terms []string) Node {
	words := make([]Node, len(terms))
	for i, term := range terms {
		words[i] = p.spellings(term, func(w string) Node { return p.newTerm(fields, w) })
	}
	return p.adjacent(words)
}

func (p *parser) adjacent(words []Node) Node {
	return p.combine(words, func(c []Node) Node { return &And{Children: c, InOrder: true, Weight: 1, phrase: true} })
}

func (p *parser) newPattern(fields []int, prefix, label string, r reach, match func(string) bool) Node {
	p.countNodes(1)
	p.count(&p.patterns, 1, MaxPatterns, "prefix, suffix, wildcard and fuzzy terms")
	if len(fields) == 0 {
		return &None{}
	}
	if !p.schema.Fields[fields[0]].CaseSensitive && text.HasSigma(label) {
		exact := match
		match = func(term string) bool { return exact(term) || slices.ContainsFunc(text.SigmaVariants(term), exact) }
		prefix = text.BeforeFinalSigma(prefix)
	}
	f := &p.schema.Fields[fields[0]]
	hasStems := f.Type == schema.Text
	return &Pattern{
		Fields: fields, Prefix: prefix, Weight: 1, label: label, reach: r, truncatedAt: f.MaxTermBytes(),
		Match: func(term string) bool {
			return term != "" && (!hasStems || !strings.HasPrefix(term, schema.StemPrefix)) && match(term)
		},
	}
}

// affix returns the node for a word with a leading star, a trailing star or both.
func (p *parser) affix(fields []int, word string, leading, trailing bool) Node {
	if word == "" {
		fields = nil
	} else if len(word) < p.options.MinPrefix {
		p.failf("ERR a prefix, suffix or infix needs at least %d bytes; see search-min-prefix", p.options.MinPrefix)
		return nil
	}
	return p.newAffix(fields, word, leading, trailing)
}

func (p *parser) newAffix(fields []int, word string, leading, trailing bool) Node {
	p.checkLength(fields, word)
	switch {
	case !leading:
		return p.newPattern(fields, word, "PREFIX{"+word+"*}", reachStart, func(t string) bool { return strings.HasPrefix(t, word) })
	case !trailing:
		return p.newPattern(fields, "", "SUFFIX{*"+word+"}", reachEnd, func(t string) bool { return strings.HasSuffix(t, word) })
	}
	return p.newPattern(fields, "", "INFIX{*"+word+"*}", reachFirstMatch, func(t string) bool { return strings.Contains(t, word) })
}

func (p *parser) fuzzy(sc scope) Node {
	distance := 0
	for distance < text.MaxDistance && p.accept("%") {
		distance++
	}
	p.skipSpace()
	word := p.literal()
	for range distance {
		p.expect("%")
	}
	similar := p.spellings(word, func(w string) Node { return p.newFuzzy(sc.text, normalize(w), distance) })
	// No bigram is similar to a long word, which must still find its exact occurrences.
	return p.newOr([]Node{similar, p.segmentedWord(sc.text, word)})
}

func (p *parser) newFuzzy(fields []int, word string, distance int) Node {
	p.checkLength(fields, word)
	fuzzy := text.NewFuzzy(word, distance)
	n := p.newPattern(fields, "", "FUZZY{"+word+"}", reachStart, fuzzy.Match)
	if pattern, ok := n.(*Pattern); ok && !text.HasSigma(word) { // newPattern adds variants
		pattern.Fuzzy = &fuzzy
	}
	return n
}

// wildcard parses w'pattern' or w'$parameter'.
func (p *parser) wildcard(fields []int, fold bool) Node {
	p.take("w")
	pattern := p.quoted()
	if name, ok := parameterName(pattern); ok {
		pattern = p.counted(p.lookup(name))
	}
	if len(pattern) > text.MaxWordBytes {
		p.failf("ERR the wildcard pattern exceeds the limit of %d bytes", text.MaxWordBytes)
		return nil
	}
	if !fold {
		return p.newWildcard(fields, pattern)
	}
	whole := p.spellings(pattern, func(s string) Node { return p.newWildcard(fields, text.Lower(s)) })
	return p.newOr([]Node{whole, p.segmentedWildcard(fields, pattern)})
}

func (p *parser) newWildcard(fields []int, pattern string) Node {
	w := text.NewWildcard(pattern)
	return p.newPattern(fields, w.Prefix(), "WILDCARD{"+pattern+"}", wildcardReach(pattern, w), w.Match)
}

// parameterName returns the name if all of raw is a reference to a parameter.
func parameterName(raw string) (string, bool) {
	s := scanner{src: raw}
	if !s.take("$") || s.atEnd() || s.wordEnd(s.pos) < len(raw) {
		return "", false
	}
	return unescape(raw[1:]), true
}

// tags parses a list of tags in braces.
func (p *parser) tags(sc scope) Node {
	f, fields := p.typedField(sc, schema.Tag), []int{sc.field}
	if f == nil {
		f, fields = &schema.Field{IndexEmpty: true}, nil
	}
	p.take("{")
	children := []Node{p.tag(f, fields)}
	for p.accept("|") {
		children = append(children, p.tag(f, fields))
	}
	p.expect("}")
	return p.newOr(children)
}

func (p *parser) tag(f *schema.Field, fields []int) Node {
	if p.skipSpace(); p.wildcardNext() {
		return p.wildcard(fields, !f.CaseSensitive)
	}
	leading := p.take("*")
	var tag string
	switch {
	case p.peek() == '"' || p.quoteNext() && p.closingQuote(p.pos) >= 0:
		tag = unescape(p.quoted())
	default:
		tag = p.bareTag()
	}
	trailing := p.take("*")
	p.checkLength(fields, tag) // lower case can be shorter
	build := func(tag string) Node {
		if tag = string(f.AppendTag(nil, []byte(tag))); leading || trailing {
			return p.affix(fields, tag, leading, trailing)
		}
		if tag == "" && !f.IndexEmpty {
			p.failf(errIndexEmpty)
		}
		return p.newTerm(fields, tag)
	}
	if f.CaseSensitive {
		return build(tag)
	}
	return p.spellings(tag, build)
}

// tagParameterNext reports whether a parameter is next in a tag that starts at offset start. After
// the first word, a "$" is literal unless it starts a word that names a parameter.
func (p *parser) tagParameterNext(start int) bool {
	if p.peek() != '$' || !p.wordAt(p.pos+1) {
		return false
	}
	if p.pos == start {
		return true
	}
	if !p.modern() || !isSpace(p.at(p.pos-1)) {
		return false
	}
	end := p.wordEnd(p.pos + 1)
	_, defined := p.options.Params[unescape(p.src[p.pos+1:end])]
	return defined && (isSpace(p.at(end)) || endsTag(p.at(end)))
}

func endsTag(c byte) bool { return strings.IndexByte("{}|*", c) >= 0 }

// bareTag consumes a tag without quotes, whose words may be parameters. Punctuation that has no
// meaning in a list of tags needs no escape. A run of white space inside the tag stands for one
// space.
func (p *parser) bareTag() string {
	var tag []byte
	start := p.pos
	for !p.atEnd() && !endsTag(p.peek()) {
		switch {
		case p.tagParameterNext(start):
			if tag = append(tag, p.parameter()...); !isSpace(p.peek()) {
				return string(tag)
			}
		case p.escapeAt(p.pos):
			tag = append(tag, p.src[p.pos+1])
			p.pos += 2
		case isSpace(p.peek()):
			if p.skipSpace(); p.peek() != '|' && p.peek() != '}' {
				tag = append(tag, ' ')
			}
		default:
			tag = append(tag, p.peek())
			p.pos++
		}
	}
	if p.pos == start {
		p.syntaxError()
	}
	return string(tag)
}
