package json

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

const ones, highs = 0x0101010101010101, 0x8080808080808080

// shortWidth is the number of bytes that the fast paths for short strings may read and write. A
// constant lets the compiler drop the bounds checks.
const shortWidth = 32

// escapeMarks sets the high bit of each byte of w that needs an escape in a string. A borrow can
// mark a plain byte, but only above one that is marked correctly.
func escapeMarks(w uint64) uint64 {
	return ((w - ones*' ') | ((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones)) &^ w & highs
}

// firstMark returns the position of the first marked byte.
func firstMark(marks uint64) int { return bits.TrailingZeros64(marks) / 8 }

// plainPrefix returns the number of bytes at the start of s that need no escape in a string, and
// whether they are certainly ASCII. It checks eight bytes at a time.
func plainPrefix(s []byte) (n int, ascii bool) {
	var all uint64
	for ; n+8 <= len(s); n += 8 {
		w := binary.LittleEndian.Uint64(s[n:])
		all |= w
		if marks := escapeMarks(w); marks != 0 {
			return n + firstMark(marks), all&highs == 0
		}
	}
	for ; n < len(s) && s[n] >= ' ' && s[n] != '"' && s[n] != '\\'; n++ {
		all |= uint64(s[n])
	}
	return n, all&highs == 0
}

// string parses a string value or a member's name, starting after the opening quote. tag is
// tagShortString for a value, and 0 for a name. Short ASCII strings without escapes are copied a
// word at a time.
func (p *parser) string(i int, tag byte) int {
	start := len(p.out)
	if len(p.text)-i < shortWidth || cap(p.out)-start <= shortWidth {
		return p.anyString(i, tag)
	}
	text, out := (*[shortWidth]byte)(p.text[i:]), (*[1 + shortWidth]byte)(p.out[start:start+1+shortWidth])
	for n := 0; n <= shortWidth-8; n += 8 {
		w := binary.LittleEndian.Uint64(text[n:])
		binary.LittleEndian.PutUint64(out[1+n:], w)
		if marks := escapeMarks(w) | w&highs; marks != 0 {
			if n += firstMark(marks); text[n%shortWidth] != '"' {
				break
			}
			out[0] = tag + byte(n)
			p.out = p.out[:start+1+n]
			return i + n + 1
		}
	}
	return p.anyString(i, tag)
}

// anyString is the general case of string.
func (p *parser) anyString(i int, tag byte) int {
	start, valid := len(p.out), true
	p.out = append(p.out, 0)
	for {
		n, ascii := plainPrefix(p.text[i:])
		plain := p.text[i : i+n]
		valid = valid && (ascii || utf8.Valid(plain))
		p.out = append(p.out, plain...)
		if i += n; p.at(i) == '"' {
			break
		}
		if p.at(i) != '\\' {
			return p.unexpected(i, `control character (\u0000-\u001F) found while parsing a string`, eofInString)
		}
		if i = p.escape(i + 1); i < 0 {
			return i
		}
	}
	switch n := len(p.out) - start - 1; {
	case !valid:
		return p.fail(i, "invalid unicode code point")
	case n >= int(tagShortString):
		var buf [1 + binary.MaxVarintLen64]byte
		header := binary.AppendUvarint(append(buf[:0], tagString), uint64(n))
		if tag == 0 {
			header = header[1:]
		}
		p.out = slices.Replace(p.out, start, start+1, header...)
	default:
		p.out[start] = tag + byte(n)
	}
	return i + 1
}

var unescaped = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// escape parses an escape sequence, starting after the backslash.
func (p *parser) escape(i int) int {
	if c := unescaped[p.at(i)]; c != 0 {
		p.out = append(p.out, c)
		return i + 1
	}
	if p.at(i) != 'u' {
		return p.unexpected(i, "invalid escape", eofInString)
	}
	const loneSurrogate, firstTrailing = "lone leading surrogate in hex escape", 0xDC00
	r, i := p.hex(i + 1)
	if i < 0 {
		return i
	}
	if utf16.IsSurrogate(r) {
		if r >= firstTrailing {
			return p.fail(i-1, loneSurrogate)
		}
		for _, want := range []byte(`\u`) {
			if p.at(i) != want {
				return p.unexpected(i, "unexpected end of hex escape", eofInString)
			}
			i++
		}
		var trailing rune
		if trailing, i = p.hex(i); i < 0 {
			return i
		}
		if r = utf16.DecodeRune(r, trailing); r == utf8.RuneError {
			return p.fail(i-1, loneSurrogate)
		}
	}
	p.out = utf8.AppendRune(p.out, r)
	return i
}

// hex parses four hexadecimal digits.
func (p *parser) hex(i int) (r rune, next int) {
	if i+4 > len(p.text) {
		return 0, p.fail(len(p.text), eofInString)
	}
	n, err := strconv.ParseUint(string(p.text[i:i+4]), 16, 16)
	if err != nil {
		return 0, p.fail(i+3, "invalid escape")
	}
	return rune(n), i + 4
}
