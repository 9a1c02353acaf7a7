// Package double formats floating-point numbers as Redis does.
package double

import (
	"math"
	"strconv"
)

// Append appends f with digits that round-trip, which are nearly always the shortest ones. Integers
// up to 2^62 have no exponent.
func Append(dst []byte, f float64) []byte { return format(dst, f, false) }

// AppendShortest is like Append, but always uses the shortest digits that are closest to f.
func AppendShortest(dst []byte, f float64) []byte { return format(dst, f, true) }

func format(dst []byte, f float64, shortest bool) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, "nan"...)
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	case f == 0:
		if math.Signbit(f) {
			return append(dst, "-0"...)
		}
		return append(dst, '0')
	case math.Abs(f) <= 1<<62 && f == math.Trunc(f):
		return strconv.AppendInt(dst, int64(f), 10)
	}
	if f < 0 {
		dst, f = append(dst, '-'), -f
	}
	var buf [18]byte
	if shortest {
		digits, exponent := shortestDigits(buf[:0], f)
		return appendDigits(dst, digits, exponent)
	}
	digits, exponent := grisuDigits(buf[:0], f)
	return appendDigits(dst, digits, exponent)
}

// appendDigits appends digits × 10^exponent: in plain notation for up to seven trailing zeros, for
// up to six decimal places, and from 0.001 to 10000, and otherwise in scientific notation with an
// unpadded exponent.
func appendDigits(dst, digits []byte, exponent int) []byte {
	n := len(digits)
	magnitude := exponent + n - 1 // of the first digit
	switch {
	case exponent >= 0 && exponent <= 7:
		dst = append(dst, digits...)
		for range exponent {
			dst = append(dst, '0')
		}
		return dst
	case exponent < 0 && (exponent > -7 || (magnitude < 4 && magnitude > -4)):
		return appendPoint(dst, digits, n+exponent)
	}
	dst = append(dst, digits[0])
	if n > 1 {
		dst = append(append(dst, '.'), digits[1:]...)
	}
	if magnitude < 0 {
		return strconv.AppendInt(append(dst, 'e', '-'), int64(-magnitude), 10)
	}
	return strconv.AppendInt(append(dst, 'e', '+'), int64(magnitude), 10)
}

// appendPoint appends digits with the decimal point before index point, which may be negative.
func appendPoint(dst, digits []byte, point int) []byte {
	if point > 0 {
		dst = append(dst, digits[:point]...)
		return append(append(dst, '.'), digits[point:]...)
	}
	dst = append(dst, '0', '.')
	for range -point {
		dst = append(dst, '0')
	}
	return append(dst, digits...)
}

// shortestDigits appends f's shortest digits to dst, such that f = digits × 10^exponent.
func shortestDigits(dst []byte, f float64) (digits []byte, exponent int) {
	var text [32]byte
	s := strconv.AppendFloat(text[:0], f, 'e', -1, 64) // d.ddde±xx
	digits = dst
	for i, c := range s {
		if c == 'e' {
			exponent, _ = strconv.Atoi(string(s[i+1:]))
			break
		}
		if c != '.' {
			digits = append(digits, c)
		}
	}
	return digits, exponent - (len(digits) - 1)
}
