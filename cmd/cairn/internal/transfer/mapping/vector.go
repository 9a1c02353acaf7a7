package mapping

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/search/vector"
)

// minDimension is the length below which an array is a vector only if its name suggests that.
const minDimension = 16

// maxComponent bounds the elements of embeddings. Models compute those in at most FLOAT32, so
// further digits carry no information. Larger numbers are data, such as prices or coordinates.
const maxComponent = 1000

// parseVector returns the array of numbers in the text of f and its length, or else -1.
func parseVector(f dataset.Field) (v json.Value, dimension int) {
	if !strings.HasPrefix(strings.TrimSpace(f.Text), "[") {
		return v, -1
	}
	v, err := json.Parse([]byte(f.Text))
	if err != nil || v.Len() == 0 || v.Len() > vector.MaxDim {
		return v, -1
	}
	for c := v.Cursor(0); c.Next(); {
		if !c.Value.Kind().IsNumber() || math.Abs(c.Value.Float()) > math.MaxFloat32 {
			return v, -1
		}
	}
	return v, v.Len()
}

// vectorEvidence distinguishes embeddings from other lists of numbers.
type vectorEvidence struct {
	named     bool // the column's name suggests vectors
	dimension int  // the length of all values, or -1 if they differ or are not arrays of numbers
	fractions bool // some element is not an integer
	rounded   bool // FLOAT32 changes some element; with named, only those above maxComponent count
	// losesDigits means that some element cannot be recovered from its FLOAT32.
	losesDigits bool
}

func (e *vectorEvidence) observe(f dataset.Field) {
	const maxExactInteger = 1 << 24
	if e.dimension < 0 {
		return
	}
	v, n := parseVector(f)
	if e.dimension = cmp.Or(e.dimension, n); n < 0 || e.dimension != n {
		e.dimension = -1
		return
	}
	for c := v.Cursor(0); (e.named || n >= minDimension) && c.Next(); {
		x := c.Value.Float()
		e.fractions = e.fractions || x != math.Trunc(x)
		e.rounded = e.rounded || math.Abs(x) > maxExactInteger || (!e.named || math.Abs(x) > maxComponent) && !fitsFloat32(x)
		e.losesDigits = e.losesDigits || !survivesFloat32(x)
	}
}

// isVector reports whether the values are embeddings. Only a hash stores them as FLOAT32.
func (e *vectorEvidence) isVector(as string) bool {
	return (e.named && e.dimension > 1 || e.fractions && e.dimension >= minDimension) && (!e.rounded || as != AsHash && e.fractions)
}

// resemblesVectors reports whether lists of numbers are named like embeddings, but stay lists.
func (c *column) resemblesVectors() bool {
	return c.vectors.named && c.typ == typeJSON && c.elements != nil && c.elements.kinds.is(dataset.Number)
}

// fitsFloat32 reports whether x is a FLOAT32, or the shortest decimal form of one.
func fitsFloat32(x float64) bool {
	if float64(float32(x)) == x {
		return true
	}
	var digits [24]byte
	shortest, _ := strconv.ParseFloat(string(strconv.AppendFloat(digits[:0], x, 'e', -1, 32)), 64)
	return shortest == x
}

// survivesFloat32 reports whether the nearest FLOAT32, printed with as many digits as x, is x.
func survivesFloat32(x float64) bool {
	nearest := float64(float32(x))
	if nearest == x {
		return true
	}
	var a, b [32]byte
	written := strconv.AppendFloat(a[:0], math.Abs(x), 'e', -1, 64)
	decimals := max(bytes.IndexByte(written, 'e')-len("0."), 0)
	return fitsFloat32(x) || bytes.Equal(written, strconv.AppendFloat(b[:0], math.Abs(nearest), 'e', decimals, 64))
}

// encodeVector returns a result of parseVector in the form that an index of hashes reads. It fails
// if an element is outside the range of the type.
func encodeVector(v json.Value, t vector.Type) (blob string, ok bool) {
	dst, order := make([]byte, 0, v.Len()*t.Size()), binary.LittleEndian
	ok = true
	for c := v.Cursor(0); ok && c.Next(); {
		var bits uint16
		switch x := c.Value.Float(); t {
		case vector.Float32:
			dst = order.AppendUint32(dst, math.Float32bits(float32(x)))
		case vector.Float64:
			dst = order.AppendUint64(dst, math.Float64bits(x))
		case vector.Float16:
			bits, ok = shortFloat(x, 10)
			dst = order.AppendUint16(dst, bits)
		case vector.BFloat16:
			bits, ok = shortFloat(x, 7)
			dst = order.AppendUint16(dst, bits)
		case vector.Int8:
			dst, ok = append(dst, byte(int8(x))), float64(int8(x)) == x
		case vector.Uint8:
			dst, ok = append(dst, byte(x)), float64(byte(x)) == x
		}
	}
	return string(dst), ok
}

// shortFloat rounds x to an IEEE 754 number of 16 bits, of which fractionBits are the fraction.
func shortFloat(x float64, fractionBits int) (bits uint16, finite bool) {
	minExponent := 2 - 1<<(14-fractionBits)
	exponent := max(math.Ilogb(x), minExponent)
	// The leading bit of a normal number, and any carry from rounding, increment the exponent.
	magnitude := (exponent-minExponent)<<fractionBits + int(math.RoundToEven(math.Ldexp(math.Abs(x), fractionBits-exponent)))
	sign := uint16(math.Float64bits(x)>>48) & 0x8000
	return sign | uint16(magnitude), magnitude < 0x8000-1<<fractionBits
}
