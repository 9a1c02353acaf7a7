package table

import (
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
)

// scalarType is a Parquet type for single values.
type scalarType struct {
	node parquet.Node
	// convert reports false unless the type represents the value exactly.
	convert func(v value) (parquet.Value, bool)
}

// scalarTypes lists the types without parameters, in order of preference. Each notation is a type
// of its own, so that a column with both "true" and "TRUE" remains text.
var scalarTypes = func() []scalarType {
	all := []scalarType{
		{parquet.Int(64), toInt64}, {parquet.Uint(64), toUint64},
		{parquet.Leaf(parquet.FloatType), toFloat}, {parquet.Leaf(parquet.DoubleType), toDouble},
		booleanType("true", "false"), booleanType("True", "False"), booleanType("TRUE", "FALSE"),
		{parquet.Date(), toDate}, timeOfDayType(""), timeOfDayType("Z"),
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
	textType   = scalarType{parquet.String(), toBytes}
	binaryType = scalarType{parquet.Leaf(parquet.ByteArrayType), toBytes}
	jsonType   = scalarType{parquet.JSON(), func(v value) (parquet.Value, bool) { return parquet.ByteArrayValue(v.json()), true }}
)

func toBytes(v value) (parquet.Value, bool) { return parquet.ByteArrayValue([]byte(v.text)), true }

func booleanType(yes, no string) scalarType {
	return scalarType{parquet.Leaf(parquet.BooleanType), func(v value) (parquet.Value, bool) {
		return parquet.BooleanValue(v.text == yes), (v.kind == kindCell || v.kind == kindBool) && (v.text == yes || v.text == no)
	}}
}

// parseTime parses a layout, an optional fraction of a second, and the literal zone. time.Parse
// alone would accept an hour of one digit, and drop the digits after the ninth.
func parseTime(v value, layout, zone string, unit time.Duration) (t time.Time, ok bool) {
	text, hasZone := strings.CutSuffix(v.text, zone)
	whole, fraction, _ := strings.Cut(text, ".")
	if v.kind != kindCell && v.kind != kindString || !hasZone || len(whole) != len(layout) || len(fraction) > 9 {
		return t, false
	}
	t, err := time.Parse(layout, text)
	return t, err == nil && t.Nanosecond()%int(unit) == 0
}

func toDate(v value) (parquet.Value, bool) {
	const secondsPerDay = 24 * 60 * 60
	t, ok := parseTime(v, time.DateOnly, "", time.Second)
	return parquet.Int32Value(int32(t.Unix() / secondsPerDay)), ok
}

func timeOfDayType(zone string) scalarType {
	return scalarType{parquet.TimeAdjusted(parquet.Microsecond, zone != ""), func(v value) (parquet.Value, bool) {
		t, ok := parseTime(v, time.TimeOnly, zone, time.Microsecond)
		return parquet.Int64Value(t.AddDate(1970, 0, 0).UnixMicro()), ok
	}}
}

func timestampType(layout, zone string, unit parquet.TimeUnit) scalarType {
	return scalarType{parquet.TimestampAdjusted(unit, zone != ""), func(v value) (parquet.Value, bool) {
		t, ok := parseTime(v, layout, zone, unit.Duration())
		if unit.Duration() == time.Microsecond {
			return parquet.Int64Value(t.UnixMicro()), ok
		}
		return parquet.Int64Value(t.UnixNano()), ok && time.Unix(0, t.UnixNano()).Equal(t)
	}}
}
