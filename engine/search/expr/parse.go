package expr

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The limits of an expression. Together they bound the stack and the time of an evaluation.
const (
	MaxLength = 64 << 10 // bytes of text
	MaxDepth  = 128      // nested parentheses, calls and unary operators
	MaxNodes  = 4096     // operands, operators and calls
)

// Expr is a parsed expression. It is safe for concurrent use.
type Expr struct {
	root       node
	properties []string
}

// Properties returns the names that the expression reads, once each and without the "@".
func (e *Expr) Properties() []string { return e.properties }

// Parse parses an expression. "$name" stands for the string params[name], which is never parsed.
func Parse(text string, params map[string]string) (*Expr, error) {
	if len(text) > MaxLength {
		return nil, errorf("Expression is longer than %d bytes", MaxLength)
	}
	p := parser{text: text, params: params}
	root := p.binary(0)
	if p.skipSpace(); p.at < len(text) {
		p.syntaxError()
	}
	if p.err != nil {
		return nil, p.err
	}
	return &Expr{root, p.properties}, nil
}

// Error is an error in an expression or in its operands. Its text is the error reply.
type Error string

func (e Error) Error() string { return string(e) }

func errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

// parser is a precedence-climbing parser. After an error it is at the end of the text, so that all
// loops end, and the nodes that it returns are not used.
type parser struct {
	text         string
	at           int
	depth, nodes int
	params       map[string]string
	properties   []string
	err          error
}

func (p *parser) fail(format string, args ...any) node {
	if p.err == nil {
		p.err = errorf(format, args...)
	}
	p.at = len(p.text)
	return nil
}

func (p *parser) syntaxError() node {
	return p.fail("Syntax error at offset %d near '%.20s'", p.at, p.text[p.at:])
}

func (p *parser) skipSpace() {
	for p.at < len(p.text) && p.text[p.at] <= ' ' {
		p.at++
	}
}

func (p *parser) accept(token string) bool {
	p.skipSpace()
	if !strings.HasPrefix(p.text[p.at:], token) {
		return false
	}
	p.at += len(token)
	return true
}

func (p *parser) countNode() {
	if p.nodes++; p.nodes > MaxNodes {
		p.fail("Expression has more than %d operands and operators", MaxNodes)
	}
}

// binary parses operands joined by operators of at least the given precedence.
func (p *parser) binary(precedence int) node {
	left := p.operand()
	for {
		i := slices.IndexFunc(operators, func(o operator) bool {
			return o.precedence >= precedence && p.accept(o.token)
		})
		if i < 0 {
			return left
		}
		p.countNode()
		op := &operators[i]
		next := op.precedence + 1
		if op.token == "^" { // right-associative
			next--
		}
		left = &binary{op, left, p.binary(next)}
	}
}

func (p *parser) operand() node {
	p.countNode()
	p.depth++
	defer func() { p.depth-- }()
	switch {
	case p.depth > MaxDepth:
		return p.fail("Expression is nested more than %d levels deep", MaxDepth)
	case p.accept("("):
		n := p.binary(0)
		if !p.accept(")") {
			return p.syntaxError()
		}
		return n
	case p.accept("!"):
		return not{p.operand()}
	case p.accept("-"):
		return sign{-1, p.operand()}
	case p.accept("+"):
		return sign{1, p.operand()}
	case p.accept("@"):
		return p.property()
	case p.accept("$"):
		return p.parameter()
	case p.at == len(p.text):
		return p.syntaxError()
	}
	switch c := p.text[p.at]; {
	case c == '"' || c == '\'':
		return p.quoted(c)
	case c == '.' || isDigit(c):
		return p.number()
	case isNameByte(c):
		return p.symbol()
	}
	return p.syntaxError()
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

func isNameByte(c byte) bool {
	return isDigit(c) || isLetter(c) || c >= 0x80 || c == '_' || c == '.' || c == '$'
}

// name reads a name, in which a backslash escapes any byte.
func (p *parser) name() string {
	var name []byte
	for ; p.at < len(p.text); p.at++ {
		if p.text[p.at] == '\\' && p.at+1 < len(p.text) {
			p.at++
		} else if !isNameByte(p.text[p.at]) {
			break
		}
		name = append(name, p.text[p.at])
	}
	if len(name) == 0 {
		p.syntaxError()
	}
	return string(name)
}

func (p *parser) property() node {
	name := p.name()
	if !slices.Contains(p.properties, name) {
		p.properties = append(p.properties, name)
	}
	return property(name)
}

func (p *parser) parameter() node {
	name := p.name()
	value, ok := p.params[name]
	if !ok {
		return p.fail("No such parameter `%.100s`", name)
	}
	return literal(StringValue(value))
}

// quoted reads a string. A backslash escapes punctuation and spaces, and is otherwise literal.
func (p *parser) quoted(quote byte) node {
	var s []byte
	for i := p.at + 1; i < len(p.text); i++ {
		c := p.text[i]
		if c == quote {
			p.at = i + 1
			return literal(StringValue(string(s)))
		}
		if c == '\\' && i+1 < len(p.text) {
			if next := p.text[i+1]; next < 0x80 && !isLetter(next) && !isDigit(next) {
				c = next
				i++
			}
		}
		s = append(s, c)
	}
	return p.syntaxError()
}

func (p *parser) number() node {
	end := p.at
	for ; end < len(p.text); end++ {
		c := p.text[end]
		exponentSign := (c == '+' || c == '-') && p.text[end-1]|0x20 == 'e'
		if !isDigit(c) && c != '.' && c|0x20 != 'e' && !exponentSign {
			break
		}
	}
	f, err := strconv.ParseFloat(p.text[p.at:end], 64)
	if err != nil {
		return p.syntaxError()
	}
	p.at = end
	return literal(NumberValue(f))
}

// symbol reads a constant or a call.
func (p *parser) symbol() node {
	name := p.name()
	lower := strings.ToLower(name)
	switch {
	case p.accept("("):
		return p.call(lower)
	case lower == "inf":
		return literal(NumberValue(math.Inf(1)))
	case lower == "null":
		return literal{}
	}
	return p.fail("Unknown symbol '%.100s'", name)
}

func (p *parser) call(name string) node {
	f, ok := functions[name]
	if name == "matched_terms" {
		return p.fail("Function 'matched_terms' is not supported")
	} else if !ok {
		return p.fail("Unknown function name '%.100s'", name)
	}
	var args []node
	for !p.accept(")") {
		if p.err != nil || len(args) > 0 && !p.accept(",") {
			return p.syntaxError()
		}
		args = append(args, p.binary(0))
	}
	switch {
	case f.minArgs == f.maxArgs && len(args) != f.minArgs:
		return p.fail("Function '%s' expects %d arguments, but got %d", name, f.minArgs, len(args))
	case len(args) < f.minArgs || len(args) > f.maxArgs:
		return p.fail("Function '%s' expects between %d and %d arguments, but got %d",
			name, f.minArgs, f.maxArgs, len(args))
	case name == "exists":
		return exists{args[0]}
	case name == "case":
		return conditional{args[0], args[1], args[2]}
	}
	return &call{name, f, args}
}
