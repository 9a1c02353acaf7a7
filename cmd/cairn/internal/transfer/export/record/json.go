package record

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// kind is the type of a JSON value.
type kind byte

const (
	kindNull kind = iota // also an absent member
	kindString
	kindLiteral // a number, true or false
	kindArray
	kindObject
)

// node is a JSON value. Package encoding/json only validates the syntax: it would reorder members,
// drop repeated ones, and silently replace invalid Unicode.
type node struct {
	kind  kind
	name  string // of an object's member
	text  string
	items []node
}

func textNode(name, text string) node { return node{kind: kindString, name: name, text: text} }

// describe returns n for a message.
func (n *node) describe() string {
	switch n.kind {
	case kindNull:
		return "nothing"
	case kindArray:
		return "an array"
	case kindObject:
		return "an object"
	}
	return textfile.Quote(n.text)
}

// errUnfinished means that a JSON text ends in the middle of a value.
var errUnfinished = errors.New("the JSON ends in the middle of a value")

func parseJSON(text []byte) (node, error) {
	if !json.Valid(text) {
		var syntax *json.SyntaxError
		// With the appended newline, a text that ends inside a literal or an escape fails at an
		// offset beyond its end.
		err := json.Unmarshal(append(slices.Clip(text), '\n'), new(json.RawMessage))
		if errors.As(err, &syntax) && syntax.Offset <= int64(len(text)) {
			return node{}, fmt.Errorf("invalid JSON at %s: %w", textfile.Quote(string(text[max(syntax.Offset-1, 0):])), err)
		}
		return node{}, errUnfinished
	}
	if !utf8.Valid(text) {
		return node{}, errors.New(`the text is not UTF-8: save the file as UTF-8, and write binary data as {"base64":"…"}`)
	}
	p := jsonParser{rest: string(text)}
	n := p.value()
	return n, p.err
}

// jsonParser parses a text that is known to be valid.
type jsonParser struct {
	rest string
	err  error
}

// peek skips white space and separators, and returns the next byte.
func (p *jsonParser) peek() byte {
	for p.rest[0] <= ' ' || p.rest[0] == ',' || p.rest[0] == ':' {
		p.rest = p.rest[1:]
	}
	return p.rest[0]
}

func (p *jsonParser) value() (n node) {
	switch p.peek() {
	case '"':
		return node{kind: kindString, text: p.string()}
	case '[':
		n.kind = kindArray
	case '{':
		n.kind = kindObject
	default:
		end := strings.IndexAny(p.rest, ",]} \t\r\n")
		if end < 0 {
			end = len(p.rest)
		}
		if n.text, p.rest = p.rest[:end], p.rest[end:]; n.text == "null" {
			return node{}
		}
		n.kind = kindLiteral
		return n
	}
	p.rest = p.rest[1:]
	for c := p.peek(); c != ']' && c != '}'; c = p.peek() {
		name := ""
		if n.kind == kindObject {
			name = p.string()
		}
		item := p.value()
		item.name = name
		n.items = append(n.items, item)
	}
	p.rest = p.rest[1:]
	return n
}

func (p *jsonParser) string() string {
	var out []byte
	for p.rest = p.rest[1:]; ; {
		at := strings.IndexAny(p.rest, `"\`)
		plain, end := p.rest[:at], p.rest[at] == '"'
		p.rest = p.rest[at+1:]
		switch {
		case end && out == nil:
			return plain
		case end:
			return string(append(out, plain...))
		}
		out = utf8.AppendRune(append(out, plain...), p.escape())
	}
}

// escape parses what follows a backslash.
func (p *jsonParser) escape() rune {
	if at := strings.IndexByte(`"\/bfnrt`, p.rest[0]); at >= 0 {
		p.rest = p.rest[1:]
		return rune("\"\\/\b\f\n\r\t"[at])
	}
	first := p.codeUnit()
	if !utf16.IsSurrogate(first) {
		return first
	}
	r := utf8.RuneError
	if rest, found := strings.CutPrefix(p.rest, `\`); found && rest[0] == 'u' {
		p.rest = rest
		r = utf16.DecodeRune(first, p.codeUnit())
	}
	if r == utf8.RuneError {
		p.err = fmt.Errorf(`\u%04x is half of a character: write binary data as {"base64":"…"}`, first)
	}
	return r
}

// codeUnit parses "u" and four hexadecimal digits.
func (p *jsonParser) codeUnit() rune {
	n, _ := strconv.ParseUint(p.rest[1:5], 16, 16)
	p.rest = p.rest[5:]
	return rune(n)
}
