package filter

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Attributes are not validated when they are stored. As in Redis, they are read only as far as the
// last selected member, and the other members are skipped without being decoded.

// selectMembers fills f.selected, and reports whether each selector has a value. If several members
// have the same name, the first one is used.
func (f *Filter) selectMembers(text []byte) bool {
	clear(f.selected)
	missing := len(f.selected)
	for separator := byte('{'); missing > 0; separator = ',' {
		name, rest := cutValue(text, separator)
		member, rest := cutValue(rest, ':')
		if len(member) == 0 || name[0] != '"' {
			return false
		}
		text = rest
		if i, ok := f.selectors[string(unescape(name[1:len(name)-1]))]; ok && f.selected[i].kind == kindMissing {
			if f.selected[i] = decode(member); f.selected[i].kind == kindMissing || f.selected[i].kind == kindObject {
				return false
			}
			missing--
		}
	}
	return true
}

// anyItem reports whether match is true for an item of a JSON array.
func anyItem(array []byte, match func(value) bool) bool {
	for item, rest := cutValue(array, '['); len(item) > 0; item, rest = cutValue(rest, ',') {
		if v := decode(item); v.kind != kindMissing && match(v) {
			return true
		}
	}
	return false
}

// decode converts a result of cutValue. The kind of a malformed value is kindMissing.
func decode(text []byte) value {
	switch {
	case text[0] == '"':
		return value{kind: kindString, text: unescape(text[1 : len(text)-1])}
	case text[0] == '[':
		return value{kind: kindArray, text: text}
	case text[0] == '{':
		return value{kind: kindObject}
	case string(text) == "null":
		return value{kind: kindNull}
	case string(text) == "true" || string(text) == "false":
		return boolean(text[0] == 't')
	case numberLen(text) == len(text):
		if f, ok := parseNumber(text); ok {
			return number(f)
		}
	}
	return value{}
}

func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

func skipSpace(p []byte) []byte {
	for len(p) > 0 && isSpace(p[0]) {
		p = p[1:]
	}
	return p
}

// cutValue returns the JSON value that follows a separator, and the text after it. Both are empty
// if there is no such value.
func cutValue(p []byte, separator byte) (text, rest []byte) {
	if p = skipSpace(p); len(p) == 0 || p[0] != separator {
		return nil, nil
	}
	p = skipSpace(p[1:])
	if n := valueLen(p); n > 0 {
		return p[:n], p[n:]
	}
	return nil, nil
}

// valueLen returns the length of the JSON value at the start of p, or 0 if it is incomplete.
func valueLen(p []byte) int {
	depth := 0
	for i := 0; i < len(p); i++ {
		switch c := p[i]; {
		case c == '"':
			n := stringLen(p[i:])
			if n == 0 || i == 0 {
				return n
			}
			i += n - 1
		case c == '[' || c == '{':
			depth++
		case depth == 0 && (c == ',' || c == ']' || c == '}' || isSpace(c)):
			return i
		case c == ']' || c == '}':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return 0
}

// stringLen returns the length, with quotes, of the string whose opening quote is p[0], or 0 if it
// is unterminated.
func stringLen(p []byte) int {
	for i := 1; i < len(p); i++ {
		switch p[i] {
		case p[0]:
			return i + 1
		case '\\':
			i++
		}
	}
	return 0
}

// unescape replaces JSON's escape sequences in the content of a string. A backslash before any
// other character is dropped.
func unescape(p []byte) []byte {
	if bytes.IndexByte(p, '\\') < 0 {
		return p
	}
	out := make([]byte, 0, len(p))
	for {
		before, after, found := bytes.Cut(p, []byte{'\\'})
		if out = append(out, before...); !found || len(after) == 0 {
			return out
		}
		if i := strings.IndexByte("bfnrt", after[0]); i >= 0 {
			out, p = append(out, "\b\f\n\r\t"[i]), after[1:]
		} else if r, ok := hexRune(after); ok {
			p = after[hexEscapeLen:]
			if next, isEscape := bytes.CutPrefix(p, []byte{'\\'}); isEscape && utf16.IsSurrogate(r) {
				if low, ok := hexRune(next); ok {
					r, p = utf16.DecodeRune(r, low), next[hexEscapeLen:]
				}
			}
			out = utf8.AppendRune(out, r)
		} else {
			out, p = append(out, after[0]), after[1:]
		}
	}
}

const hexEscapeLen = len("u0000")

// hexRune decodes the escape uXXXX at the start of p.
func hexRune(p []byte) (rune, bool) {
	if len(p) < hexEscapeLen || p[0] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(p[1:hexEscapeLen]), 16, 16)
	return rune(n), err == nil
}
