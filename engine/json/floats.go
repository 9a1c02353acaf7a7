package json

import (
	"encoding/binary"
	"math"
	"strconv"
	"sync/atomic"
)

// Precision is the FPHA option of JSON.SET: the type to which arrays of numbers are rounded. An
// element of such an array reads as the shortest decimal that rounds to the stored bits, so 0.1
// remains 0.1, and printing and parsing a document does not change it.
type Precision uint8

// The precisions. With Exact, numbers keep their kind and value.
const (
	Exact Precision = iota
	FP64
	FP32
	FP16
	BF16
)

// String returns the name of p in commands.
func (p Precision) String() string { return [...]string{"exact", "FP64", "FP32", "FP16", "BF16"}[p] }

func (p Precision) tag() byte {
	return [...]byte{tagFloats64, tagFloats64, tagFP32, tagFP16, tagBF16}[p]
}

// RangeError means that an element is too large for the requested precision.
type RangeError struct{ Precision Precision }

func (e *RangeError) Error() string { return "value out of range for " + e.Precision.String() }

// Packed reports whether v is an array of floats in memory that is stored without tags.
func (v Value) Packed() bool { return v.tag >= tagFloats64 && v.tag <= tagBF16 }

func floatWidth(tag byte) int {
	switch tag {
	case tagFloats64:
		return 8
	case tagFloats32, tagFP32:
		return 4
	}
	return 2
}

// halfFormat is a 16-bit floating-point format.
type halfFormat struct{ fractionBits, bias int }

func halfFormatOf(tag byte) halfFormat {
	if tag == tagFP16 {
		return halfFormat{fractionBits: 10, bias: 15}
	}
	return halfFormat{fractionBits: 7, bias: 127}
}

const halfSign = 1 << 15

func (h halfFormat) infinity() int { return (2*h.bias + 1) << h.fractionBits }

// round returns the bits of the value that is nearest to f, and whether it is finite.
func (h halfFormat) round(f float64) (bits uint16, finite bool) {
	exponent := 1 - h.bias
	if f != 0 {
		exponent = max(exponent, math.Ilogb(f))
	}
	// The implicit bit of the significand, and a carry from rounding, add to the exponent field.
	significand := int(math.RoundToEven(math.Ldexp(math.Abs(f), h.fractionBits-exponent)))
	n := (exponent+h.bias-1)<<h.fractionBits + significand
	if bits = uint16(n); math.Signbit(f) {
		bits |= halfSign
	}
	return bits, n < h.infinity()
}

// decimals caches the results of shortest for the positive values of FP16 and BF16, as float64
// bits; 0 means unknown. The cache is needed because callers assume the same cost for every
// element, but shortest takes as long as reading dozens of other elements.
var decimals [2][halfSign]atomic.Uint64

// unpackHalf returns the element of an FP16 or BF16 array that has these bits.
func unpackHalf(tag byte, bits uint16) float64 {
	magnitude := bits &^ halfSign
	cached := &decimals[tag-tagFP16][magnitude]
	n := cached.Load()
	if n == 0 && magnitude != 0 {
		n = math.Float64bits(halfFormatOf(tag).shortest(magnitude))
		cached.Store(n)
	}
	return math.Float64frombits(n | uint64(bits&halfSign)<<48)
}

// exact returns the value of bits, or NaN if it is not finite.
func (h halfFormat) exact(bits uint16) float64 {
	n := int(bits &^ halfSign)
	if n >= h.infinity() {
		return math.NaN()
	}
	field := max(n>>h.fractionBits, 1)
	f := math.Ldexp(float64(n-(field-1)<<h.fractionBits), field-h.bias-h.fractionBits)
	if bits&halfSign != 0 {
		f = -f
	}
	return f
}

// shortest returns the decimal with the fewest digits that rounds to bits.
func (h halfFormat) shortest(bits uint16) float64 {
	f := h.exact(bits)
	if math.IsNaN(f) {
		return f
	}
	for digits := 0; ; digits++ {
		short := reparse(f, digits, 64)
		if got, finite := h.round(short); finite && got == bits {
			return short
		}
	}
}

// reparse returns the value of the text that strconv.FormatFloat produces.
func reparse(f float64, digits, bitSize int) float64 {
	var buf [32]byte
	f, _ = strconv.ParseFloat(string(strconv.AppendFloat(buf[:0], f, 'e', digits, bitSize)), 64)
	return f
}

// unpackFloat returns the first element in the body of a packed array.
func unpackFloat(tag byte, p []byte) float64 {
	switch tag {
	case tagFloats64:
		return math.Float64frombits(binary.LittleEndian.Uint64(p))
	case tagFloats32:
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(p)))
	case tagFP32:
		return reparse(float64(math.Float32frombits(binary.LittleEndian.Uint32(p))), -1, 32)
	}
	return unpackHalf(tag, binary.LittleEndian.Uint16(p))
}

// packFloat appends an element to the body of a packed array, and reports whether it is in range.
func packFloat(dst []byte, tag byte, f float64) ([]byte, bool) {
	switch tag {
	case tagFloats64:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f)), true
	case tagFloats32, tagFP32:
		narrow := float32(f)
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(narrow)), !math.IsInf(float64(narrow), 0)
	}
	bits, finite := halfFormatOf(tag).round(f)
	return binary.LittleEndian.AppendUint16(dst, bits), finite
}

// pack replaces the array of count numbers at out[start:], which has a long header, with a packed
// one. It reports whether all elements are in range.
func pack(out []byte, start, count int, p Precision) (_ []byte, ok bool) {
	items, tag := out[start+longHeader:], p.tag()
	if p == Exact || p == FP64 {
		tag = tagFloats32
		for c := ArrayValue(items, count).Cursor(0); tag == tagFloats32 && c.Next(); {
			if f := c.Value.Float(); float64(float32(f)) != f {
				tag = tagFloats64
			}
		}
	}
	if p != Exact { // an integer may grow, so the output could overtake the input
		items = append([]byte(nil), items...)
	}
	out = binary.AppendUvarint(append(out[:start], tag), uint64(count))
	for c := ArrayValue(items, count).Cursor(0); c.Next(); {
		if out, ok = packFloat(out, tag, c.Value.Float()); !ok {
			break
		}
	}
	return out, ok
}
