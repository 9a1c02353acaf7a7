package json

import (
	"bytes"
	"math"
	"strconv"
)

// Format holds the INDENT, NEWLINE and SPACE options of JSON.GET. The zero Format is compact.
type Format struct{ Indent, Newline, Space []byte }

// Compact reports whether f adds no white space.
func (f Format) Compact() bool { return len(f.Indent)+len(f.Newline)+len(f.Space) == 0 }

// pieceBytes is the size at which Format.Write passes on its buffer.
const pieceBytes = 16 << 10

// Append appends the text of v, indented as if it were inside level containers. It may
// overwrite the spare capacity of dst.
func (f Format) Append(dst []byte, v Value, level int) []byte {
	p := printer{Format: f, buf: dst}
	p.value(&v, level)
	return p.buf
}

// Write passes the text of v to emit in pieces, until emit returns false, and reports whether emit
// accepted all of them. A piece is valid only during the call. level is as for Append.
func (f Format) Write(v Value, level int, emit func(piece []byte) bool) bool {
	p := printer{Format: f, emit: emit}
	p.value(&v, level)
	return !p.stopped && emit(p.buf)
}

// Size returns the length of the text of v. If that exceeds limit, it may stop early and return any
// length above limit.
func (f Format) Size(v Value, level int, limit int64) (size int64) {
	f.Write(v, level, func(piece []byte) bool {
		size += int64(len(piece))
		return size <= limit
	})
	return size
}

// String returns the compact text of v.
func (v Value) String() string { return string(Format{}.Append(nil, v, 0)) }

type printer struct {
	Format
	buf     []byte
	emit    func([]byte) bool // nil if the entire text stays in buf
	stopped bool
}

// flush passes on the buffer if it is full, and reports whether to continue.
func (p *printer) flush() bool {
	if p.emit != nil && len(p.buf) >= pieceBytes {
		p.emitBuffer()
	}
	return !p.stopped
}

func (p *printer) emitBuffer() {
	p.stopped = p.stopped || !p.emit(p.buf)
	p.buf = p.buf[:0]
}

func (p *printer) value(v *Value, level int) {
	switch v.kind {
	case Null:
		p.buf = append(p.buf, "null"...)
	case Bool:
		p.buf = strconv.AppendBool(p.buf, v.tag == tagTrue)
	case Int:
		p.buf = strconv.AppendInt(p.buf, int64(v.n), 10)
	case Uint:
		p.buf = strconv.AppendUint(p.buf, v.n, 10)
	case Float:
		p.buf = AppendFloat(p.buf, math.Float64frombits(v.n))
	case String:
		p.buf = append(p.buf, '"')
		if v.tag == tagString {
			p.text(v.body)
		} else {
			p.pagedText(*v)
		}
		p.buf = append(p.buf, '"')
	case Array:
		p.container(v, level, '[', ']')
	case Object:
		p.container(v, level, '{', '}')
	}
}

func (p *printer) pagedText(v Value) {
	for _, leaf := range v.Leaves(0) {
		if p.text(leaf.body); !p.flush() {
			return
		}
	}
}

func (p *printer) text(s []byte) {
	for ; len(s) > pieceBytes; s = s[pieceBytes:] {
		if p.buf = appendEscaped(p.buf, s[:pieceBytes]); !p.flush() {
			return
		}
	}
	p.buf = appendEscaped(p.buf, s)
}

func (p *printer) container(v *Value, level int, opening, closing byte) {
	p.buf = append(p.buf, opening)
	if (v.tag == tagArray || v.tag == tagObject) && len(v.body) <= pieceBytes && p.Compact() {
		p.compactItems(v.body, 0, len(v.body), v.kind == Object, v.pager)
		p.buf = append(p.buf, closing)
		return
	}
	lines := v.n > 0 && len(p.Newline)+len(p.Indent) > 0
	c := v.Cursor(0)
	for p.flush() && c.Next() {
		if c.Index > 0 {
			p.buf = append(p.buf, ',')
		}
		if lines {
			p.newline(level + 1)
		}
		if v.kind == Object {
			p.buf = append(p.buf, '"')
			p.text(c.Name)
			p.buf = append(p.buf, '"', ':')
			if len(p.Space) > 0 {
				p.buf = append(p.buf, p.Space...)
			}
		}
		p.value(&c.Value, level+1)
	}
	if lines {
		p.newline(level)
	}
	p.buf = append(p.buf, closing)
}

func (p *printer) newline(level int) {
	p.buf = append(p.buf, p.Newline...)
	for ; level > 0 && p.flush(); level-- {
		p.buf = append(p.buf, p.Indent...)
	}
}

// AppendQuoted appends s as a JSON string.
func AppendQuoted(dst, s []byte) []byte { return append(appendEscaped(append(dst, '"'), s), '"') }

var escapes = [256]byte{'"': '"', '\\': '\\', '\b': 'b', '\f': 'f', '\n': 'n', '\r': 'r', '\t': 't'}

// appendEscaped escapes only quotes, backslashes and control characters, as Redis does.
func appendEscaped(dst, s []byte) []byte {
	const hex = "0123456789abcdef"
	for {
		n, _ := plainPrefix(s)
		if dst = append(dst, s[:n]...); n == len(s) {
			return dst
		}
		if c := s[n]; escapes[c] != 0 {
			dst = append(dst, '\\', escapes[c])
		} else {
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
		s = s[n+1:]
	}
}

// AppendFloat appends the shortest text that reads back as the finite float f, and not as an
// integer: 1.0, 0.00001, 1e-6, 1.5e16.
func AppendFloat(dst []byte, f float64) []byte {
	if short, ok := appendShortDecimal(dst, f); ok {
		return short
	}
	start := len(dst)
	if abs := math.Abs(f); abs == 0 || abs >= 1e-5 && abs < 1e16 {
		if dst = strconv.AppendFloat(dst, f, 'f', -1, 64); f == math.Trunc(f) {
			dst = append(dst, ".0"...)
		}
		return dst
	}
	dst = strconv.AppendFloat(dst, f, 'e', -1, 64)
	exponent := start + bytes.IndexByte(dst[start:], 'e') + 1
	if dst[exponent] == '-' {
		exponent++
	}
	return append(dst[:exponent], bytes.TrimLeft(dst[exponent:], "+0")...)
}
