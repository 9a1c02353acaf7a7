package document

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
)

// This file converts the text of a large document to commands, without holding it in memory. It
// checks only the structure that it splits; the server parses the pieces.

const (
	// commandBytes is the approximate amount of text in one command.
	commandBytes = 1 << 20
	// commandMembers is the number of members in one JSON.MSET. Each member rewrites a few pages.
	commandMembers = 256
)

func commands(r types.RDBReader, key string, emit func(args ...string) error) error {
	_, text, err := readText(r)
	if err != nil {
		return err
	}
	if err := textCommands(text, commandBytes, key, emit); err != nil {
		return err
	}
	skipTrailer(r)
	return nil
}

// textCommands emits commands that store a JSON text at key. It divides the strings, arrays and
// objects that are longer than window bytes. Names and numbers must be shorter than window.
func textCommands(text io.Reader, window int, key string, emit func(args ...string) error) error {
	s := splitter{in: text, window: window, buf: make([]byte, 2*window), key: key, emit: emit}
	if v := s.value(); v != nil {
		s.send("JSON.SET", key, "$", string(v))
	} else {
		s.long("$", 0, func(empty string) { s.send("JSON.SET", key, "$", empty) })
	}
	if s.skipSpace(); len(s.rest) > 0 {
		s.fail(types.ErrRDBFormat)
	}
	return s.err
}

// splitter reads a text through a window. After an error, the text appears to have ended.
type splitter struct {
	in        io.Reader // nil at the end of the text
	window    int
	buf, rest []byte // rest is the unread part of buf
	key       string
	emit      func(args ...string) error
	err       error
}

func (s *splitter) fail(err error) {
	if err != nil && s.err == nil {
		s.err, s.in, s.rest = err, nil, nil
	}
}

func (s *splitter) send(args ...string) {
	if s.err == nil {
		s.fail(s.emit(args...))
	}
}

// peek returns the next window of text, or less at the end of the text. It invalidates the
// results of earlier calls.
func (s *splitter) peek() []byte {
	if len(s.rest) < s.window && s.in != nil {
		kept := copy(s.buf, s.rest)
		n, err := io.ReadFull(s.in, s.buf[kept:])
		s.rest = s.buf[:kept+n]
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			s.in = nil
		} else {
			s.fail(err)
		}
	}
	return s.rest[:min(len(s.rest), s.window)]
}

const whitespace = " \t\r\n"

func (s *splitter) skipSpace() {
	for len(s.peek()) > 0 {
		if s.rest = bytes.TrimLeft(s.rest, whitespace); len(s.rest) > 0 {
			return
		}
	}
}

// accept skips whitespace, and consumes the next byte if it is c.
func (s *splitter) accept(c byte) bool {
	if s.skipSpace(); len(s.rest) == 0 || s.rest[0] != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

func (s *splitter) expect(c byte) {
	if !s.accept(c) {
		s.fail(types.ErrRDBFormat)
	}
}

// value consumes the next value and returns its text, or returns nil if it exceeds the window.
func (s *splitter) value() []byte {
	s.skipSpace()
	p := s.peek()
	n := valueLen(p, len(p) < s.window)
	if n == 0 {
		return nil
	}
	s.rest = s.rest[n:]
	return p[:n]
}

// valueLen returns the length of the value at the start of p, or 0 if it does not end in p. last
// reports whether the text ends with p.
func valueLen(p []byte, last bool) int {
	if len(p) > 0 && p[0] != '"' && p[0] != '[' && p[0] != '{' {
		n := bytes.IndexAny(p, whitespace+",]}")
		if n < 0 && last {
			return len(p)
		}
		return max(n, 0)
	}
	depth, quoted := 0, false
	for i := 0; i < len(p); i++ {
		switch c := p[i]; {
		case c == '"':
			quoted = !quoted
		case quoted && c == '\\':
			i++
		case quoted:
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		}
		if depth == 0 && !quoted {
			return i + 1
		}
	}
	return 0
}

// long emits the commands for a value that exceeds the window and is inside depth containers.
// create must emit the command that stores an empty value at path.
func (s *splitter) long(path string, depth int, create func(empty string)) {
	switch {
	case s.accept('"'):
		create(`""`)
		s.characters(path)
	case depth < json.MaxDepth && s.accept('['):
		create("[]")
		s.elements(path, depth+1)
	case depth < json.MaxDepth && s.accept('{'):
		create("{}")
		s.members(path, depth+1)
	default:
		s.fail(types.ErrRDBFormat)
	}
}

// characters emits the commands for the rest of a string.
func (s *splitter) characters(path string) {
	s.pieces(func(quoted string) { s.send("JSON.STRAPPEND", s.key, path, quoted) })
}

// pieces consumes the rest of a string, and passes it to fn as shorter strings.
func (s *splitter) pieces(fn func(quoted string)) {
	for s.err == nil {
		p := s.peek()
		n, closed := wholeCharacters(p)
		if n == 0 && !closed {
			s.fail(types.ErrRDBFormat)
			return
		}
		piece := `"` + string(p[:n]) + `"`
		s.rest = s.rest[n:]
		if fn(piece); closed {
			s.expect('"')
			return
		}
	}
}

// wholeCharacters returns the length of the longest prefix of p that does not split a character or
// an escape sequence, and whether the closing quote follows that prefix. p is the text inside a
// string.
func wholeCharacters(p []byte) (n int, closed bool) {
	const unicodeEscape = len(`\u0000`)
	for n < len(p) && p[n] != '"' {
		var size int
		switch rest := p[n:]; {
		case !utf8.FullRune(rest):
			return n, false
		case rest[0] != '\\':
			_, size = utf8.DecodeRune(rest)
		case len(rest) > 1 && rest[1] != 'u':
			size = 2
		case len(rest) < unicodeEscape:
			return n, false
		default:
			size = unicodeEscape
			if r, _ := strconv.ParseUint(string(rest[2:size]), 16, 16); r >= 0xD800 && r < 0xDC00 {
				size *= 2 // a surrogate pair
			}
		}
		if n+size > len(p) {
			return n, false
		}
		n += size
	}
	return n, n < len(p)
}

// batch collects the arguments of one command.
type batch struct {
	s          *splitter
	head, args []string
	maxArgs    int
	bytes      int
}

func (b *batch) add(args ...string) {
	b.args = append(b.args, args...)
	for _, a := range args {
		b.bytes += len(a)
	}
	if b.bytes >= b.s.window || len(b.args) >= b.maxArgs {
		b.flush()
	}
}

func (b *batch) flush() {
	if len(b.args) > 0 {
		b.s.send(slices.Concat(b.head, b.args)...)
		b.args, b.bytes = b.args[:0], 0
	}
}

// elements emits the commands for the rest of an array.
func (s *splitter) elements(path string, depth int) {
	const maxElements = 16 << 10
	if s.accept(']') {
		return
	}
	b := batch{s: s, head: []string{"JSON.ARRAPPEND", s.key, path}, maxArgs: maxElements}
	for i := 0; i == 0 || s.accept(','); i++ {
		if v := s.value(); v != nil {
			b.add(string(v))
			continue
		}
		s.long(fmt.Sprintf("%s[%d]", path, i), depth, func(empty string) {
			b.add(empty)
			b.flush()
		})
	}
	s.expect(']')
	b.flush()
}

// members emits the commands for the rest of an object. JSON.MERGE would be cheaper, but it drops
// nulls.
func (s *splitter) members(path string, depth int) {
	if s.accept('}') {
		return
	}
	b := batch{s: s, head: []string{"JSON.MSET"}, maxArgs: 3 * commandMembers}
	for first := true; first || s.accept(','); first = false {
		name, err := json.Parse(s.value())
		if err != nil || name.Kind() != json.String {
			s.fail(fmt.Errorf("%w: a JSON member's name is malformed or too long", types.ErrRDBFormat))
			return
		}
		member := path + "[" + name.String() + "]"
		s.expect(':')
		if v := s.value(); v != nil {
			b.add(s.key, member, string(v))
			continue
		}
		s.long(member, depth, func(empty string) {
			b.add(s.key, member, empty)
			b.flush()
		})
	}
	s.expect('}')
	b.flush()
}
