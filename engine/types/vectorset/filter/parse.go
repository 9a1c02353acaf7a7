// Package filter implements the expressions of VSIM's FILTER option, which select elements by the
// top-level members of their JSON attributes. The package is not a stable API.
package filter

import (
	"bytes"
	"fmt"
	"slices"
)

// Limits of an expression.
const (
	MaxLen   = 64 << 10 // bytes
	MaxTerms = 1024     // operators, selectors and literals; a list counts once
	MaxDepth = 64       // nested parentheses and operators
)

type opcode uint8

const (
	opLiteral opcode = iota
	opSelector
	opNot
	opPower
	opMultiply
	opDivide
	opModulo
	opAdd
	opSubtract
	opLess
	opLessEqual
	opGreater
	opGreaterEqual
	opEqual
	opNotEqual
	opIn
	opAnd
	opOr
)

// binaryOperators lists the operators. An operator precedes any operator that is a prefix of it.
var binaryOperators = []struct {
	text       string
	op         opcode
	precedence int
}{
	{"**", opPower, 5}, {"*", opMultiply, 4}, {"/", opDivide, 4}, {"%", opModulo, 4}, {"+", opAdd, 3}, {"-", opSubtract, 3},
	{"<=", opLessEqual, 2}, {"<", opLess, 2}, {">=", opGreaterEqual, 2}, {">", opGreater, 2},
	{"==", opEqual, 2}, {"!=", opNotEqual, 2}, {"in", opIn, 2},
	{"and", opAnd, 1}, {"&&", opAnd, 1}, {"or", opOr, 0}, {"||", opOr, 0},
}

// notPrecedence makes negation bind more tightly than every binary operator.
const notPrecedence = 6

// instruction is a step of a program in postfix order.
type instruction struct {
	op       opcode
	selector int // an index into Filter.selected
	literal  value
}

// Filter is a compiled expression. It is not safe for concurrent use.
type Filter struct {
	program   []instruction
	selectors map[string]int

	selected, stack []value // reused by Match
}

type parser struct {
	Filter
	rest  []byte
	depth int
	err   error // the first one
}

// Parse compiles an expression. The Filter aliases text. An error's text is suitable for a client.
func Parse(text []byte) (*Filter, error) {
	if len(text) > MaxLen {
		return nil, fmt.Errorf("FILTER expression exceeds %d bytes", MaxLen)
	}
	p := &parser{selectors: map[string]int{}, rest: text}
	if p.expression(0); len(p.rest) > 0 {
		p.syntaxError()
	}
	if p.err != nil {
		return nil, p.err
	}
	p.selected = make([]value, len(p.selectors))
	return &p.Filter, nil
}

// fail records an error and discards the remaining input, which ends all loops.
func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
	p.rest = nil
}

func (p *parser) syntaxError() { p.fail("syntax error in FILTER expression near: %.128s", p.rest) }

func (p *parser) emit(i instruction) {
	if p.program = append(p.program, i); len(p.program) > MaxTerms {
		p.fail("FILTER expression has more than %d terms", MaxTerms)
	}
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }
func isDigit(c byte) bool  { return c >= '0' && c <= '9' }

// accept skips white space, and consumes token if it is next.
func (p *parser) accept(token string) bool {
	p.rest = skipSpace(p.rest)
	after, ok := bytes.CutPrefix(p.rest, []byte(token))
	if !ok || isLetter(token[0]) && len(after) > 0 && isLetter(after[0]) {
		return false
	}
	p.rest = after
	return true
}

// expression parses operands and the operators of at least the given precedence.
func (p *parser) expression(least int) {
	if p.depth++; p.depth > MaxDepth {
		p.fail("FILTER expression is nested more than %d levels deep", MaxDepth)
		return
	}
	p.operand()
	for i := 0; i < len(binaryOperators); i++ {
		o := binaryOperators[i]
		if o.precedence < least || !p.accept(o.text) {
			continue
		}
		if o.op == opPower { // right-associative
			p.expression(o.precedence)
		} else {
			p.expression(o.precedence + 1)
		}
		p.emit(instruction{op: o.op})
		i = -1
	}
	p.rest = skipSpace(p.rest)
	p.depth--
}

func (p *parser) operand() {
	switch {
	case p.accept("("):
		if p.expression(0); !p.accept(")") {
			p.syntaxError()
		}
	case p.accept("!") || p.accept("not"):
		p.expression(notPrecedence)
		p.emit(instruction{op: opNot})
	case p.accept("."):
		p.selector()
	case p.accept("["):
		list := value{kind: kindList}
		for p.err == nil && !p.accept("]") {
			if list.items = append(list.items, p.scalar()); !p.accept(",") && !bytes.HasPrefix(p.rest, []byte("]")) {
				p.syntaxError()
			}
		}
		p.emit(instruction{literal: list})
	default:
		p.emit(instruction{literal: p.scalar()})
	}
}

func (p *parser) selector() {
	n := slices.IndexFunc(p.rest, func(c byte) bool { return !isLetter(c) && !isDigit(c) && c != '_' && c != '-' && c < 0x80 })
	if n < 0 {
		n = len(p.rest)
	}
	name := string(p.rest[:n])
	p.rest = p.rest[n:]
	if _, known := p.selectors[name]; !known {
		p.selectors[name] = len(p.selectors)
	}
	p.emit(instruction{op: opSelector, selector: p.selectors[name]})
}

func (p *parser) scalar() value {
	switch {
	case p.accept("true"):
		return boolean(true)
	case p.accept("false"):
		return boolean(false)
	case p.accept("null"):
		return value{kind: kindNull}
	case len(p.rest) == 0:
	case p.rest[0] == '"' || p.rest[0] == '\'':
		if n := stringLen(p.rest); n > 0 {
			v := value{kind: kindString, text: unescape(p.rest[1 : n-1])}
			p.rest = p.rest[n:]
			return v
		}
	default:
		n := numberLen(p.rest)
		if f, ok := parseNumber(p.rest[:n]); ok {
			p.rest = p.rest[n:]
			return number(f)
		}
	}
	p.syntaxError()
	return value{}
}

// numberLen returns the length of the number at the start of p, which still has to be validated.
func numberLen(p []byte) int {
	for i, c := range p {
		isSign := c == '-' && i == 0 || (c == '-' || c == '+') && i > 0 && p[i-1]|0x20 == 'e'
		if !isDigit(c) && c != '.' && c|0x20 != 'e' && !isSign {
			return i
		}
	}
	return len(p)
}
