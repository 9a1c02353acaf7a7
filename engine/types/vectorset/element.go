package vectorset

import (
	"encoding/binary"
	"math"

	"github.com/cairndb/cairn/engine/search/vector"
)

// The arithmetic in this package is float32 in the order that gives Redis's results. Explicit
// conversions prevent fused multiply-add, so all processors store the same bytes.

// Quantization is the representation of a set's vectors. The values are those of Redis's RDB form.
type Quantization uint8

// The representations of a vector that has been scaled to length 1.
const (
	Float32 Quantization = iota
	Int8                 // multiples of Range/127
	Binary               // one bit for each positive component, padded to a multiple of 64
)

// String returns the name that VINFO reports.
func (q Quantization) String() string { return [...]string{"f32", "int8", "bin"}[q] }

const (
	elementHeadLen = 8
	maxInt8        = 127
)

// Element is the vector and the attributes that are stored under a name.
type Element struct {
	Norm       float32 // the length of the original vector, or 1 for the zero vector
	Range      float32 // for Int8, the largest absolute component after scaling; otherwise 0
	Vector     []byte
	Attributes []byte

	stored []byte // the encoding from which it was read
}

func (c *Config) vectorLen() int {
	switch c.Quantization {
	case Float32:
		return 4 * c.Dim
	case Int8:
		return c.Dim
	default:
		return vector.Padded(c.Dim) / 8
	}
}

func appendFloat(p []byte, f float32) []byte {
	return binary.LittleEndian.AppendUint32(p, math.Float32bits(f))
}

func floatAt(p []byte, i int) float32 {
	return math.Float32frombits(binary.LittleEndian.Uint32(p[4*i:]))
}

func (e *Element) encode() []byte {
	p := make([]byte, 0, elementHeadLen+len(e.Vector)+len(e.Attributes))
	return append(append(appendFloat(appendFloat(p, e.Norm), e.Range), e.Vector...), e.Attributes...)
}

func (c *Config) decodeElement(stored []byte) (Element, error) {
	end := elementHeadLen + c.vectorLen()
	if len(stored) < end {
		return Element{}, errCorrupt
	}
	return Element{floatAt(stored, 0), floatAt(stored, 1), stored[elementHeadLen:end], stored[end:], stored}, nil
}

// wellFormed reports whether the element's distances to others are defined.
func (c *Config) wellFormed(e Element) bool {
	if len(e.Vector) != c.vectorLen() || !vector.Finite([]float32{e.Norm, e.Range}) {
		return false
	}
	if c.Quantization == Float32 {
		_, err := vector.Decode(nil, vector.Float32, e.Vector)
		return err == nil
	}
	return true
}

// norm returns the length of v, or 1 for the zero vector.
func norm(v []float32) float32 {
	var sum float32
	rest := v
	for ; len(rest) >= 4; rest = rest[4:] {
		sum += float32(rest[0]*rest[0]) + float32(rest[1]*rest[1]) + float32(rest[2]*rest[2]) + float32(rest[3]*rest[3])
	}
	for _, x := range rest {
		sum += float32(x * x)
	}
	length := float32(math.Sqrt(float64(sum)))
	if sum < 1e-30 || sum > math.MaxFloat32 { // the squares are out of range
		length = float32(vector.Norm(v))
	}
	if length == 0 {
		return 1
	}
	return length
}

// Quantize converts a vector of dimension Dim to the set's representation.
func (c *Config) Quantize(v []float32) (Element, error) {
	e := Element{Norm: norm(v), Vector: make([]byte, c.vectorLen())}
	if !(e.Norm <= math.MaxFloat32) {
		return e, ErrNotFinite
	}
	switch c.Quantization {
	case Float32:
		for i, x := range v {
			binary.LittleEndian.PutUint32(e.Vector[4*i:], math.Float32bits(x/e.Norm))
		}
	case Int8:
		for _, x := range v {
			e.Range = max(e.Range, x/e.Norm, -x/e.Norm)
		}
		if e.Range == 0 {
			break
		}
		scale := maxInt8 / e.Range
		for i, x := range v {
			e.Vector[i] = byte(int8(math.Round(float64(x / e.Norm * scale))))
		}
	case Binary:
		for i, x := range v {
			if x > 0 {
				e.Vector[i/8] |= 1 << (i % 8)
			}
		}
	}
	return e, nil
}

// Dequantize returns an approximation of the element's vector. For Binary it holds only the signs.
func (c *Config) Dequantize(e Element) []float32 {
	v := make([]float32, c.Dim)
	for i := range v {
		switch c.Quantization {
		case Float32:
			v[i] = floatAt(e.Vector, i) * e.Norm
		case Int8:
			v[i] = float32(int8(e.Vector[i])) * e.Range / maxInt8 * e.Norm
		case Binary:
			v[i] = float32(e.Vector[i/8]>>(i%8)&1)*2 - 1
		}
	}
	return v
}
