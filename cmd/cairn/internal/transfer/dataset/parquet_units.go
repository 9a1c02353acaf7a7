package dataset

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go/format"
	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// Parquet has no types for durations and periods. They are plain integers, such as 600 for January
// 2020, whose unit is only in the metadata of Arrow or pandas.

// unitType matches the names that pandas has for those types.
var unitType = regexp.MustCompile(`^(duration|timedelta64|period)\[([^\]]*)\]`)

// applyUnits makes the columns of durations and periods yield text.
func (f *parquetFooter) applyUnits(root *schemaNode, notes *notes) {
	types := arrowTypes(f.metadata("ARROW:schema"))
	f.pandas("columns").ForEach(func(_, column gjson.Result) bool {
		if name := column.Get("field_name").Str; types[name] == nil {
			types[name] = []string{column.Get("numpy_type").Str}
		}
		return true
	})
	for _, n := range root.children {
		for i, name := range types[n.name] {
			m := unitType.FindStringSubmatch(name)
			if m != nil && (len(types[n.name]) != len(n.leaves) || !n.leaves[i].setUnit(m[1], m[2])) {
				abortIf(notes.lose(n.name, "%s has the type %s, which is read as a bare count (convert it to text before you write the file)",
					textfile.Quote(n.name), textfile.Quote(name)))
			}
		}
	}
}

var durationUnits = map[string]time.Duration{"s": time.Second, "ms": time.Millisecond, "us": time.Microsecond, "ns": time.Nanosecond}

// setUnit reports whether the values of the column have their unit afterward.
func (t *parquetType) setUnit(kind, unit string) bool {
	var text formatter
	switch {
	case !t.isInteger():
		return true
	case kind == "period":
		text = periodFormatter(unit)
	case t.timeUnit != 0: // fastparquet declares a duration as a time of day
		text = durationFormatter(t.timeUnit)
	case durationUnits[unit] != 0:
		text = durationFormatter(durationUnits[unit])
	}
	if text == nil {
		return false
	}
	t.kind, t.isTime, t.format = String, false, func(dst, p []byte) []byte {
		if t.physical == format.Int64 && signedOf(p) == math.MinInt64 {
			return append(dst, "NaT"...)
		}
		return text(dst, p)
	}
	return true
}

// durationFormatter formats a duration in ISO 8601, as seconds.
func durationFormatter(unit time.Duration) formatter {
	appendSeconds := decimalFormatter(len(strconv.Itoa(int(time.Second/unit)))-1, false)
	return func(dst, p []byte) []byte {
		var buf [32]byte
		seconds, isNegative := bytes.CutPrefix(appendSeconds(buf[:0], p), []byte("-"))
		if isNegative {
			dst = append(dst, '-')
		}
		if unit != time.Second {
			seconds = bytes.TrimSuffix(bytes.TrimRight(seconds, "0"), []byte("."))
		}
		return append(append(append(dst, "PT"...), seconds...), 'S')
	}
}

// periodFormatter formats a period in ISO 8601, or as 2020Q1. It returns nil for a frequency whose
// periods have no such name, as with fiscal years and business days.
func periodFormatter(frequency string) formatter {
	start := func(layout string, at func(n int64) time.Time) formatter {
		return func(dst, p []byte) []byte { return at(signedOf(p)).UTC().AppendFormat(dst, layout) }
	}
	month := func(n int64) time.Time { return time.Date(1970, time.Month(n+1), 1, 0, 0, 0, 0, time.UTC) }
	every := func(seconds int64) func(int64) time.Time {
		return func(n int64) time.Time { return time.Unix(n*seconds, 0) }
	}
	day := every(secondsPerDay)
	switch frequency {
	case "Y-DEC", "A-DEC":
		return start("2006", func(n int64) time.Time { return month(12 * n) })
	case "Q-DEC":
		return func(dst, p []byte) []byte {
			t := month(3 * signedOf(p))
			return fmt.Appendf(dst, "%04dQ%d", t.Year(), (t.Month()+2)/3)
		}
	case "M":
		return start("2006-01", month)
	case "W-SUN": // week 1 ends on 4 January 1970
		return func(dst, p []byte) []byte {
			last := day(7*signedOf(p) - 4).UTC()
			return last.AppendFormat(last.AddDate(0, 0, -6).AppendFormat(dst, time.DateOnly+"/"), time.DateOnly)
		}
	case "D":
		return start(time.DateOnly, day)
	case "h", "H":
		return start("2006-01-02T15:04", every(60*60))
	case "min", "T":
		return start("2006-01-02T15:04", every(60))
	case "s", "S":
		return start("2006-01-02T15:04:05", every(1))
	}
	return nil
}
