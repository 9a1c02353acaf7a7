package json

import (
	"bytes"
	"fmt"
	"math"
	"slices"
)

// SyntaxError describes malformed JSON text in the words that Redis uses.
type SyntaxError struct {
	Reason string
	// Line counts from 1. Column is the number of bytes of that line up to and including the
	// offending one.
	Line, Column int
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("%s at line %d column %d", e.Reason, e.Line, e.Column)
}

const (
	eofInValue  = "EOF while parsing a value"
	eofInString = "EOF while parsing a string"
	eofInArray  = "EOF while parsing a list"
	eofInObject = "EOF while parsing an object"
)

// Parse parses one JSON value (RFC 8259). If members share a name, the last value is kept at
// the position of the first. The error is a *SyntaxError. The result does not refer to text.
func Parse(text []byte) (Value, error) {
	v, _, err := ParseInto(nil, text, Exact)
	return v, err
}

// ParseInto is like Parse, but appends the encoding to buf and also returns the extended buffer.
// Unless precision is Exact, it rounds arrays of numbers, and may return a *RangeError.
func ParseInto(buf, text []byte, precision Precision) (Value, []byte, error) {
	p := parser{text: text, out: slices.Grow(buf, len(text)+len(text)/16+2*longHeader), precision: precision}
	i := p.value(0, 0)
	if i >= 0 {
		if i, _ = p.next(i); i < len(text) {
			p.fail(i, "trailing characters")
		}
	}
	if p.err != nil {
		return Value{}, buf, p.err
	}
	v, _ := Decode(p.out[len(buf):], nil)
	return v, p.out, nil
}

// parser converts text to the encoding. Its methods take a position in the text, and return the
// position after the part that they have parsed, or -1 after setting err.
type parser struct {
	text, out []byte
	precision Precision
	err       error
}

// fail records an error at the byte i, which may be the end of the text.
func (p *parser) fail(i int, reason string) int {
	read := p.text[:min(i+1, len(p.text))]
	p.err = &SyntaxError{
		Reason: reason,
		Line:   1 + bytes.Count(read, []byte{'\n'}),
		Column: len(read) - 1 - bytes.LastIndexByte(read, '\n'),
	}
	return -1
}

// unexpected records an error whose reason depends on whether i is the end of the text.
func (p *parser) unexpected(i int, reason, atEnd string) int {
	if i >= len(p.text) {
		reason = atEnd
	}
	return p.fail(i, reason)
}

// at returns the byte i, or 0 at the end of the text.
func (p *parser) at(i int) byte {
	if uint(i) < uint(len(p.text)) {
		return p.text[i]
	}
	return 0
}

// next skips white space, and returns the position and value of the following byte. The value is 0
// at the end of the text.
func (p *parser) next(i int) (int, byte) {
	const spaces = 1<<' ' | 1<<'\n' | 1<<'\t' | 1<<'\r'
	for ; uint(i) < uint(len(p.text)); i++ {
		if c := p.text[i]; c > ' ' || uint64(spaces)>>c&1 == 0 {
			return i, c
		}
	}
	return i, 0
}

// value parses a value inside depth containers.
func (p *parser) value(i, depth int) int {
	i, c := p.next(i)
	switch c {
	case '"':
		return p.string(i+1, tagShortString)
	case '{', '[':
		if depth == MaxDepth {
			return p.fail(i, "recursion limit exceeded")
		}
		if c == '{' {
			return p.object(i+1, depth+1)
		}
		return p.array(i+1, depth+1)
	case 't':
		return p.literal(i, "true", tagTrue)
	case 'f':
		return p.literal(i, "false", tagFalse)
	case 'n':
		return p.literal(i, "null", tagNull)
	case '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
		return p.number(i)
	}
	return p.unexpected(i, "expected value", eofInValue)
}

func (p *parser) literal(i int, word string, tag byte) int {
	for j := 1; j < len(word); j++ {
		if p.at(i+j) != word[j] {
			return p.unexpected(i+j, "expected ident", eofInValue)
		}
	}
	p.out = append(p.out, tag)
	return i + len(word)
}

// open reserves a long header for a container, and returns its position.
func (p *parser) open() int {
	p.out = append(p.out, make([]byte, longHeader)...)
	return len(p.out) - longHeader
}

// finish writes the header of the container that ends at the byte i. Only short containers move,
// so nesting does not multiply the cost.
func (p *parser) finish(i, start int, tag byte, count int) int {
	items := p.out[start+longHeader:]
	if uint64(len(items)) > math.MaxUint32 {
		return p.fail(i, "value too large")
	}
	if header := appendContainerHeader(p.out[:start], tag, len(items), count); len(header) == start+shortHeader {
		p.out = append(header, items...)
	}
	return i + 1
}

func (p *parser) array(i, depth int) int {
	start, count, floats, numbers := p.open(), 0, 0, 0
	i, c := p.next(i)
	if i == len(p.text) {
		return p.fail(i, eofInArray)
	}
	for ; c != ']'; count++ {
		element := len(p.out)
		if i = p.value(i, depth); i < 0 {
			return i
		}
		switch p.out[element] {
		case tagFloat:
			floats++
		case tagInt, tagUint:
			numbers++
		}
		if i, c = p.next(i); c == ']' {
			continue
		}
		if c != ',' {
			return p.unexpected(i, "expected `,` or `]`", eofInArray)
		}
		if i, c = p.next(i + 1); c == ']' {
			return p.fail(i, "trailing comma")
		}
	}
	if count == 0 || floats < count && (p.precision == Exact || floats+numbers < count) {
		return p.finish(i, start, tagArray, count)
	}
	var ok bool
	if p.out, ok = pack(p.out, start, count, p.precision); !ok {
		p.err = &RangeError{p.precision}
		return -1
	}
	return i + 1
}

func (p *parser) object(i, depth int) int {
	start, count := p.open(), 0
	var names nameFilter
	i, c := p.next(i)
	if i == len(p.text) {
		return p.fail(i, eofInObject)
	}
	for ; c != '}'; count++ {
		if c != '"' {
			return p.unexpected(i, "key must be a string", eofInValue)
		}
		member := len(p.out)
		if i = p.string(i+1, 0); i < 0 {
			return i
		}
		names.add(nameHash(p.out, len(p.out)-member))
		if i, c = p.next(i); c != ':' {
			return p.unexpected(i, "expected `:`", eofInObject)
		}
		if i = p.value(i+1, depth); i < 0 {
			return i
		}
		if i, c = p.next(i); c == '}' {
			continue
		}
		if c != ',' {
			return p.unexpected(i, "expected `,` or `}`", eofInObject)
		}
		if i, c = p.next(i + 1); c == '}' {
			return p.fail(i, "trailing comma")
		}
	}
	if items := p.out[start+longHeader:]; names.suspect && uint64(len(items)) <= math.MaxUint32 {
		if unique, n := withoutDuplicates(items, count); n < count {
			p.out, count = append(p.out[:start+longHeader], unique...), n
		}
	}
	return p.finish(i, start, tagObject, count)
}
