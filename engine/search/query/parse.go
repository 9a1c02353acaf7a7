package query

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/text"
)

// The limits of a query.
const (
	MaxBytes        = 1 << 20 // of the text, plus each use of a parameter other than a vector
	MaxDepth        = 256     // nested parentheses, negations, optional parts and field modifiers
	MaxNodes        = 1 << 15 // terms, synonyms, tags, filters and operators
	MaxPatterns     = 256     // prefix, suffix, infix, wildcard and fuzzy terms
	MaxVectorRanges = 16
	MaxShapes       = 256
	MaxVertices     = 20_000 // of all shapes
)

// parser is a recursive-descent parser of this grammar, which is that of dialects 2 to 4:
//
//	query        = [ union ] [ "=>" "[" knn "]" [ attributes ] ]
//	union        = intersection { "|" intersection }
//	intersection = unary { unary }
//	unary        = ( "-" | "~" ) unary | primary { attributes }
//	primary      = "(" union ")" | "*" | fields ":" unary | field comparison number
//	             | "{" tags "}" | "[" filter "]" | "ismissing(" field ")" | text
//
// In dialect 1, "|" binds more tightly than intersection, and a run of plain words is one primary.
//
// A method returns a nil Node for an expression that consists of stop words, and after an error.
type parser struct {
	scanner
	schema    *schema.Schema
	options   Options
	language  *text.Language
	synonyms  map[string][]string // the groups of each term; made on first use
	phonetic  bool                // the schema has a PHONETIC field
	segmented bool                // the query may be meant for segmented documents
	keepSound map[*Term]bool      // the words with "$phonetic: true"; made on first use

	bytes, depth, nodes, patterns, vectorRanges, shapes, vertices, edgePairs int
}

// scope is the set of fields to which an expression applies.
type scope struct {
	text   []int // the TEXT fields that words search
	named  bool  // inside a field modifier
	field  int   // the modifier's field if it has only one, or else -1
	offset int   // of the modifier
}

// Parse parses a query for an index with the schema s. The text of an error is the reply for the
// client. The values of parameters are never parsed as query text.
func Parse(s *schema.Schema, query string, o Options) (*Query, error) {
	o.Dialect = cmp.Or(o.Dialect, 1)
	q, err := parse(s, query, o)
	if err != nil && o.Dialect == 1 {
		o.Dialect = 2
		if _, modernErr := parse(s, query, o); modernErr == nil {
			err = replyError(err.Error() + "; the query needs DIALECT 2")
		}
	}
	return q, err
}

func parse(s *schema.Schema, query string, o Options) (*Query, error) {
	p := &parser{src: query, schema: s, options: o, phonetic: s.HasPhonetic()}
	p.segmented = s.MaySegment(query)
	p.language = text.FindLanguage(cmp.Or(o.Language, s.Language))
	switch {
	case o.Dialect < 1 || o.Dialect > 4:
		p.failf("DIALECT requires a non negative integer >=1 and <= 4")
	case p.language == nil:
		p.failf("No such language")
	}
	p.count(&p.bytes, len(query), MaxBytes, "bytes")

	q := &Query{schema: s, language: p.language, MaxExpansions: cmp.Or(o.MaxExpansions, DefaultMaxExpansions)}
	if p.skip(); !p.atEnd() {
		q.Root = p.expression(p.defaultScope())
	}
	if p.modern() && p.take("=>") {
		q.KNN = p.knn()
	}
	if p.skip(); !p.atEnd() {
		p.syntaxError()
	}
	if q.Root == nil {
		q.Root = &None{}
	}
	q.Root = p.withFilters(q.Root)
	p.checkYielded(q)
	if p.err != nil {
		return nil, p.err
	}
	return q, nil
}

// modern reports whether the dialect is 2 or later. Those dialects differ only in their replies.
func (p *parser) modern() bool { return p.options.Dialect >= 2 }

// count adds n to a counter, and fails if that exceeds its limit.
func (p *parser) count(counter *int, n, limit int, unit string) {
	if *counter += n; *counter > limit {
		p.failf("ERR the query exceeds the limit of %d %s", limit, unit)
	}
}

func (p *parser) countNodes(n int) { p.count(&p.nodes, n, MaxNodes, "terms and operators") }

func (p *parser) defaultScope() scope {
	sc := scope{field: -1}
	for i := range p.schema.Fields {
		f := &p.schema.Fields[i]
		selects := func(name string) bool {
			return name == f.Name || p.schema.On == schema.OnJSON && name == f.Identifier
		}
		if f.Type == schema.Text && !f.NoIndex &&
			(len(p.options.InFields) == 0 || slices.ContainsFunc(p.options.InFields, selects)) {
			sc.text = append(sc.text, i)
		}
	}
	return sc
}

// skip consumes white space, and the punctuation that only separates words.
func (p *parser) skip() {
	for ; !p.atEnd(); p.pos++ {
		switch p.peek() {
		case '(', ')', '{', '}', '[', ']', '|', '-', '~', '"', '%', '*', ':', ';':
			return
		case '@', '$':
			if p.wordAt(p.pos + 1) {
				return
			}
		case '=':
			if p.has("=>") {
				return
			}
		case '\'':
			if p.modern() && p.closingQuote(p.pos) >= 0 {
				return
			}
		default:
			if size := p.markAt(p.pos); size > 0 {
				p.pos += size - 1
			} else if p.wordAt(p.pos) {
				return
			}
		}
	}
}

// more reports whether another operand of an intersection follows.
func (p *parser) more() bool {
	p.skip()
	return !p.atEnd() && p.peek() != ')' && p.peek() != '|' && !p.has("=>")
}

func (p *parser) expression(sc scope) Node {
	if !p.modern() {
		return p.intersection(func() Node { return p.union(func() Node { return p.unary(sc) }) })
	}
	return p.union(func() Node { return p.intersection(func() Node { return p.unary(sc) }) })
}

func (p *parser) union(operand func() Node) Node {
	children := []Node{operand()}
	for p.skip(); p.take("|"); p.skip() {
		children = append(children, operand())
	}
	return p.newOr(children)
}

func (p *parser) intersection(operand func() Node) Node {
	children := []Node{operand()}
	for p.more() {
		children = append(children, operand())
	}
	return p.newAnd(children)
}

// combine drops the nil children. It calls build only if several remain.
func (p *parser) combine(children []Node, build func([]Node) Node) Node {
	switch children = slices.DeleteFunc(children, func(n Node) bool { return n == nil }); len(children) {
	case 0:
		return nil
	case 1:
		return children[0]
	}
	p.countNodes(1)
	return build(children)
}

func (p *parser) newOr(children []Node) Node {
	return p.combine(children, func(c []Node) Node { return &Or{Children: c, Weight: 1} })
}

func (p *parser) newAnd(children []Node) Node {
	return p.combine(children, func(c []Node) Node {
		return &And{Children: c, Slop: max(p.options.Slop, -1), InOrder: p.options.InOrder, Weight: 1}
	})
}

func (p *parser) unary(sc scope) Node {
	p.skip()
	switch {
	case p.take("-"):
		if child := p.nested(sc, p.negated); child != nil {
			return &Not{Child: child}
		}
		return nil
	case p.take("~"):
		if child := p.nested(sc, p.unary); child != nil {
			return &Optional{Child: child, Weight: 1}
		}
		return nil
	}
	n := p.primary(sc)
	p.attributes(func(name, value string) { p.setAttribute(n, name, value) })
	return n
}

// negated parses the operand of "-". In dialect 1, that includes the plain words after a phrase,
// just as it includes those after a word.
func (p *parser) negated(sc scope) Node {
	p.skip()
	isPhrase := p.quoteNext()
	n := p.unary(sc)
	if p.modern() || !isPhrase || !p.more() || !p.plainWordNext() {
		return n
	}
	return p.newAnd([]Node{n, p.unary(sc)})
}

// nested calls inner one level deeper. All recursion passes through it.
func (p *parser) nested(sc scope, inner func(scope) Node) Node {
	p.countNodes(1)
	if p.count(&p.depth, 1, MaxDepth, "levels of nesting"); p.err != nil {
		return nil
	}
	n := inner(sc)
	p.depth--
	return n
}

func (p *parser) primary(sc scope) Node {
	switch c := p.peek(); {
	case p.take("("):
		n := p.nested(sc, p.expression)
		p.expect(")")
		return n
	case c == '@':
		return p.modified(sc)
	case c == '{' && sc.named:
		return p.tags(sc)
	case c == '[' && sc.named:
		return p.filter(sc)
	case c == '*' && !sc.named && !p.operandAt(p.pos+1):
		p.pos++
		p.countNodes(1)
		return &All{}
	case p.modern() && p.acceptMissing():
		return p.missing()
	}
	if sc.named && len(sc.text) == 0 && sc.field >= 0 {
		p.typedField(sc, schema.Text)
	}
	if p.modern() || !p.plainWordNext() {
		return p.textTerm(sc)
	}
	var words []Node
	for ; p.plainWordNext(); p.skip() {
		words = append(words, p.textTerm(sc))
	}
	return p.newAnd(words)
}

func (p *parser) plainWordNext() bool { return p.wordAt(p.pos) && p.at(p.textEnd(p.pos)) != '*' }

// fieldName consumes the name of a field, and returns its number. An unknown field is -1, and is an
// error except in dialect 1.
func (p *parser) fieldName() int {
	offset := p.pos
	p.take("@")
	// A field name that is in the schema may contain dots and hyphens without escapes.
	end := p.wordEnd(p.pos)
	for (p.at(end) == '.' || p.at(end) == '-') && p.wordAt(end+1) {
		end = p.wordEnd(end + 1)
	}
	if i, ok := p.schema.Field(unescape(p.src[p.pos:end])); ok && end > p.pos {
		p.pos = end
		return i
	}
	if end == p.pos {
		p.syntaxError()
	} else if p.pos = end; p.modern() {
		p.failAt(offset, "Unknown field")
	}
	return -1
}

// modified parses an expression that starts with a field.
func (p *parser) modified(outer scope) Node {
	sc := scope{named: true, offset: p.pos}
	fields := []int{p.fieldName()}
	for p.accept("|") {
		p.skipSpace()
		p.countNodes(1)
		fields = append(fields, p.fieldName())
	}
	if sc.field = fields[0]; len(fields) > 1 {
		sc.field = -1
		for _, f := range fields {
			if p.modern() && f >= 0 && p.schema.Fields[f].Type != schema.Text {
				p.failAt(sc.offset, "Expected a TEXT field")
			}
		}
	}
	if !p.accept(":") {
		return p.comparison(sc)
	}
	slices.Sort(fields)
	for _, f := range slices.Compact(fields) {
		if _, ok := slices.BinarySearch(outer.text, f); ok {
			sc.text = append(sc.text, f)
		}
	}
	children := []Node{p.nested(sc, p.unary)}
	// In dialect 1, a TEXT modifier extends over alternatives that have no modifier of their own.
	for !p.modern() && len(sc.text) > 0 {
		start := p.pos
		if !p.accept("|") || strings.HasPrefix(strings.TrimLeft(p.src[p.pos:], " (-~"), "@") {
			p.pos = start
			break
		}
		children = append(children, p.nested(sc, p.unary))
	}
	return p.newOr(children)
}

// typedField returns the field of sc if it has the type t and is indexed. Otherwise it returns nil,
// and the expression matches nothing. From dialect 2 on, a wrong type is an error.
func (p *parser) typedField(sc scope, t schema.FieldType) *schema.Field {
	if sc.field < 0 || p.schema.Fields[sc.field].Type != t {
		if p.modern() {
			p.failAt(sc.offset, "Expected a "+t.String()+" field")
		}
		return nil
	}
	if f := &p.schema.Fields[sc.field]; !f.NoIndex {
		return f
	}
	return nil
}

// acceptMissing consumes "ismissing(", if it is next.
func (p *parser) acceptMissing() bool {
	start := p.pos
	if p.acceptKeyword("ismissing") && p.accept("(") {
		return true
	}
	p.pos = start
	return false
}

func (p *parser) missing() Node {
	if p.skipSpace(); p.peek() != '@' {
		p.syntaxError()
	}
	field := p.fieldName()
	p.expect(")")
	if field >= 0 && !p.schema.Fields[field].IndexMissing {
		p.failf("'ismissing' requires defining the field with 'INDEXMISSING'")
	}
	p.countNodes(1)
	return &Missing{Field: field}
}

// rawParameter consumes "$name", and returns the value.
func (p *parser) rawParameter() []byte {
	if !p.modern() || !p.take("$") {
		p.syntaxError()
		return nil
	}
	return p.lookup(p.word())
}

func (p *parser) lookup(name string) []byte {
	value, ok := p.options.Params[name]
	if !ok {
		p.failf("No such parameter `%.128s`", name)
	}
	return value
}

// counted returns the value of a parameter as a string, and counts it toward the query's size.
func (p *parser) counted(value []byte) string {
	if p.count(&p.bytes, len(value), MaxBytes, "bytes"); p.err != nil {
		return ""
	}
	return string(value)
}

func (p *parser) parameter() string { return p.counted(p.rawParameter()) }
