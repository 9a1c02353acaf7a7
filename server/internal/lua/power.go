package lua

import "math"

// Pow returns x^y as C's pow does, rounded from a result of more than 64 bits. Scripts can observe
// the digits, and math.Pow has an error of many ulps for large y.
func Pow(x, y float64) float64 {
	switch {
	case y == 2:
		return x * x
	case y == 0.5 && x >= 0:
		return math.Sqrt(x)
	case x == 0 || x == 1 || y == 0 || x-x != 0 || y-y != 0 || x < 0 && y != math.Trunc(y):
		if power := math.Pow(x, y); power == power {
			return power
		}
		return nanPower(x, y)
	}
	size := math.Abs(x)
	var power float64
	if n := math.Abs(y); n <= 32 && n == math.Trunc(n) && size > 1e-9 && size < 1e9 {
		power = intPower(size, int(n), y < 0)
	} else {
		power = expWide(logWide(size).times(wide{hi: y}))
	}
	if x < 0 && math.Mod(y, 2) != 0 {
		return -power
	}
	return power
}

// nanPower returns the NaN that glibc's pow returns on x86. Scripts can print its sign.
func nanPower(x, y float64) float64 {
	switch {
	case math.IsNaN(x) && math.Abs(math.Mod(y, 2)) == 1:
		return math.Abs(x)
	case math.IsNaN(x):
		return x
	case math.IsNaN(y):
		return y
	}
	return math.Copysign(math.NaN(), -1)
}

// wide is a double-double number with about 100 bits of precision: hi, and the remainder lo.
type wide struct{ hi, lo float64 }

// sum returns a + b. a must have the larger magnitude.
func sum(a, b float64) wide {
	s := a + b
	return wide{s, b - (s - a)}
}

func (a wide) plus(b wide) wide {
	s := a.hi + b.hi
	part := s - a.hi
	rest := (a.hi - (s - part)) + (b.hi - part)
	return sum(s, rest+(a.lo+b.lo))
}

func (a wide) times(b wide) wide {
	p := a.hi * b.hi
	return sum(p, math.FMA(a.hi, b.hi, -p)+(float64(a.hi*b.lo)+float64(a.lo*b.hi)))
}

func (a wide) scaled(by float64) wide { return wide{a.hi * by, a.lo * by} } // by a power of two

// intPower returns x^n, or its inverse, by repeated squaring.
func intPower(x float64, n int, inverse bool) float64 {
	result, square := wide{hi: 1}, wide{hi: x}
	for ; n > 0; n >>= 1 {
		if n&1 != 0 {
			result = result.times(square)
		}
		square = square.times(square)
	}
	if !inverse {
		return result.hi
	}
	q := 1 / result.hi
	return q + q*(math.FMA(-q, result.hi, 1)-q*result.lo)
}

var ln2 = wide{math.Ln2, 2.3190468138462996e-17}

// expSeries returns e^x for a small x.
func expSeries(x wide) wide {
	const halvings = 9
	x = x.scaled(1.0 / (1 << halvings))
	result := wide{hi: 1}
	for n := 9.0; n > 0; n-- { // Horner's rule: 1 + x/n * (remaining terms)
		q := 1 / n
		inverse := wide{q, q * math.FMA(-q, n, 1)}
		result = wide{hi: 1}.plus(x.times(inverse).times(result))
	}
	for range halvings {
		result = result.times(result)
	}
	return result
}

func expWide(x wide) float64 {
	if x.hi > 710 {
		return math.Inf(1)
	} else if x.hi < -746 {
		return 0
	}
	k := math.Round(x.hi / math.Ln2)
	result := expSeries(x.plus(ln2.times(wide{hi: -k})))
	return math.Ldexp(result.hi, int(k))
}

// logWide improves the logarithm of a float64 by one step of Newton's method.
func logWide(x float64) wide {
	fraction, exponent := math.Frexp(x)
	if fraction < math.Sqrt2/2 {
		fraction *= 2
		exponent--
	}
	guess := math.Log(fraction)
	rest := expSeries(wide{hi: -guess}).times(wide{hi: fraction}).plus(wide{hi: -1})
	// log(1+rest) is rest - rest^2/2, and rest is tiny.
	return ln2.times(wide{hi: float64(exponent)}).plus(wide{hi: guess}).plus(rest)
}
