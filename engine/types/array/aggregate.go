package array

import (
	"bytes"
	"math"
	"math/big"
	"strconv"

	"github.com/cairndb/cairn/engine/types"
)

// Redis aggregates in C's long double, which on x86-64 has this many bits of mantissa and this
// maximum exponent.
const (
	longDoubleBits   = 64
	longDoubleMaxExp = 16384
)

// Operation selects how Reduce or ReduceBits combines numbers.
type Operation uint8

// Sum, Min and Max are the operations of Reduce, and the others those of ReduceBits.
const (
	Sum Operation = iota
	Min
	Max
	And
	Or
	Xor
)

// Reduce combines the elements in r that are numbers, in the order of r. It returns the result with
// up to 17 digits, or "" if there are no numbers.
func (a *Array) Reduce(r Range, op Operation) (string, error) {
	result, x := new(big.Float).SetPrec(longDoubleBits), new(big.Float).SetPrec(longDoubleBits)
	sum := new(big.Float).SetPrec(longDoubleBits) // an addition in place would allocate
	seen, undefined := false, false
	err := a.Each(r, func(_ uint64, value []byte) bool {
		switch {
		case !parseNumber(x, value):
		case !seen, op == Min && x.Cmp(result) < 0, op == Max && x.Cmp(result) > 0:
			result, x, seen = x, result, true
		case op != Sum:
		case x.IsInf() && result.IsInf() && x.Signbit() != result.Signbit():
			undefined = true
		default:
			if result, sum = sum.Add(result, x), result; result.MantExp(nil) > longDoubleMaxExp {
				result.SetInf(result.Signbit())
			}
		}
		return !undefined
	})
	switch {
	case err != nil || !seen:
		return "", err
	case undefined:
		return "nan", nil
	case !result.IsInf():
		return result.Text('g', 17), nil
	case result.Signbit():
		return "-inf", nil
	}
	return "inf", nil
}

// ReduceBits combines the elements in r that are numbers within the range of an int64, without
// their fractions. seen is false if there are none.
func (a *Array) ReduceBits(r Range, op Operation) (result int64, seen bool, err error) {
	x := new(big.Float).SetPrec(longDoubleBits)
	lowest, highest := new(big.Float).SetInt64(math.MinInt64), new(big.Float).SetInt64(math.MaxInt64)
	err = a.Each(r, func(_ uint64, value []byte) bool {
		if !parseNumber(x, value) || x.Cmp(lowest) < 0 || x.Cmp(highest) > 0 {
			return true
		}
		switch n, _ := x.Int64(); {
		case !seen:
			result, seen = n, true
		case op == And:
			result &= n
		case op == Or:
			result |= n
		default:
			result ^= n
		}
		return true
	})
	return result, seen, err
}

// parseNumber sets x to the number in value, and reports whether there is one.
func parseNumber(x *big.Float, value []byte) bool {
	if n, ok := types.ParseInt(value); ok {
		x.SetInt64(n)
	} else if f, ok := storedAsDouble(value); ok {
		x.SetFloat64(f)
	} else if long, ok := types.ParseLongDouble(value); ok {
		x.Set(long)
	} else {
		return false
	}
	return true
}

// storedAsDouble reports whether Redis keeps a decimal as a double, in which case aggregations use
// the value of that double. Redis does so if the two lowest bits of the double are zero and the
// double prints as the same text, without an exponent.
func storedAsDouble(value []byte) (float64, bool) {
	const maxLen = 32
	if len(value) > maxLen || bytes.IndexByte(value, '.') < 0 || bytes.IndexByte(value, 'e') >= 0 {
		return 0, false
	}
	f, err := strconv.ParseFloat(string(value), 64)
	if err != nil || math.Float64bits(f)&3 != 0 {
		return 0, false
	}
	var buf [maxLen]byte
	return f, bytes.Equal(appendDecimal(buf[:0], f), value)
}
