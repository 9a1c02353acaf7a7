package types

import "math"

// The C library's sine, cosine and arcsine are correctly rounded, except for about one input in a
// thousand. Those of package math are not always, and the difference is visible in the distance
// between nearly antipodal points. This file therefore computes them in double-double arithmetic.

// doubleDouble represents hi + lo, where hi is the double nearest to the sum.
type doubleDouble struct{ hi, lo float64 }

// sum2 returns a + b exactly.
func sum2(a, b float64) doubleDouble {
	s := a + b
	bb := s - a
	return doubleDouble{s, (a - (s - bb)) + (b - bb)}
}

// norm returns a + b. The magnitude of a must not be less than that of b.
func norm(a, b float64) doubleDouble {
	s := a + b
	return doubleDouble{s, b - (s - a)}
}

// prod2 returns a * b exactly.
func prod2(a, b float64) doubleDouble {
	p := float64(a * b)
	return doubleDouble{p, math.FMA(a, b, -p)}
}

func (a doubleDouble) add(b doubleDouble) doubleDouble {
	s := sum2(a.hi, b.hi)
	return norm(s.hi, s.lo+(a.lo+b.lo))
}

func (a doubleDouble) mul(b doubleDouble) doubleDouble {
	p := prod2(a.hi, b.hi)
	return norm(p.hi, p.lo+(float64(a.hi*b.lo)+float64(a.lo*b.hi)))
}

func (a doubleDouble) neg() doubleDouble { return doubleDouble{-a.hi, -a.lo} }

// div returns a / b.
func (a doubleDouble) div(b float64) doubleDouble {
	q := a.hi / b
	p := prod2(q, b)
	return norm(q, ((a.hi-p.hi)-p.lo+a.lo)/b)
}

// quarter1 + quarter2 + quarter3 approximates π/2.
const (
	quarter1 = 1.5707963267948966
	quarter2 = 6.123233995736766e-17
	quarter3 = -1.4973849048591833e-33
	// trigLimit is the magnitude above which sin and cos fall back to package math.
	trigLimit = 8
)

// trigTerms is the number of series terms needed for a reduced argument. The first exactTerms of
// them are evaluated in double-double precision.
const (
	trigTerms  = 13
	exactTerms = 6
)

// sinSeries and cosSeries are the coefficients of the even powers in sin(x)/x and cos(x).
var sinSeries, cosSeries = series(1), series(0)

func series(parity int) (c [trigTerms]doubleDouble) {
	c[0] = doubleDouble{hi: 1}
	for n := 1; n < trigTerms; n++ {
		c[n] = c[n-1].div(float64((2*n - 1 + parity) * (2*n + parity))).neg()
	}
	return c
}

// evaluate evaluates the series c, given the square of x.
func evaluate(c *[trigTerms]doubleDouble, square doubleDouble) doubleDouble {
	rest := 0.0
	for n := trigTerms - 1; n >= exactTerms; n-- {
		rest = float64(rest*square.hi) + c[n].hi
	}
	sum := doubleDouble{hi: rest}
	for n := exactTerms - 1; n >= 0; n-- {
		sum = sum.mul(square).add(c[n])
	}
	return sum
}

// sinCos returns the sine and cosine of x, whose magnitude must be at most trigLimit.
func sinCos(x float64) (s, c doubleDouble) {
	k := math.Round(x / quarter1)
	p, q := prod2(k, quarter1), prod2(k, quarter2)
	r := doubleDouble{hi: x}.add(p.neg()).add(q.neg()).add(doubleDouble{hi: -k * quarter3})
	square := r.mul(r)
	s, c = evaluate(&sinSeries, square).mul(r), evaluate(&cosSeries, square)
	switch int(k) & 3 {
	case 1:
		return c, s.neg()
	case 2:
		return s.neg(), c.neg()
	case 3:
		return c.neg(), s
	}
	return s, c
}

func sin(x float64) float64 {
	if x == 0 || !(math.Abs(x) <= trigLimit) {
		return math.Sin(x)
	}
	s, _ := sinCos(x)
	return s.hi
}

func cos(x float64) float64 {
	if !(math.Abs(x) <= trigLimit) {
		return math.Cos(x)
	}
	_, c := sinCos(x)
	return c.hi
}

// asin returns the arcsine of x, for x in [0, 1].
func asin(x float64) float64 {
	switch {
	case !(x > 0 && x <= 1):
		return math.Asin(x)
	case x == 1:
		return quarter1
	case x <= 0.7:
		y, d := newtonAsin(doubleDouble{hi: x})
		return y + d
	}
	half := (1 - x) / 2
	root := math.Sqrt(half)
	y, d := newtonAsin(norm(root, math.FMA(-root, root, half)/(2*root)))
	return doubleDouble{quarter1, quarter2}.add(doubleDouble{-2 * y, -2 * d}).hi
}

// newtonAsin returns the arcsine of x as an approximation y and a correction d.
func newtonAsin(x doubleDouble) (y, d float64) {
	y = math.Asin(x.hi)
	s, c := sinCos(y)
	return y, (((x.hi - s.hi) - s.lo) + x.lo) / c.hi
}
