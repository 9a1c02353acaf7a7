package json

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

const ones, highs = 0x0101010101010101, 0x8080808080808080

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

// shortString is the fast path of string, for fewer than 16 ASCII bytes without escapes. It copies
// them as two words. It returns 0 and writes nothing for any other string.
func (p *parser) shortString(i int, isValue bool) int {
	const width = 16
	start := len(p.out)
	if len(p.text)-i < width || cap(p.out)-start <= width {
		return 0
	}
	text := (*[width]byte)(p.text[i:])
	low, high := binary.LittleEndian.Uint64(text[:8]), binary.LittleEndian.Uint64(text[8:])
	n := firstMark(escapeMarks(low) | low&highs)
	if n == 8 {
		n += firstMark(escapeMarks(high) | high&highs)
	}
	if n == width || text[n] != '"' {
		return 0
	}
	out := p.out[start : start+1+width]
	if out[0] = byte(n); isValue {
		out[0] += tagShortString
	}
	*(*[width]byte)(out[1:]) = *text
	p.out = p.out[:start+1+n]
	return i + n + 1
}

// string parses a string value or a member's name, starting after the opening quote.
func (p *parser) string(i int, isValue bool) int {
	if next := p.shortString(i, isValue); next > 0 {
		return next
	}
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
		if !isValue {
			header = header[1:]
		}
		p.out = slices.Replace(p.out, start, start+1, header...)
	case isValue:
		p.out[start] = tagShortString + byte(n)
	default:
		p.out[start] = byte(n)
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

// digits parses one or more digits and appends them to n, which may overflow.
func (p *parser) digits(i int, n uint64) (_ uint64, next int) {
	for next = i; p.at(next)-'0' <= 9; next++ {
		n = n*10 + uint64(p.text[next]-'0')
	}
	if next == i {
		return 0, p.unexpected(i, "invalid number", eofInValue)
	}
	return n, next
}

// exactDigits is the number of decimal digits that a float64 always represents exactly.
const exactDigits = 15

// number parses a number. As in Redis, -0 and integers that exceed 64 bits become floats.
func (p *parser) number(start int) int {
	first, negative := start, p.text[start] == '-'
	if negative {
		first++
	}
	n, i := p.digits(first, 0)
	if i < 0 {
		return i
	}
	if p.text[first] == '0' && i > first+1 {
		return p.fail(first+1, "invalid number")
	}
	count, decimals := i-first, 0
	if p.at(i) == '.' {
		point := i
		if n, i = p.digits(i+1, n); i < 0 {
			return i
		}
		decimals = i - point - 1
	}
	var v Value
	switch {
	case p.at(i)|0x20 == 'e':
		if i++; p.at(i) == '+' || p.at(i) == '-' {
			i++
		}
		if _, i = p.digits(i, 0); i < 0 {
			return i
		}
	case decimals == 0 && (n != 0 || !negative || count > 1):
		v = integer(p.text[first:i], n, negative)
	case count+decimals <= exactDigits: // both operands are exact, so the quotient is rounded once
		f := float64(n) / math.Pow10(decimals)
		if negative {
			f = -f
		}
		v = FloatValue(f)
	}
	if v.kind == Invalid {
		f, err := strconv.ParseFloat(string(p.text[start:i]), 64)
		if err != nil {
			return p.fail(i-1, "number out of range")
		}
		v = FloatValue(f)
	}
	p.out = v.appendHeader(p.out)
	return i
}

// integer returns the integer with the digits, whose value modulo 2^64 is n. It is Invalid if it
// fits neither an int64 nor a uint64.
func integer(digits []byte, n uint64, negative bool) Value {
	const largest = "18446744073709551615"
	switch {
	case len(digits) > len(largest), len(digits) == len(largest) && string(digits) > largest:
		return Value{}
	case !negative:
		return UintValue(n)
	case n > -math.MinInt64:
		return Value{}
	}
	return IntValue(int64(-n))
}
