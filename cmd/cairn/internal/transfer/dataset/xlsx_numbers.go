package dataset

import (
	"encoding/xml"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// numberFormat is the meaning that a style gives to a number.
type numberFormat uint8

const (
	plainFormat  numberFormat = iota
	paddedFormat              // shown with leading zeros
	dateFormat
	clockFormat
	timestampFormat
	durationFormat
)

// loadFormats reads the format of each style.
func (w *workbook) loadFormats(part string) error {
	in, err := w.open(part, maxMetadataSize)
	if err != nil {
		return err
	}
	byID := map[int]numberFormat{}
	for _, b := range builtInFormats {
		for id := b.first; id <= b.last; id++ {
			byID[id] = b.format
		}
	}
	var styles []int32
	err = in.eachInSection(func(section string, e xml.StartElement) {
		switch id, _ := strconv.Atoi(attribute(e, "numFmtId")); {
		case section == "numFmts" && e.Name.Local == "numFmt":
			byID[id] = parseNumberFormat(attribute(e, "formatCode"))
		case section == "cellXfs" && e.Name.Local == "xf":
			styles = append(styles, int32(id))
		}
	})
	for _, id := range styles {
		w.formats = append(w.formats, byID[int(id)])
	}
	return err
}

// builtInFormats are ranges of IDs, including those of East Asian and Thai versions of Excel.
var builtInFormats = []struct {
	first, last int
	format      numberFormat
}{
	{14, 17, dateFormat}, {18, 21, clockFormat}, {22, 22, timestampFormat},
	{27, 31, dateFormat}, {32, 33, clockFormat}, {34, 36, dateFormat},
	{45, 45, clockFormat}, {46, 46, durationFormat}, {47, 47, clockFormat},
	{50, 58, dateFormat}, {71, 78, dateFormat}, {79, 79, durationFormat}, {80, 81, dateFormat},
}

var (
	formatLiteral = regexp.MustCompile(`"[^"]*"|[\\_*].|am/pm`)
	formatGeneral = regexp.MustCompile(`general|standaa?rd`)
	formatElapsed = regexp.MustCompile(`\[(h+|m+|s+)\]`)
	formatOption  = regexp.MustCompile(`\[[^\]]*\]|;.*|\.0+`) // also further sections and decimals
	// formatBlank matches a first section that hides the value, as in [=0]"";d/m/yy.
	formatBlank = regexp.MustCompile(`^(\[[^\]]*\]|[^;\[\pL0#?])*;`)
	formatDate  = regexp.MustCompile(`[dmy]|\bg*e+\b|aaa`) // also East Asian eras and weekdays
)

func parseNumberFormat(code string) numberFormat {
	if code = formatLiteral.ReplaceAllString(strings.ToLower(code), ""); formatElapsed.MatchString(code) {
		return durationFormat
	}
	code = formatBlank.ReplaceAllString(formatGeneral.ReplaceAllString(code, "#"), "")
	code = formatOption.ReplaceAllString(code, "")
	switch hasClock := strings.ContainsAny(code, "hs"); {
	case strings.HasPrefix(code, "00"):
		return paddedFormat
	case strings.ContainsAny(code, "0#?") && !strings.ContainsAny(code, ":"): // such as 0.00 USD
	case hasClock && strings.ContainsAny(code, "dy"):
		return timestampFormat
	case hasClock:
		return clockFormat
	case formatDate.MatchString(code):
		return dateFormat
	}
	return plainFormat
}

// number converts the stored value of a numeric cell. The format never rounds it. NaN and infinity
// become null.
func (w *workbook) number(text string, format numberFormat) (Field, error) {
	value, err := strconv.ParseFloat(text, 64)
	switch {
	case math.IsNaN(value), math.IsInf(value, 0):
		return Field{}, nil
	case err != nil:
		return Field{}, corruptWorkbook("%s is not a number", textfile.Quote(text))
	case format >= dateFormat:
		if text, ok := w.formatTime(value, format); ok {
			return Field{Kind: String, Time: format != durationFormat, Text: text}, nil
		}
	}
	switch digits, size := strings.TrimPrefix(text, "-"), math.Abs(value); {
	case digits[0] != '0' && strings.Trim(digits, "0123456789") == "": // may exceed a double's precision
	case size == 0 || size >= 1e-6 && size < 1e21:
		text = strconv.FormatFloat(value, 'f', -1, 64) // Excel stores 19.9 as 19.899999999999999
	default:
		text = strconv.FormatFloat(value, 'e', -1, 64)
	}
	return Field{Kind: Number, Text: text}, nil
}

// formatTime converts a number of days to text, with Excel's precision of a millisecond.
func (w *workbook) formatTime(days float64, format numberFormat) (text string, ok bool) {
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
