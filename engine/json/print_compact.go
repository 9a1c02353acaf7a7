package json

import (
	"encoding/binary"
	"math"
	"strconv"
)

// This file prints short containers without white space directly from their encoding. Building a
// Value for each child would take most of the time of reading a typical document.

// compactItems prints src[i:end], which are the items of an array or object. The rest of src only
// lets strings be read in words. Like a Cursor, it stops at a malformed item.
func (p *printer) compactItems(src []byte, i, end int, object bool, pager Pager) {
	dst := p.buf
	for first := i; i < end; {
		if i > first {
			dst = append(dst, ',')
		}
		if object {
			if n := int(src[i]); n < 0x80 && i+1+n < end {
				dst, i = appendQuotedPrefix(dst, src[i+1:], n), i+1+n
			} else if name, rest := cutName(src[i:end]); len(rest) > 0 {
				dst, i = AppendQuoted(dst, name), end-len(rest)
			} else {
				break
			}
			dst = append(dst, ':')
		}
		switch tag, left := src[i], end-i-1; {
		case tag >= tagShortString && int(tag-tagShortString) <= left:
			n := int(tag - tagShortString)
			dst, i = appendQuotedPrefix(dst, src[i+1:], n), i+1+n
		case tag == tagInt && left > 0 && src[i+1] < 0x80:
			zigzag := int64(src[i+1])
			dst, i = appendInt(dst, zigzag>>1^-(zigzag&1)), i+2
		case tag == tagFloat && left >= 8:
			dst, i = AppendFloat(dst, math.Float64frombits(binary.LittleEndian.Uint64(src[i+1:]))), i+9
		case tag == tagTrue:
			dst, i = append(dst, "true"...), i+1
		case tag == tagFalse:
			dst, i = append(dst, "false"...), i+1
		case (tag == tagArray || tag == tagObject) && left >= 2 && int(src[i+1]) <= left-2:
			opening, closing := byte('['), byte(']')
			if tag == tagObject {
				opening, closing = '{', '}'
			}
			start := i + shortHeader
			p.buf, i = append(dst, opening), start+int(src[i+1])
			p.compactItems(src, start, i, tag == tagObject, pager)
			dst = append(p.buf, closing)
		default:
			v := Value{pager: pager}
			p.buf, i = dst, end-len(v.decode(src[i:end]))
			p.value(&v, 0)
			dst = p.buf
		}
	}
	p.buf = dst
}

func appendInt(dst []byte, n int64) []byte {
	if uint64(n) < 10 {
		return append(dst, '0'+byte(n))
	}
	return strconv.AppendInt(dst, n, 10)
}

// appendQuotedPrefix appends s[:n] as a JSON string. It copies and checks entire words, which is
// faster for short strings than handling their last bytes separately.
func appendQuotedPrefix(dst, s []byte, n int) []byte {
	start := len(dst)
	if n > shortWidth || len(s) < shortWidth || cap(dst)-start < shortWidth+2 {
		return AppendQuoted(dst, s[:n])
	}
	text, out := (*[shortWidth]byte)(s), (*[shortWidth + 2]byte)(dst[start:start+shortWidth+2])
	out[0] = '"'
	for i := 0; i <= shortWidth-8 && i < n; i += 8 {
		w := binary.LittleEndian.Uint64(text[i:])
		binary.LittleEndian.PutUint64(out[1+i:], w)
		if marks := escapeMarks(w); marks != 0 && i+firstMark(marks) < n {
			return AppendQuoted(dst, s[:n])
		}
	}
	out[n+1] = '"'
	return dst[:start+n+2]
}

// appendShortDecimal appends f if its magnitude is in [1e-5, 1e9) and it has at most six decimals,
// and reports whether it did. No two numbers of up to 15 digits parse as the same float, so the
// text is the shortest possible.
func appendShortDecimal(dst []byte, f float64) (_ []byte, ok bool) {
	const scale = 1_000_000
	abs := math.Abs(f)
	if !(abs >= 1e-5 && abs < 1e9) {
		return dst, false
	}
	scaled := int64(abs*scale + 0.5)
	if float64(scaled)/scale != abs {
		return dst, false
	}
	if f < 0 {
		dst = append(dst, '-')
	}
	dst = append(appendInt(dst, scaled/scale), '.')
	for fraction := uint32(scaled % scale); ; {
		fraction *= 10
		dst = append(dst, '0'+byte(fraction/scale))
		if fraction %= scale; fraction == 0 {
			return dst, true
		}
	}
}
