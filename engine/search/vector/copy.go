package vector

import (
	"encoding/binary"
	"math"
	"slices"
)

// Copy is a rotated vector with 8 bits for each element:
//
//	length float64 | scale float32 | error float32 | Padded(dim) elements int8
//
// The elements times the scale are a unit vector, which deviates from the true direction by an
// angle of at most error. The length is kept apart so that no finite vector overflows. A zero
// vector is all zeros.
type Copy []byte

const copyHeader = 16

// CopySize returns the size in bytes of the Copy of a vector of dimension dim.
func CopySize(dim int) int { return copyHeader + Padded(dim) }

func (c Copy) length() float64  { return math.Float64frombits(binary.LittleEndian.Uint64(c)) }
func (c Copy) scale() float64   { return float64(float32At(c[8:])) }
func (c Copy) angle() float64   { return float64(float32At(c[12:])) }
func (c Copy) elements() []byte { return c[copyHeader:] }

// lengthIn returns the vector's length as the metric sees it.
func (c Copy) lengthIn(m Metric) float64 {
	if m == Cosine && c.length() > 0 {
		return 1
	}
	return c.length()
}

// addTo adds the vector, resized to the given length, to sum.
func (c Copy) addTo(sum []float64, length float64) {
	f := length * c.scale()
	for i, b := range c.elements()[:len(sum)] {
		sum[i] += f * signed[b]
	}
}

// signed maps an element's byte to its value. The lookup is faster than a conversion instruction.
var signed = func() (t [256]float64) {
	for i := range t {
		t[i] = float64(int8(i))
	}
	return t
}()

func float32At(b []byte) float32 { return math.Float32frombits(binary.LittleEndian.Uint32(b)) }

func putFloat32(b []byte, x float64) {
	x = min(max(x, -math.MaxFloat32), math.MaxFloat32)
	binary.LittleEndian.PutUint32(b, math.Float32bits(float32(x)))
}

// Quantizer makes copies and queries. Only those with the same dimension and seed can be compared.
// It is not safe for concurrent use.
type Quantizer struct {
	seed uint64
	unit []float32
}

// NewQuantizer returns a Quantizer for vectors of dimension dim, whose rotation depends on seed.
func NewQuantizer(dim int, seed uint64) *Quantizer {
	return &Quantizer{seed: seed, unit: make([]float32, Padded(dim))}
}

// load sets z.unit to the rotated direction of v, and returns the length of v.
func (z *Quantizer) load(v []float32) float64 {
	length := Norm(v)
	clear(z.unit)
	if length > 0 {
		f := 1 / length
		for i, x := range v {
			z.unit[i] = float32(float64(x) * f)
		}
		rotate(z.unit, z.seed)
	}
	return length
}

// AppendCopy appends the Copy of v, which must be finite, to dst.
func (z *Quantizer) AppendCopy(dst []byte, v []float32) []byte {
	return appendCopy(dst, z.unit, z.load(v))
}

// Query prepares v, which must be finite, for comparisons with copies.
func (z *Quantizer) Query(m Metric, v []float32) *Query {
	q := &Query{metric: m, factor: 1}
	q.set(z.unit, z.load(v))
	return q
}

func appendCopy(dst []byte, unit []float32, length float64) []byte {
	start := len(dst)
	dst = slices.Grow(dst, copyHeader+len(unit))[:start+copyHeader+len(unit)]
	c := Copy(dst[start:])
	scale, angle := quantize(c.elements(), unit, math.MaxInt8, math.Inf(1))
	binary.LittleEndian.PutUint64(c, math.Float64bits(length))
	putFloat32(c[8:], scale)
	putFloat32(c[12:], angle)
	return dst
}

// quantize rounds a multiple of unit to integers of magnitude up to limit, with a factor of at most
// maxFactor. It returns the scale that makes dst a unit vector, and a bound on the angle between
// that unit vector and the vector before its rotation.
func quantize[T byte | int16](dst []T, unit []float32, limit, maxFactor float64) (scale, angle float64) {
	var largest uint32
	for _, x := range unit {
		largest = max(largest, math.Float32bits(x)&^(1<<31))
	}
	if largest == 0 {
		clear(dst)
		return 0, 0
	}
	factor := min(limit/float64(math.Float32frombits(largest)), maxFactor)
	var squares, errs float64
	for i, x := range unit {
		exact := float64(x) * factor
		rounded := math.RoundToEven(exact)
		dst[i] = T(int32(rounded))
		squares += rounded * rounded
		errs += (rounded - exact) * (rounded - exact)
	}
	// Seen from the origin, a ball of radius r at distance d has the angular radius asin(r/d).
	return 1 / math.Sqrt(squares), math.Asin(min(math.Sqrt(errs/squares), 1)) + rotationError
}

// Query is a rotated vector with 16 bits for each element. It is safe for concurrent use.
type Query struct {
	metric               Metric
	elements             []int16
	length, scale, angle float64 // as in a Copy
	// A distance in metric becomes the caller's distance d as shift + factor*d, give or take
	// rounding. These differ from 0, 1 and 0 only for a query that is relative to an origin.
	shift, factor, rounding float64
}

func (q *Query) set(unit []float32, length float64) {
	if q.elements == nil {
		q.elements = make([]int16, len(unit))
	}
	// The limit keeps the product with the longest possible copy within 32 bits.
	maxFactor := 0.99 * math.MaxInt32 / (math.MaxInt8 * math.Sqrt(float64(len(unit))))
	q.scale, q.angle = quantize(q.elements, unit, math.MaxInt16, maxFactor)
	q.length = length
	if q.metric == Cosine && length > 0 {
		q.length = 1
	}
}

func (q *Query) cosine(c Copy) float64 {
	return float64(dot(q.elements, c.elements())) * q.scale * c.scale()
}

// distance returns the distance to a vector of the given length at the given angle.
func (q *Query) distance(length, cosine float64) float64 {
	switch q.metric {
	case L2:
		return q.length*q.length + length*length - 2*q.length*length*cosine
	case IP:
		return 1 - q.length*length*cosine
	}
	return 1 - cosine
}

// Estimate returns the approximate Distance to the vector that c was made from.
func (q *Query) Estimate(c Copy) float64 {
	return q.shift + q.factor*q.distance(c.length(), q.cosine(c))
}

// Bounds returns an interval that, once rounded to float32, always contains the Distance to the
// vector that c was made from.
func (q *Query) Bounds(c Copy) (lo, hi float64) { return q.Interval(c, 0, true) }

// LikelyBounds is like Bounds, but its interval is narrower, and fails to contain the distance in
// about one case of 15,000. Bounds allows for a rounding error that points straight at the query,
// whereas after the rotation its direction is random.
func (q *Query) LikelyBounds(c Copy) (lo, hi float64) { return q.Interval(c, 0, false) }

// Interval is like Bounds if certain is set, and otherwise like LikelyBounds, for a copy that was
// made from a vector up to drift away from the true one. See Move.
func (q *Query) Interval(c Copy, drift float64, certain bool) (lo, hi float64) {
	const deviations = 4
	share := 1.0
	if !certain {
		share = deviations / math.Sqrt(float64(len(q.elements)))
	}
	cosine, length := q.cosine(c), c.length()
	var margin float64
	if length > 0 && q.length > 0 {
		// |cos(a+e) - cos(a)| <= e sin(a) + e²/2. The constants cover the rounding of the scale.
		e := q.angle + c.angle()
		if q.metric == Cosine {
			e += 2 * drift // the true vector has length 1
		}
		margin = share*e*math.Sqrt(math.Abs(1-cosine*cosine)+1e-6) + e*e/2 + 2e-7
	}
	lo, hi = q.distance(length, cosine+margin), q.distance(length, cosine-margin)
	var extra float64
	switch q.metric {
	case L2:
		extra = 1e-10 * (q.length*q.length + length*length)
		if drift > 0 {
			extra += drift * (2*share*math.Sqrt(max(hi, 0)+extra) + drift)
		}
	case IP:
		extra = share * drift * q.length
	}
	return q.shift + q.factor*(lo-extra) - q.rounding, q.shift + q.factor*(hi+extra) + q.rounding
}
