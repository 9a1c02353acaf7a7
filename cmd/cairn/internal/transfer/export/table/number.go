package table

import (
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/cairndb/cairn/engine/json"
)

// A number in a document only has to keep its value. A field of a hash is text, and could be a code
// such as 007, 1.10 or 12E3, so it must have a notation that its type can print.

// number is a number in the syntax of JSON.
type number struct {
	whole, fraction string // digits
	exponent        bool
}

func cutDigits(text string) (digits, rest string) {
	n := 0
	for n < len(text) && text[n] >= '0' && text[n] <= '9' {
		n++
	}
	return text[:n], text[n:]
}

// splitNumber does not check the digits of an exponent.
func splitNumber(v value) (n number, ok bool) {
	var rest string
	n.whole, rest = cutDigits(strings.TrimPrefix(v.text, "-"))
	rest, hasPoint := strings.CutPrefix(rest, ".")
	n.fraction, rest = cutDigits(rest)
	n.exponent = rest != "" && (rest[0] == 'e' || rest[0] == 'E')
	return n, (v.kind == kindCell || v.kind == kindNumeric || v.kind == kindNumber) &&
		(n.whole == "0" || n.whole != "" && n.whole[0] != '0') && hasPoint == (n.fraction != "") && (rest == "" || n.exponent)
}

func (n number) significant() string { return strings.Trim(n.whole+n.fraction, "0") }

func toInt64(v value) (parquet.Value, bool) {
	_, ok := splitNumber(v)
	n, err := strconv.ParseInt(v.text, 10, 64)
	return parquet.Int64Value(n), ok && err == nil && v.text != "-0"
}

func toUint64(v value) (parquet.Value, bool) {
	_, ok := splitNumber(v)
	n, err := strconv.ParseUint(v.text, 10, 64)
	return parquet.Int64Value(int64(n)), ok && err == nil
}

func toFloat(v value) (parquet.Value, bool) {
	f, _ := strconv.ParseFloat(v.text, 32)
	return parquet.FloatValue(float32(f)), v.kind == kindFloat32
}

// nonFinite has the names that DuckDB, PostgreSQL, Python and R write.
var nonFinite = []string{"NaN", "nan", "inf", "-inf", "Inf", "-Inf", "Infinity", "-Infinity", "infinity", "-infinity"}

func isNonFinite(v value) bool { return slices.Contains(nonFinite, v.text) }

func toDouble(v value) (parquet.Value, bool) {
	n, ok := splitNumber(v)
	f, err := strconv.ParseFloat(v.text, 64)
	switch {
	case !ok && v.inHash():
		ok = isNonFinite(v)
	case !ok || err != nil, !n.exponent && math.Abs(f) > 1<<53 && n.fraction != "0":
		ok = false
	case v.kind != kindCell:
		shortest, _ := splitNumber(value{kindNumber, strconv.FormatFloat(f, 'e', -1, 64)})
		ok = n.significant() == shortest.significant()
	case n.exponent:
		ok = v.text == string(json.AppendFloat(nil, f)) || v.text == strconv.FormatFloat(f, 'e', -1, 64)
	default:
		ok = strings.TrimSuffix(v.text, ".0") == strconv.FormatFloat(f, 'f', -1, 64)
	}
	return parquet.DoubleValue(f), ok
}

// Decimal digits that fit 8 and 16 bytes. Most readers convert longer decimals to doubles.
const (
	shortPrecision = 18
	longPrecision  = 38
)

// decimal finds the DECIMAL type that holds all values of a column.
type decimal struct {
	whole, scale int // the largest numbers of digits
	seen         bool
	uneven       bool // the scales differ
	cells        bool // so padding with zeros would lose information
	rejected     bool
}

func (d *decimal) observe(v value, inHash bool) {
	n, ok := splitNumber(v)
	d.uneven = d.uneven || d.seen && len(n.fraction) != d.scale
	d.seen, d.cells = true, d.cells || inHash
	d.whole, d.scale = max(d.whole, len(strings.TrimPrefix(n.whole, "0"))), max(d.scale, len(n.fraction))
	d.rejected = d.rejected || !ok || n.exponent || d.uneven && d.cells || d.whole+d.scale > longPrecision ||
		v.text[0] == '-' && n.significant() == ""
}

func (d *decimal) unscaled(v value) string {
	whole, fraction, _ := strings.Cut(v.text, ".")
	return whole + fraction + strings.Repeat("0", d.scale-len(fraction))
}

func (d *decimal) scalarType() scalarType {
	if d.whole+d.scale <= shortPrecision {
		return exactType(parquet.Decimal(d.scale, shortPrecision, parquet.Int64Type), func(v value) (parquet.Value, bool) {
			n, err := strconv.ParseInt(d.unscaled(v), 10, 64)
			return parquet.Int64Value(n), err == nil
		})
	}
	const size = 16
	modulus := new(big.Int).Lsh(big.NewInt(1), 8*size) // yields the two's complement
	return exactType(parquet.Decimal(d.scale, longPrecision, parquet.FixedLenByteArrayType(size)), func(v value) (parquet.Value, bool) {
		n, ok := new(big.Int).SetString(d.unscaled(v), 10)
		return parquet.FixedLenByteArrayValue(n.Mod(n, modulus).FillBytes(make([]byte, size))), ok
	})
}
