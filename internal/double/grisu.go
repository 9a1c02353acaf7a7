package double

import (
	"math"
	"math/big"
	"math/bits"
	"sync"
)

// This file implements Grisu2, from Florian Loitsch's "Printing Floating-Point Numbers Quickly and
// Accurately with Integers" (PLDI 2010). Its digits always parse back to the same double, but in
// rare cases they are not the shortest or the closest ones, which strconv returns. Redis prints
// doubles with Grisu2, so the parameters below determine whether the replies are the same text.

const (
	// The table of powers covers 10^firstPower to 10^lastPower.
	firstPower, lastPower, powerStep = -348, 340, 8
	// maxFractionBits leaves room to multiply a fixed-point fraction by 10.
	maxFractionBits = 60
)

// power is 10^decimal, rounded to mantissa × 2^binary with the mantissa's top bit set.
type power struct {
	mantissa        uint64
	binary, decimal int
}

var powersOfTen = sync.OnceValue(func() (table []power) {
	for k := firstPower; k <= lastPower; k += powerStep {
		exact := new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(k, -k))), nil))
		if k < 0 {
			exact.Inv(exact)
		}
		rounded := new(big.Float).SetPrec(64).SetRat(exact)
		binary := rounded.MantExp(nil) - 64
		mantissa, _ := rounded.SetMantExp(rounded, -binary).Uint64()
		table = append(table, power{mantissa, binary, k})
	}
	return table
})

// scaleFor returns the smallest power whose product with a 64-bit mantissa × 2^exponent has at most
// maxFractionBits fraction bits, and the number of those bits.
func scaleFor(exponent int) (p power, fractionBits int) {
	table := powersOfTen()
	// 3/10 approximates log10(2). The estimate is never too high.
	for i := max(0, (-exponent*3/10-firstPower)/powerStep-3); ; i++ {
		if fractionBits = -(exponent + table[i].binary + 64); fractionBits <= maxFractionBits {
			return table[i], fractionBits
		}
	}
}

// times returns the upper half of the product with a mantissa, rounded.
func (p power) times(mantissa uint64) uint64 {
	high, low := bits.Mul64(mantissa, p.mantissa)
	return high + low>>63
}

// roundingInterval returns a finite, positive f and the midpoints to its two neighbors, all in
// units of 2^exponent. The top bit of upper is set.
func roundingInterval(f float64) (lower, value, upper uint64, exponent int) {
	const fractionBits, bias = 52, 1075
	raw := math.Float64bits(f)
	value, exponent = raw&(1<<fractionBits-1), 1-bias
	if biased := int(raw >> fractionBits); biased > 0 {
		value, exponent = value|1<<fractionBits, biased-bias
	}
	shift := bits.LeadingZeros64(value)
	above := uint64(1) << (shift - 1)
	below := above
	if value == 1<<fractionBits { // doubles are twice as dense below a power of two
		below /= 2
	}
	value <<= shift
	return value - below, value, value + above, exponent - shift
}

// grisuDigits appends digits to an empty dst such that digits × 10^exponent parses as f, which must
// be finite and positive.
func grisuDigits(dst []byte, f float64) (digits []byte, exponent int) {
	lower, value, upper, binary := roundingInterval(f)
	scale, point := scaleFor(binary)
	// The interval shrinks by the products' error, so that every number in it parses as f.
	upper = scale.times(upper) - 1
	width, target := upper-(scale.times(lower)+1), upper-scale.times(value)

	// Emit the digits of upper until the rest is so small that dropping it stays in the interval.
	one := uint64(1) << point
	whole, fraction := uint32(upper>>point), upper&(one-1)
	digits, exponent = dst, -scale.decimal
	place := uint32(1)
	for place <= whole/10 {
		place *= 10
		exponent++
	}
	for ; place > 0; place, exponent = place/10, exponent-1 {
		digits, whole = append(digits, '0'+byte(whole/place)), whole%place
		if rest := uint64(whole)<<point + fraction; rest <= width {
			return approach(digits, rest, uint64(place)<<point, target, width), exponent
		}
	}
	for ; ; exponent-- {
		fraction, width, target = fraction*10, width*10, target*10
		digits, fraction = append(digits, '0'+byte(fraction>>point)), fraction&(one-1)
		if fraction < width {
			return approach(digits, fraction, one, target, width), exponent
		}
	}
}

// approach lowers the last digit, which is worth step, while that brings the number closer to the
// double. rest, target and width are the distances from the interval's upper end down to the
// number, the double and the interval's lower end.
func approach(digits []byte, rest, step, target, width uint64) []byte {
	for rest < target && width-rest >= step && (rest+step < target || target-rest > rest+step-target) {
		digits[len(digits)-1]--
		rest += step
	}
	return digits
}
