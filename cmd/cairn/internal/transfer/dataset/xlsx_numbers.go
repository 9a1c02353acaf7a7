package dataset

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// number converts the stored value of a numeric cell. The format never rounds it. If the format
// cannot be applied, problem completes a sentence about the cell.
func (w *workbook) number(text string, format numberFormat) (_ Field, problem string, _ error) {
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return Field{}, "", corruptWorkbook("%s is not a number", textfile.Quote(text))
	}
	if name := NonFiniteName(value); name != "" {
		return Field{Kind: String, Text: name}, "", nil
	}
	switch digits, size := strings.TrimPrefix(text, "-"), math.Abs(value); {
	case digits[0] != '0' && isDigits(digits): // may exceed a double's precision
	case size == 0 || size >= 1e-6 && size < 1e21:
		text = strconv.FormatFloat(value, 'f', -1, 64) // Excel stores 19.9 as 19.899999999999999
	default:
		text = strconv.FormatFloat(value, 'e', -1, 64)
	}
	switch section := format.sectionFor(value); {
	case section.kind == paddedFormat && isDigits(text):
		return Field{Kind: String, Text: section.pad(text)}, "", nil
	case section.kind == unknownFormat:
		problem = "has a format that the workbook does not define, so it is read as a number, but may be a date"
	case section.kind >= dateFormat:
		if text, ok := w.formatTime(value, section.kind); ok {
			return Field{Kind: String, Time: section.kind != durationFormat, Text: text}, "", nil
		}
		problem = "has the format of a date, but is not a valid one, so it is read as a number"
	}
	return Field{Kind: Number, Text: text}, problem, nil
}

func isDigits(text string) bool { return strings.Trim(text, "0123456789") == "" }

// formatTime converts a number of days to text, with Excel's precision of a millisecond.
func (w *workbook) formatTime(days float64, format formatKind) (text string, ok bool) {
	const (
		day     = secondsPerDay * 1000
		maxDays = 10_000 * 366
		leapDay = 60 // Excel counts 29 February 1900, which did not exist
	)
	if math.Abs(days) > maxDays {
		return "", false
	}
	ms, epoch := int64(math.Round(days*day)), time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
	switch {
	case format == durationFormat, format == clockFormat && (ms < 0 || ms == day):
		if ms < 0 {
			text, ms = "-", -ms
		}
		return fmt.Sprintf("%s%02d:%s", text, ms/time.Hour.Milliseconds(), time.UnixMilli(ms).UTC().Format("04:05.999")), true
	case ms >= 0 && ms < day && (format == clockFormat || !w.date1904):
		return time.UnixMilli(ms).UTC().Format("15:04:05.999"), true
	case w.date1904:
		epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	case ms/day == leapDay:
		return "", false
	case ms > 0 && ms/day < leapDay:
		ms += day
	}
	t, layout := time.UnixMilli(epoch.UnixMilli()+ms).UTC(), "2006-01-02T15:04:05.999"
	if format == dateFormat && ms%day == 0 {
		layout = time.DateOnly
	}
	return t.Format(layout), t.Year() >= 1 && t.Year() <= 9999
}
