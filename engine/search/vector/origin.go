package vector

import "math"

// The error of a Copy is proportional to its length, so copies cannot tell vectors apart that are
// close to each other but far from zero. Such vectors are stored as their differences from a nearby
// origin. For Cosine, origins and differences refer to the vectors scaled to length 1. A nil origin
// stands for the ordinary Copy.

// AroundOrigin returns the metric in which differences from an origin are clustered and coded. For
// vectors of length 1, the cosine distance is half of the L2 distance.
func (m Metric) AroundOrigin() Metric {
	if m == Cosine {
		return L2
	}
	return m
}

// normalizer returns the factor that scales v as the metric sees it.
func normalizer(m Metric, v []float32) float64 {
	if m != Cosine {
		return 1
	}
	if length := Norm(v); length > 0 {
		return 1 / length
	}
	return 1
}

// NewOrigin returns an origin at v.
func NewOrigin(m Metric, v []float32) []float32 {
	origin, f := make([]float32, len(v)), normalizer(m, v)
	for i, x := range v {
		origin[i] = float32(float64(x) * f)
	}
	return origin
}

// Separation returns the Euclidean distance of two origins, of which b may be nil.
func Separation(a, b []float32) float64 {
	if b == nil {
		return Norm(a)
	}
	return math.Sqrt(squaredDistance64(a, b))
}

// loadDifference is like load for f*v - origin, which may exceed the range of float32.
func (z *Quantizer) loadDifference(v []float32, f float64, origin []float32) float64 {
	if origin == nil {
		return f * z.load(v)
	}
	var squares float64
	for i, x := range v {
		d := f*float64(x) - float64(origin[i])
		squares += d * d
	}
	length := math.Sqrt(squares)
	clear(z.unit)
	if length > 0 {
		inverse := 1 / length
		for i, x := range v {
			z.unit[i] = float32((f*float64(x) - float64(origin[i])) * inverse)
		}
		rotate(z.unit, z.seed)
	}
	return length
}

// AppendDifference appends the Copy of v's difference from an origin to dst. v must be finite, and
// for Cosine it must not be zero.
func (z *Quantizer) AppendDifference(dst []byte, m Metric, v, origin []float32) []byte {
	return appendCopy(dst, z.unit, z.loadDifference(v, normalizer(m, v), origin))
}

// QueryAround is like Query, for copies that are relative to an origin.
func (z *Quantizer) QueryAround(m Metric, v, origin []float32) *Query {
	if origin == nil {
		return z.Query(m, v)
	}
	q := &Query{metric: m.AroundOrigin(), factor: 1}
	switch {
	case m == IP:
		q.set(z.unit, z.load(v))
		q.shift, q.rounding = -dot64(v, origin), 1e-11*q.length*Norm(origin)
		return q
	case m == Cosine && Norm(v) == 0:
		q.shift, q.factor = 1, 0
	case m == Cosine:
		q.factor, q.rounding = 0.5, 1e-11
	}
	q.set(z.unit, z.loadDifference(v, normalizer(m, v), origin))
	return q
}

// Move converts copies from one origin to another without the original vectors. A moved copy is
// made from the previous copy, whose error becomes its "drift": a bound on the distance between the
// vector that the copy was made from and the true one. A Move is not safe for concurrent use.
type Move struct {
	quantizer *Quantizer
	distance  float64
	offset    []float64 // rotated
	sum       []float64
}

// Move returns the Move from an origin to another, which may be nil. It shares z's buffer.
func (z *Quantizer) Move(from, to []float32) *Move {
	m := &Move{quantizer: z, distance: z.loadDifference(from, 1, to), offset: make([]float64, len(z.unit))}
	for i, x := range z.unit {
		m.offset[i] = float64(x) * m.distance
	}
	return m
}

// Append appends the moved c to dst, and returns by how much its drift has grown.
func (m *Move) Append(dst []byte, c Copy) (_ []byte, drift float64) {
	m.sum = append(m.sum[:0], m.offset...)
	c.addTo(m.sum, c.length())
	unit := m.quantizer.unit
	return appendCopy(dst, unit, normalize(unit, m.sum)), c.length()*c.angle() + m.distance*rotationError
}

// Length returns the length of the vector that c was made from.
func (c Copy) Length() float64 { return c.length() }

// Sketch is a random projection of a vector, which roughly preserves the ratios of distances.
type Sketch [16]float64

// AppendSketchedCopy is like AppendCopy, but also returns the Sketch of v as the metric sees it.
func (z *Quantizer) AppendSketchedCopy(dst []byte, m Metric, v []float32) (_ []byte, s Sketch) {
	start := len(dst)
	dst = z.AppendCopy(dst, v)
	length := Copy(dst[start:]).lengthIn(m)
	for i := range s {
		s[i] = float64(z.unit[i]) * length
	}
	return dst, s
}

// Distance returns the squared distance of two sketches, or some value above limit if it is.
func (s *Sketch) Distance(other *Sketch, limit float64) (sum float64) {
	for i := 0; i < len(s) && sum <= limit; i += 4 {
		a, b, c, d := s[i]-other[i], s[i+1]-other[i+1], s[i+2]-other[i+2], s[i+3]-other[i+3]
		sum += a*a + b*b + c*c + d*d
	}
	return sum
}
