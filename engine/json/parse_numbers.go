package json

import (
	"encoding/binary"
	"math"
	"strconv"
)

const invalidNumber = "invalid number"

// scanDigits appends the digits that start at text[i] to n, which may overflow.
func scanDigits(text []byte, i int, n uint64) (_ uint64, next int) {
	for ; uint(i) < uint(len(text)) && text[i]-'0' <= 9; i++ {
		n = n*10 + uint64(text[i]-'0')
	}
	return n, i
}

// exactDigits is the number of decimal digits that a float64 always represents exactly.
const exactDigits = 15

var powersOfTen = [exactDigits + 1]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15}

// number parses a number. As in Redis, -0 and integers that exceed 64 bits become floats.
func (p *parser) number(start int) int {
	first, negative := start, p.text[start] == '-'
	if negative {
		first++
	}
	n, i := scanDigits(p.text, first, 0)
	count, decimals := i-first, 0
	if count == 0 {
		return p.unexpected(i, invalidNumber, eofInValue)
	}
	if count > 1 && p.text[first] == '0' {
		return p.fail(first+1, invalidNumber)
	}
	if p.at(i) == '.' {
		point := i
		n, i = scanDigits(p.text, i+1, n)
		if decimals = i - point - 1; decimals == 0 {
			return p.unexpected(i, invalidNumber, eofInValue)
		}
	}
	switch {
	case p.at(i)|0x20 == 'e':
		return p.exponent(start, i+1)
	case count+decimals > exactDigits:
		if decimals == 0 {
			if v := integer(p.text[first:i], n, negative); v.Exists() {
				p.out = v.appendHeader(p.out)
				return i
			}
		}
		return p.anyFloat(start, i)
	case decimals > 0 || negative && n == 0:
		f := float64(n) / powersOfTen[decimals] // both are exact, so the quotient is rounded once
		if negative {
			f = -f
		}
		p.appendFloat(f)
	case negative:
		p.out = binary.AppendVarint(append(p.out, tagInt), -int64(n))
	default:
		p.out = binary.AppendVarint(append(p.out, tagInt), int64(n))
	}
	return i
}

// exponent parses the rest of the number that begins at start. i is the position after its "e".
func (p *parser) exponent(start, i int) int {
	if p.at(i) == '+' || p.at(i) == '-' {
		i++
	}
	_, end := scanDigits(p.text, i, 0)
	if end == i {
		return p.unexpected(i, invalidNumber, eofInValue)
	}
	return p.anyFloat(start, end)
}

// anyFloat converts text[start:end], which has the syntax of a number, to a float.
func (p *parser) anyFloat(start, end int) int {
	f, err := strconv.ParseFloat(string(p.text[start:end]), 64)
	if err != nil {
		return p.fail(end-1, "number out of range")
	}
	p.appendFloat(f)
	return end
}

func (p *parser) appendFloat(f float64) {
	p.out = binary.LittleEndian.AppendUint64(append(p.out, tagFloat), math.Float64bits(f))
}

// integer returns the integer with the digits, whose value modulo 2^64 is n. It is Invalid if it
// fits neither an int64 nor a uint64.
func integer(digits []byte, n uint64, negative bool) Value {
	const largest = "18446744073709551615"
	switch {
	case len(digits) > len(largest), len(digits) == len(largest) && string(digits) > largest:
		return Value{}
	case !negative:
		return UintValue(n)
	case n > -math.MinInt64:
		return Value{}
	}
	return IntValue(int64(-n))
}
