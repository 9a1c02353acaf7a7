package expr

import (
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

type function struct {
	minArgs, maxArgs int
	types            string // by position: 's' requires a string, '.' accepts any value
	run              func(ev *evaluation, args []Value) Value
}

var functions = map[string]function{
	// These two evaluate their arguments lazily, so the parser builds dedicated nodes for them.
	"exists": {1, 1, "", nil},
	"case":   {3, 3, "", nil},

	"abs":   mathFunction(math.Abs),
	"ceil":  mathFunction(math.Ceil),
	"exp":   mathFunction(math.Exp),
	"floor": mathFunction(math.Floor),
	"log":   mathFunction(math.Log),
	"log2":  mathFunction(math.Log2),
	"sqrt":  mathFunction(math.Sqrt),

	"lower":      caseFunction(unicode.ToLower),
	"upper":      caseFunction(unicode.ToUpper),
	"contains":   {2, 2, "ss", contains},
	"format":     {1, MaxNodes, "s", format},
	"split":      {1, 3, "sss", split},
	"startswith": {2, 2, "ss", startsWith},
	"strlen":     {1, 1, "s", strlen},
	"substr":     {3, 3, "s", substr},
	"to_number":  {1, 1, "", toNumber},
	"to_str":     {1, 1, "", toString},

	"timefmt":     {1, 2, ".s", timefmt},
	"parsetime":   {2, 2, "ss", parsetime},
	"minute":      dateFunction(func(t time.Time) int64 { return t.Unix() / 60 * 60 }),
	"hour":        dateFunction(func(t time.Time) int64 { return t.Unix() / 3600 * 3600 }),
	"day":         dateFunction(func(t time.Time) int64 { return t.Unix() / 86400 * 86400 }),
	"month":       dateFunction(startOfMonth),
	"year":        dateFunction(func(t time.Time) int64 { return int64(t.Year()) }),
	"dayofweek":   dateFunction(func(t time.Time) int64 { return int64(t.Weekday()) }),
	"dayofmonth":  dateFunction(func(t time.Time) int64 { return int64(t.Day()) }),
	"dayofyear":   dateFunction(func(t time.Time) int64 { return int64(t.YearDay() - 1) }),
	"monthofyear": dateFunction(func(t time.Time) int64 { return int64(t.Month() - 1) }),

	"geodistance": {2, 4, "", geoDistance},
}

func mathFunction(f func(float64) float64) function {
	return function{1, 1, "", func(_ *evaluation, args []Value) Value {
		return NumberValue(f(floatOrNaN(args[0])))
	}}
}

// caseFunction maps the characters of a string, and retains bytes that are not valid UTF-8.
func caseFunction(convert func(rune) rune) function {
	return function{1, 1, "", func(ev *evaluation, args []Value) Value {
		s := args[0].Str
		if args[0].Kind != String || !ev.spend(len(s)) {
			return Value{}
		}
		out := make([]byte, 0, len(s))
		for i, r := range s {
			if r == utf8.RuneError && !strings.HasPrefix(s[i:], "\uFFFD") {
				out = append(out, s[i])
			} else {
				out = utf8.AppendRune(out, convert(r))
			}
		}
		return StringValue(string(out))
	}}
}

// contains counts occurrences, overlapping ones included. Overlaps make the work quadratic, so each
// occurrence is charged to the budget.
func contains(ev *evaluation, args []Value) Value {
	s, part := args[0].Str, args[1].Str
	if part == "" {
		return NumberValue(float64(len(s) + 1))
	}
	n := 0
	for i := strings.Index(s, part); i >= 0 && ev.spend(len(part)); i = strings.Index(s, part) {
		s = s[i+1:]
		n++
	}
	return NumberValue(float64(n))
}

func startsWith(_ *evaluation, args []Value) Value {
	return boolValue(strings.HasPrefix(args[0].Str, args[1].Str))
}

func strlen(_ *evaluation, args []Value) Value { return NumberValue(float64(len(args[0].Str))) }

// substr counts bytes. A negative offset counts from the end, and a negative length omits that many
// bytes at the end. As in Redis, an offset before the start gives the empty string.
func substr(ev *evaluation, args []Value) Value {
	s := args[0].Str
	position := func(v Value) int {
		f, size := math.Trunc(ev.number(v)), float64(len(s))
		if f < 0 {
			f += size
		}
		if f >= 0 {
			return int(min(f, size))
		}
		s = ""
		return 0
	}
	start := position(args[1])
	s = s[start:]
	length := position(args[2])
	s = s[:length]
	if !ev.spend(len(s)) {
		return Value{}
	}
	return StringValue(strings.Clone(s)) // a group or a sorted row must not retain the whole string
}

func format(ev *evaluation, args []Value) Value {
	var out strings.Builder
	layout, args := args[0].Str, args[1:]
	for layout != "" {
		piece, rest := layout, ""
		switch i := strings.IndexByte(layout, '%'); {
		case i > 0:
			piece, rest = layout[:i], layout[i:]
		case i < 0:
		case strings.HasPrefix(layout, "%%"):
			piece, rest = "%", layout[2:]
		case !strings.HasPrefix(layout, "%s"):
			return ev.fail(Error("Unknown format specifier passed"))
		case len(args) == 0:
			return ev.fail(Error("Not enough arguments for format"))
		default:
			piece, rest, args = printed(args[0]), layout[2:], args[1:]
		}
		if !ev.spend(len(piece)) {
			return Value{}
		}
		out.WriteString(piece)
		layout = rest
	}
	return StringValue(out.String())
}

func printed(v Value) string {
	if v.Kind == Null {
		return "(null)"
	}
	return v.String()
}

func toString(ev *evaluation, args []Value) Value {
	s := printed(args[0])
	ev.spend(len(s))
	return StringValue(s)
}

func toNumber(ev *evaluation, args []Value) Value { return NumberValue(ev.number(args[0])) }

// split splits at any byte of the separators, strips the pieces, and omits the empty ones.
func split(ev *evaluation, args []Value) Value {
	separators, stripped := [256]bool{',': true}, [256]bool{' ': true}
	for i, set := range []*[256]bool{&separators, &stripped}[:len(args)-1] {
		*set = [256]bool{}
		for _, c := range []byte(args[i+1].Str) {
			set[c] = true
		}
	}
	var items []Value
	for s, next := args[0].Str, 0; next < len(s); next++ {
		start := next
		for next < len(s) && !separators[s[next]] {
			next++
		}
		end := next
		for start < end && stripped[s[start]] {
			start++
		}
		for start < end && stripped[s[end-1]] {
			end--
		}
		if start == end {
			continue
		}
		if !ev.spend(valueBytes + end - start) {
			return Value{}
		}
		items = append(items, StringValue(strings.Clone(s[start:end])))
	}
	return ListValue(items)
}

// earthRadius is the radius in meters that Redis's geospatial commands use.
const earthRadius = 6372797.560856

// geoDistance returns the distance in meters, rounded to centimeters, between two points. Each is a
// string "lon,lat" or two numbers. The result is NaN if a point is invalid.
func geoDistance(_ *evaluation, args []Value) Value {
	var c []float64
	for _, v := range args {
		lon, lat, isPoint := strings.Cut(v.Str, ",")
		if !isPoint {
			lon, lat, isPoint = strings.Cut(v.Str, " ")
		}
		switch {
		case isPoint && len(c)%2 == 0:
			c = append(c, coordinate(lon), coordinate(lat))
		case v.Kind == Number:
			c = append(c, v.Num)
		default:
			c = append(c, coordinate(v.Str))
		}
	}
	if len(c) != 4 || max(math.Abs(c[0]), math.Abs(c[2]), 2*math.Abs(c[1]), 2*math.Abs(c[3])) > 180 {
		return NumberValue(math.NaN())
	}
	const radians = math.Pi / 180
	u, v := math.Sin((c[3]-c[1])*radians/2), math.Sin((c[2]-c[0])*radians/2)
	h := u*u + math.Cos(c[1]*radians)*math.Cos(c[3]*radians)*v*v
	return NumberValue(math.Round(2*earthRadius*math.Asin(math.Sqrt(min(h, 1)))*100) / 100)
}

func coordinate(s string) float64 {
	f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if err != nil {
		return math.NaN()
	}
	return f
}
