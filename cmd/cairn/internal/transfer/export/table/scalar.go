package table

import (
	"encoding/binary"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// scalarType is a Parquet type for single values.
type scalarType struct {
	node parquet.Node
	// convert reports false unless the type represents the value exactly.
	convert func(v value) (parquet.Value, bool)
	// notation has the parts of the values' text that the type determines, and class selects the
	// rest.
	notation dataset.Notation
	class    class
}

type class uint8

const (
	classExact class = iota // a value has only one text
	classFloat
	classTime
)

func exactType(node parquet.Node, convert func(value) (parquet.Value, bool)) scalarType {
	return scalarType{node: node, convert: convert}
}

func timeType(node parquet.Node, layout, zone string, convert func(value) (parquet.Value, bool)) scalarType {
	return scalarType{node, convert, dataset.Notation{Space: layout == time.DateTime, Zone: zone}, classTime}
}

// scalarTypes lists the types without parameters, in order of preference. Each notation is a type
// of its own, so that a column with both "true" and "TRUE" remains text.
var scalarTypes = func() []scalarType {
	all := []scalarType{
		exactType(parquet.Int(64), toInt64), exactType(parquet.Uint(64), toUint64),
		exactType(parquet.Leaf(parquet.FloatType), toFloat), {node: parquet.Leaf(parquet.DoubleType), convert: toDouble, class: classFloat},
		booleanType("true", "false"), booleanType("True", "False"), booleanType("TRUE", "FALSE"),
		exactType(parquet.Date(), toDate), timeOfDayType(""), timeOfDayType("Z"), exactType(parquet.IntervalNode(), toInterval),
	}
	for _, layout := range []string{"2006-01-02T15:04:05", time.DateTime} {
		for _, zone := range []string{"", "Z", "+00", "+00:00"} {
			all = append(all, timestampType(layout, zone, parquet.Microsecond), timestampType(layout, zone, parquet.Nanosecond))
		}
	}
	return all
}()

// These types accept every value.
var (
	textType   = exactType(parquet.String(), toBytes)
	binaryType = exactType(parquet.Leaf(parquet.ByteArrayType), toBytes)
	jsonType   = exactType(parquet.JSON(), func(v value) (parquet.Value, bool) { return parquet.ByteArrayValue(v.json()), true })
)

func toBytes(v value) (parquet.Value, bool) { return parquet.ByteArrayValue([]byte(v.text)), true }

func booleanType(yes, no string) scalarType {
	return scalarType{parquet.Leaf(parquet.BooleanType), func(v value) (parquet.Value, bool) {
		return parquet.BooleanValue(v.text == yes), (v.kind == kindCell || v.kind == kindBool) && (v.text == yes || v.text == no)
	}, dataset.Notation{Words: map[string]string{"true": yes, "false": no}}, classExact}
}

func (v value) mayBeTime() bool { return v.kind == kindCell || v.kind == kindString }

// infinity returns the sign of an infinite date or timestamp, or 0. DuckDB stores these as the
// largest integer and its negation.
func (v value) infinity() int64 {
	switch {
	case !v.mayBeTime():
	case v.text == "infinity":
		return 1
	case v.text == "-infinity":
		return -1
	}
	return 0
}

// parseTime parses a layout, an optional fraction of a second, and the literal zone. time.Parse
// alone would accept an hour of one digit, and drop the digits after the ninth.
func parseTime(v value, layout, zone string, unit time.Duration) (t time.Time, ok bool) {
	text, hasZone := strings.CutSuffix(v.text, zone)
	whole, fraction, _ := strings.Cut(text, ".")
	if !v.mayBeTime() || !hasZone || len(whole) != len(layout) || len(fraction) > 9 || strings.Contains(text, ",") {
		return t, false
	}
	t, err := time.Parse(layout, text)
	return t, err == nil && t.Nanosecond()%int(unit) == 0
}

func toDate(v value) (parquet.Value, bool) {
	const secondsPerDay = 24 * 60 * 60
	if sign := v.infinity(); sign != 0 {
		return parquet.Int32Value(int32(sign) * math.MaxInt32), true
	}
	t, ok := parseTime(v, time.DateOnly, "", time.Second)
	return parquet.Int32Value(int32(t.Unix() / secondsPerDay)), ok
}

func timeOfDayType(zone string) scalarType {
	return timeType(parquet.TimeAdjusted(parquet.Microsecond, zone != ""), time.TimeOnly, zone, func(v value) (parquet.Value, bool) {
		t, ok := parseTime(v, time.TimeOnly, zone, time.Microsecond)
		return parquet.Int64Value(t.AddDate(1970, 0, 0).UnixMicro()), ok
	})
}

func timestampType(layout, zone string, unit parquet.TimeUnit) scalarType {
	return timeType(parquet.TimestampAdjusted(unit, zone != ""), layout, zone, func(v value) (parquet.Value, bool) {
		if sign := v.infinity(); sign != 0 {
			return parquet.Int64Value(sign * math.MaxInt64), true
		}
		t, ok := parseTime(v, layout, zone, unit.Duration())
		if unit.Duration() == time.Microsecond {
			return parquet.Int64Value(t.UnixMicro()), ok
		}
		return parquet.Int64Value(t.UnixNano()), ok && time.Unix(0, t.UnixNano()).Equal(t)
	})
}

// interval matches months, days and seconds only in the form that cairn load stores.
var interval = regexp.MustCompile(`^P(0|[1-9]\d*)M(0|[1-9]\d*)DT(0|[1-9]\d*)(?:\.(\d{0,2}[1-9]))?S$`)

func toInterval(v value) (parquet.Value, bool) {
	m := interval.FindStringSubmatch(v.text)
	if m == nil || !v.mayBeTime() {
		return parquet.Value{}, false
	}
	var p []byte
	for _, digits := range []string{m[1], m[2], m[3] + (m[4] + "000")[:3]} {
		n, err := strconv.ParseUint(digits, 10, 32)
		if err != nil {
			return parquet.Value{}, false
		}
		p = binary.LittleEndian.AppendUint32(p, uint32(n))
	}
	return parquet.FixedLenByteArrayValue(p), true
}
