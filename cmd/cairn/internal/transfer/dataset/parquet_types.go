package dataset

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/json"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

const (
	doubleDigits     = 15   // decimal digits that a double always preserves
	maxDecimalDigits = 1000 // as in PostgreSQL; the conversion takes more than linear time
	secondsPerDay    = 24 * 60 * 60
)

// formatter appends the text of a value that is in the PLAIN encoding. A number that JSON lacks
// becomes NaN, Infinity or -Infinity.
type formatter func(dst, value []byte) []byte

// parquetType describes the values of a column.
type parquetType struct {
	physical format.Type
	width    int  // in bytes, or 0 if it varies
	kind     Kind // Object stands for JSON of any kind
	format   formatter
	isTime   bool
	timeUnit time.Duration // of a time of day or a timestamp
	sortable bool          // a row has at most one value
}

func parquetTypeOf(e *format.SchemaElement, sortable bool) parquetType {
	t := parquetType{physical: e.Type.V, kind: Number, sortable: sortable}
	switch t.physical {
	case format.Boolean:
		t.width, t.kind, t.format = 1, Bool, appendBoolean
	case format.Int32:
		t.width, t.format = 4, appendSigned
	case format.Int64:
		t.width, t.format = 8, appendSigned
	case format.Int96:
		t.width, t.kind, t.isTime, t.format = 12, String, true, appendInt96
	case format.Float:
		t.width, t.format = 4, appendFloat32
	case format.Double:
		t.width, t.format = 8, appendFloat64
	case format.ByteArray:
		t.kind, t.format = Binary, appendBytes
	case format.FixedLenByteArray:
		if e.TypeLength.V > 0 {
			t.width, t.kind, t.format = int(e.TypeLength.V), Binary, appendBytes
		}
	}
	if !e.Type.Valid || t.format == nil || !t.annotate(e) {
		abortCorrupt("the column " + textfile.Quote(e.Name) + " has an invalid type")
	}
	return t
}

func (t *parquetType) isInteger() bool {
	return t.physical == format.Int32 || t.physical == format.Int64
}

// annotate applies the logical type, and reports whether it suits the physical one.
func (t *parquetType) annotate(e *format.SchemaElement) (valid bool) {
	isBytes := t.kind == Binary
	switch l := logicalTypeOf(e).(type) {
	case *format.StringType, *format.EnumType:
		t.kind, t.format, valid = String, appendUTF8, isBytes
	case *format.JsonType:
		t.kind, t.format, valid = Object, appendUTF8, isBytes
	case *format.UUIDType:
		t.kind, t.format, valid = String, appendUUID, t.width == 16
	case *format.Float16Type:
		t.kind, t.format, valid = Number, appendFloat16, t.width == 2
	case *format.IntType:
		if valid = t.isInteger(); !l.IsSigned {
			t.format = appendUnsigned
		}
	case *format.DecimalType:
		if t.kind, t.format = Number, decimalFormatter(int(l.Scale), isBytes); l.Precision > doubleDigits {
			t.kind = Cell // a column of cells becomes a number only if no value is rounded
		}
		valid = (isBytes || t.isInteger()) && l.Scale >= 0 && l.Scale <= min(l.Precision, maxDecimalDigits)
	case *format.DateType:
		t.kind, t.isTime, t.format, valid = String, true, appendDate, t.physical == format.Int32
	case *format.TimeType:
		if valid = t.isInteger() && l.Unit.Value != nil; valid {
			t.setTime(timeFormatter, l.Unit.Value.Duration(), l.IsAdjustedToUTC)
		}
	case *format.TimestampType:
		if valid = t.physical == format.Int64 && l.Unit.Value != nil; valid {
			t.setTime(timestampFormatter, l.Unit.Value.Duration(), l.IsAdjustedToUTC)
		}
	default:
		if valid = true; e.ConvertedType.V == deprecated.Interval {
			t.kind, t.format, valid = String, appendInterval, t.width == 12
		}
	}
	return valid
}

// setTime selects a format whose order as text is the order in time. Z sorts after the digits and
// the point, so the fraction before it must have a fixed length.
func (t *parquetType) setTime(formatterOf func(time.Duration, bool) formatter, unit time.Duration, isUTC bool) {
	shortest := formatterOf(unit, isUTC)
	t.timeUnit = unit
	if t.kind, t.isTime, t.format = String, true, shortest; !isUTC || !t.sortable {
		return
	}
	zeros := "." + strconv.Itoa(int(time.Second / unit))[1:] + "Z"
	t.format = func(dst, p []byte) []byte {
		dst, isFinite := bytes.CutSuffix(shortest(dst, p), []byte("Z"))
		if !isFinite {
			return dst
		}
		fraction := dst[bytes.LastIndexByte(dst, ':')+len(":00"):]
		return append(dst, zeros[len(fraction):]...)
	}
}

func unsignedOf(p []byte) uint64 {
	if len(p) == 4 {
		return uint64(binary.LittleEndian.Uint32(p))
	}
	return binary.LittleEndian.Uint64(p)
}

func signedOf(p []byte) int64 {
	if len(p) == 4 {
		return int64(int32(unsignedOf(p)))
	}
	return int64(unsignedOf(p))
}

func appendBytes(dst, p []byte) []byte    { return append(dst, p...) }
func appendBoolean(dst, p []byte) []byte  { return strconv.AppendBool(dst, p[0] != 0) }
func appendSigned(dst, p []byte) []byte   { return strconv.AppendInt(dst, signedOf(p), 10) }
func appendUnsigned(dst, p []byte) []byte { return strconv.AppendUint(dst, unsignedOf(p), 10) }

func appendUTF8(dst, p []byte) []byte {
	corruptIf(!utf8.Valid(p), "a string is not valid UTF-8")
	return append(dst, p...)
}

func appendUUID(dst, p []byte) []byte {
	for _, n := range [...]int{4, 2, 2, 2} {
		dst, p = append(hex.AppendEncode(dst, p[:n]), '-'), p[n:]
	}
	return hex.AppendEncode(dst, p)
}

func appendFloat64(dst, p []byte) []byte {
	return appendFloat(dst, math.Float64frombits(unsignedOf(p)), 64)
}

func appendFloat32(dst, p []byte) []byte {
	return appendFloat(dst, float64(math.Float32frombits(uint32(unsignedOf(p)))), 32)
}

func appendFloat16(dst, p []byte) []byte {
	bits := binary.LittleEndian.Uint16(p)
	exponent, mantissa := int(bits>>10&0x1f), float64(bits&0x3ff)
	switch {
	case exponent == 0x1f && mantissa != 0:
		return appendFloat(dst, math.NaN(), 32)
	case exponent == 0x1f:
		return appendFloat(dst, math.Inf(int(int16(bits))), 32)
	}
	if exponent > 0 {
		mantissa += 0x400
	}
	return appendFloat(dst, math.Copysign(math.Ldexp(mantissa, max(exponent, 1)-25), float64(int16(bits))), 32)
}

// appendFloat appends the shortest form that identifies f among the floats of its size.
func appendFloat(dst []byte, f float64, bitSize int) []byte {
	if name := NonFiniteName(f); name != "" {
		return append(dst, name...)
	}
	if bitSize == 32 {
		if math.Abs(f) >= 1e-5 && f != math.Trunc(f) {
			return strconv.AppendFloat(dst, f, 'f', -1, 32)
		}
		var digits [24]byte
		f, _ = strconv.ParseFloat(string(strconv.AppendFloat(digits[:0], f, 'e', -1, 32)), 64)
	}
	return json.AppendFloat(dst, f)
}

// NonFiniteName returns the text that stands for a number that JSON lacks, or "".
func NonFiniteName(f float64) string {
	switch {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return ""
}

func decimalFormatter(scale int, isBytes bool) formatter {
	appendUnscaled := appendSigned
	if isBytes {
		appendUnscaled = appendBigEndian
	}
	return func(dst, p []byte) []byte {
		start := len(dst)
		if dst = appendUnscaled(dst, p); scale == 0 {
			return dst
		}
		if dst[start] == '-' {
			start++
		}
		for len(dst)-start <= scale {
			dst = slices.Insert(dst, start, '0')
		}
		return slices.Insert(dst, len(dst)-scale, '.')
	}
}

// appendBigEndian appends an integer of any size in two's complement.
func appendBigEndian(dst, p []byte) []byte {
	corruptIf(len(p) == 0 || len(p) > maxDecimalDigits/2, "a decimal has an invalid size")
	for len(p) > 8 && int8(p[0]) == int8(p[1])>>7 { // only extends the sign
		p = p[1:]
	}
	if len(p) <= 8 {
		n := int64(int8(p[0]))
		for _, b := range p[1:] {
			n = n<<8 | int64(b)
		}
		return strconv.AppendInt(dst, n, 10)
	}
	n := new(big.Int).SetBytes(p)
	if int8(p[0]) < 0 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(p))))
	}
	return n.Append(dst, 10)
}

// appendInfinity appends the name that DuckDB and PostgreSQL have for an extreme date or timestamp.
func appendInfinity(dst []byte, n int64) []byte {
	if n < 0 {
		dst = append(dst, '-')
	}
	return append(dst, "infinity"...)
}

func appendDate(dst, p []byte) []byte {
	days := signedOf(p)
	if max(days, -days) == math.MaxInt32 {
		return appendInfinity(dst, days)
	}
	return time.Unix(days*secondsPerDay, 0).UTC().AppendFormat(dst, time.DateOnly)
}

func timeFormatter(unit time.Duration, isUTC bool) formatter {
	day := int64(24 * time.Hour / unit)
	return func(dst, p []byte) []byte {
		n := signedOf(p)
		corruptIf(n < 0 || n > day, "a time of day is out of range")
		if n == day {
			dst = append(dst, "24:00:00"...)
		} else {
			dst = time.Unix(0, n*int64(unit)).UTC().AppendFormat(dst, "15:04:05.999999999")
		}
		if isUTC {
			dst = append(dst, 'Z')
		}
		return dst
	}
}

func timestampFormatter(unit time.Duration, isUTC bool) formatter {
	perSecond := int64(time.Second / unit)
	return func(dst, p []byte) []byte {
		n := signedOf(p)
		if max(n, -n) == math.MaxInt64 {
			return appendInfinity(dst, n)
		}
		return appendTimestamp(dst, time.Unix(n/perSecond, n%perSecond*int64(unit)), isUTC)
	}
}

func appendTimestamp(dst []byte, t time.Time, isUTC bool) []byte {
	if dst = t.UTC().AppendFormat(dst, time.RFC3339Nano); isUTC {
		return dst
	}
	return dst[:len(dst)-len("Z")]
}

// appendInt96 appends a timestamp of nanoseconds and a Julian day. It has no zone, because Spark
// writes UTC and Impala local time.
func appendInt96(dst, p []byte) []byte {
	const unixEpoch = 2440588
	return appendTimestamp(dst, time.Unix((signedOf(p[8:])-unixEpoch)*secondsPerDay, signedOf(p[:8])), false)
}

// appendInterval appends months, days and milliseconds as an ISO 8601 duration.
func appendInterval(dst, p []byte) []byte {
	seconds := strconv.FormatFloat(float64(unsignedOf(p[8:]))/1000, 'f', -1, 64)
	return fmt.Appendf(dst, "P%dM%dDT%sS", unsignedOf(p[:4]), unsignedOf(p[4:8]), seconds)
}
