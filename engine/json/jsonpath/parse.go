package jsonpath

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/json"
)

const (
	// maxTerms limits the selectors and conditions of a path, and thereby the memory for it.
	maxTerms = 4096
	// maxNesting limits nested filters, calls, parentheses and negations, and thereby the stack.
	maxNesting = 64
	// maxIndex exceeds the length of every array. Larger integers saturate, so sums cannot overflow.
	maxIndex = math.MaxInt / 16
)

// SyntaxError describes a path that is malformed or exceeds a limit.
type SyntaxError struct {
	// Position is the number of the offending byte, counted from 1.
	Position int
	Expected string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("Error occurred at position %d, expected %s", e.Position, e.Expected)
}

// Parse parses a path of either syntax. The error is a *SyntaxError.
func Parse(text []byte) (Path, error) {
	switch string(text) {
	case "$":
		return Path{}, nil
	case ".":
		return Path{legacy: true}, nil
	}
	p := parser{text: text}
	const maxReserved = 8
	separators := bytes.Count(text, []byte(".")) + bytes.Count(text, []byte("["))
	path := Path{segments: make([]segment, 0, min(1+separators, maxReserved)), legacy: true}
	switch {
	case p.has("$.") || p.has("$["):
		p.pos, path.legacy = 1, false
	case !p.has("."):
		path.segments = append(path.segments, p.afterDot())
	}
	path.segments = p.segments(path.segments)
	if p.skipSpace(); p.pos < len(text) {
		p.fail("'.', '[' or the end of the path")
	}
	if p.err != nil {
		return Path{}, p.err
	}
	return path, nil
}

// parser is a recursive descent parser. After an error it stays at the end of the text, which ends
// all loops.
type parser struct {
	text         []byte
	pos          int
	terms, depth int
	err          error
}

func (p *parser) fail(expected string) { p.failAt(p.pos, expected) }

func (p *parser) failAt(pos int, expected string) {
	if p.err == nil {
		p.err = &SyntaxError{Position: pos + 1, Expected: expected}
	}
	p.pos = len(p.text)
}

// peek returns the next byte, or 0 at the end of the text.
func (p *parser) peek() byte {
	if p.pos < len(p.text) {
		return p.text[p.pos]
	}
	return 0
}

func (p *parser) has(token string) bool {
	return len(p.text)-p.pos >= len(token) && string(p.text[p.pos:p.pos+len(token)]) == token
}

func (p *parser) skipSpace() {
	for c := p.peek(); c == ' ' || c == '\t' || c == '\n' || c == '\r'; c = p.peek() {
		p.pos++
	}
}

// accept skips white space, and then the token if it follows.
func (p *parser) accept(token string) bool {
	if p.skipSpace(); !p.has(token) {
		return false
	}
	p.pos += len(token)
	return true
}

func (p *parser) expect(token string) {
	if !p.accept(token) {
		p.fail("'" + token + "'")
	}
}

func (p *parser) countTerm() {
	if p.terms++; p.terms > maxTerms {
		p.fail(fmt.Sprintf("at most %d selectors and conditions", maxTerms))
	}
}

func (p *parser) segments(list []segment) []segment {
	for {
		switch {
		case p.accept(".."):
			s := p.afterDot()
			s.descend = true
			list = append(list, s)
		case p.accept("."):
			list = append(list, p.afterDot())
		case p.accept("["):
			list = append(list, p.brackets())
		default:
			return list
		}
	}
}

func (p *parser) afterDot() segment {
	if p.accept("[") {
		return p.brackets()
	}
	if p.countTerm(); p.accept("*") {
		return segment{kind: byWildcard}
	}
	start := p.pos
	for p.inName(p.peek()) {
		p.pos++
	}
	name := p.text[start:p.pos]
	if len(name) == 0 || !utf8.Valid(name) {
		p.failAt(start, "a member name, '*' or '['")
	}
	return segment{name: name}
}

// inName reports whether c can be part of an unquoted name. Operators end a name only in a filter.
func (p *parser) inName(c byte) bool {
	switch c {
	case '.', '[', ']', '(', ')', '*', ',', '?', '\'', '"':
		return false
	case '=', '!', '<', '>', '&', '|':
		return p.depth == 0
	}
	return c > ' '
}

// brackets parses a list of selectors, starting after the opening bracket.
func (p *parser) brackets() segment {
	s := segment{selector: p.selector()}
	for p.accept(",") {
		s.union = append(s.union, p.selector())
	}
	p.expect("]")
	return s
}

func (p *parser) selector() selector {
	switch p.countTerm(); {
	case p.accept("*"):
		return selector{kind: byWildcard}
	case p.accept("?"):
		return selector{kind: byFilter, filter: p.or()}
	case p.has(`"`) || p.has("'"):
		return selector{name: p.quoted()}
	}
	start, found := p.integer(0)
	if !p.accept(":") {
		if !found {
			p.fail("a quoted name, an index, a slice, '*' or '?'")
		}
		return selector{kind: byIndex, start: start}
	}
	end, hasEnd := p.integer(maxIndex)
	s := selector{kind: bySlice, start: start, end: end, step: 1}
	if p.accept(":") {
		s.step, _ = p.integer(1)
	}
	if s.step < 0 && !found {
		s.start = maxIndex
	}
	if s.step < 0 && !hasEnd {
		s.end = -maxIndex
	}
	return s
}

// integer parses an optional integer.
func (p *parser) integer(absent int) (n int, found bool) {
	negative := p.accept("-")
	for ; p.peek()-'0' <= 9; p.pos++ {
		n, found = min(n*10+int(p.peek()-'0'), maxIndex), true
	}
	switch {
	case found && negative:
		return -n, true
	case found:
		return n, true
	case negative:
		p.fail("a digit")
	}
	return absent, false
}

// quoted parses a string in single or double quotes.
func (p *parser) quoted() []byte {
	start, quote := p.pos, p.peek()
	for p.pos++; p.pos < len(p.text) && p.peek() != quote; p.pos++ {
		if p.peek() == '\\' && p.pos+1 < len(p.text) {
			p.pos++
		}
	}
	if p.pos == len(p.text) {
		p.fail("a closing quote")
		return nil
	}
	s, ok := unescape(p.text[start+1 : p.pos])
	if p.pos++; !ok {
		p.failAt(start, "a valid string")
	}
	return s
}

// unescape resolves the escapes of JSON, and \'. Any other backslash stands for itself, so that a
// regular expression can be written as "\d+".
func unescape(s []byte) (_ []byte, ok bool) {
	if bytes.IndexByte(s, '\\') < 0 {
		return s, utf8.Valid(s)
	}
	text := append(make([]byte, 0, len(s)+8), '"')
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\' && s[i+1] == '\'':
		case c == '\\' && strings.IndexByte(`"\/bfnrtu`, s[i+1]) >= 0:
			i++
			text = append(text, c, s[i])
		case c == '\\' || c == '"':
			text = append(text, '\\', c)
		case c < ' ':
			text = fmt.Appendf(text, `\u%04x`, c)
		default:
			text = append(text, c)
		}
	}
	v, err := json.Parse(append(text, '"'))
	return v.Bytes(), err == nil
}

func (p *parser) or() *condition { return p.chain(opOr, "||", (*parser).and) }

func (p *parser) and() *condition { return p.chain(opAnd, "&&", (*parser).term) }

func (p *parser) chain(op operator, token string, term func(*parser) *condition) *condition {
	terms := []*condition{term(p)}
	for p.accept(token) {
		terms = append(terms, term(p))
	}
	if len(terms) == 1 {
		return terms[0]
	}
	return &condition{op: op, terms: terms}
}

func not(c *condition) *condition { return &condition{op: opNot, terms: []*condition{c}} }

// nest starts a nested term. The caller decrements depth at its end.
func (p *parser) nest() {
	p.countTerm()
	if p.depth++; p.depth > maxNesting {
		p.fail(fmt.Sprintf("at most %d levels of nesting", maxNesting))
	}
}

func (p *parser) term() *condition {
	p.nest()
	defer func() { p.depth-- }()
	switch {
	case p.accept("!"):
		return not(p.term())
	case p.accept("("):
		c := p.or()
		p.expect(")")
		return c
	}
	return p.comparison()
}

// comparisons lists the operators. An operator precedes any operator that is a prefix of it.
var comparisons = []struct {
	token        string
	op           operator
	swap, negate bool
}{
	{token: "==", op: opEqual},
	{token: "!=", op: opEqual, negate: true},
	{token: "=~", op: opMatch},
	{token: "<=", op: opLessOrEqual},
	{token: ">=", op: opLessOrEqual, swap: true},
	{token: "<", op: opLess},
	{token: ">", op: opLess, swap: true},
}

func (p *parser) comparison() *condition {
	c := &condition{op: opExists, left: p.operand()}
	for _, o := range comparisons {
		if !p.accept(o.token) {
			continue
		}
		if c.op, c.right = o.op, p.operand(); c.hasCall() {
			p.requireValue(&c.left)
			p.requireValue(&c.right)
		}
		if o.swap {
			c.left, c.right = c.right, c.left
		}
		if o.negate {
			return not(c)
		}
		return c
	}
	if c.left.logical() {
		c.op = opCall
	} else if c.left.literal.Exists() || c.hasCall() {
		p.fail("a comparison operator")
	}
	return c
}

func (p *parser) operand() operand {
	p.skipSpace()
	start := p.pos
	switch {
	case p.accept("@"):
		return operand{query: Path{segments: p.segments(nil)}, position: start}
	case p.accept("$"):
		return operand{query: Path{segments: p.segments(nil)}, absolute: true, position: start}
	case p.has(`"`) || p.has("'"):
		return operand{literal: json.StringValue(p.quoted()), position: start}
	}
	for p.inName(p.peek()) || p.peek() == '.' {
		p.pos++
	}
	if p.pos > start && p.has("(") {
		return p.call(start)
	}
	v, err := json.Parse(p.text[start:p.pos])
	if err != nil || v.Kind() == json.Object {
		p.failAt(start, "'@', '$', a string, a number, true, false or null")
	}
	return operand{literal: v, position: start}
}
