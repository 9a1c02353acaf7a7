package mapping

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// maxDigits is the number of decimal digits that a double always preserves. Search indexes and
// JavaScript clients read all numbers as doubles.
const maxDigits = 15

func skipDigits(text string) (n int, rest string) {
	for n < len(text) && text[n] >= '0' && text[n] <= '9' {
		n++
	}
	return n, text[n:]
}

// isExactNumber reports whether a cell is a JSON number that keeps its value as a double. Codes
// such as 007, +49301234 and 12E3 are not.
func isExactNumber(text string) bool {
	unsigned := strings.TrimPrefix(text, "-")
	whole, rest := skipDigits(unsigned)
	if whole == 0 || whole > maxDigits || whole > 1 && unsigned[0] == '0' || text == "-0" {
		return false
	}
	fraction := 0
	if strings.HasPrefix(rest, ".") {
		if fraction, rest = skipDigits(rest[1:]); fraction == 0 {
			return false
		}
	}
	switch {
	case rest == "" && whole+fraction <= maxDigits:
		return true
	case rest != "" && (!exponent.MatchString(rest) || fraction == 0 && !strings.ContainsAny(rest, "+-")):
		return false
	}
	return fitsDouble(text)
}

var exponent = regexp.MustCompile(`^[eE][-+]?\d+$`)

// significantDigits returns the digits of a number without the zeros around them.
func significantDigits(text string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(text), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}

// fitsDouble reports whether the nearest double has all significant digits of a number.
func fitsDouble(text string) bool {
	f, err := strconv.ParseFloat(text, 64)
	return err == nil && significantDigits(strconv.FormatFloat(f, 'e', -1, 64)) == significantDigits(text)
}

// doubleDigits is the number of digits that identify a double, even if a node prints it with fewer.
const doubleDigits = 17

// isRounded reports whether a JSON number has more digits than a document can store.
func isRounded(text string) bool {
	if len(text) <= doubleDigits {
		return false
	}
	digits := significantDigits(text)
	_, signed := strconv.ParseInt(text, 10, 64)
	_, unsigned := strconv.ParseUint(text, 10, 64)
	if len(digits) <= doubleDigits || signed == nil || unsigned == nil {
		return false
	}
	// Some programs, such as NumPy, print a double with more digits than it needs.
	f, _ := strconv.ParseFloat(text, 64)
	return significantDigits(strconv.FormatFloat(f, 'e', len(digits)-1, 64)) != digits
}

// mayBeRounded is a fast check that is true for each value that is or contains such a number.
func mayBeRounded(f dataset.Field) bool {
	if f.Kind != dataset.Number && !containers.has(f.Kind) {
		return false
	}
	digits := 0
	for i := 0; i < len(f.Text) && digits <= doubleDigits; i++ {
		switch c := f.Text[i]; {
		case c == '.', c == '0' && digits == 0:
		case c >= '0' && c <= '9':
			digits++
		default:
			digits = 0
		}
	}
	return digits > doubleDigits
}

// isLargeInteger reports whether text is an integer that shares its double with another.
func isLargeInteger(text string) bool {
	const limit = "9007199254740992" // 2^53
	if len(text) < len(limit) {
		return false
	}
	text = strings.TrimPrefix(text, "-")
	n, rest := skipDigits(text)
	return rest == "" && (n > len(limit) || n == len(limit) && text >= limit)
}

func isNaN(text string) bool { return len(text) == len("NaN") && strings.EqualFold(text, "NaN") }

var placeholders = []string{"-", "–", "na", "n/a", "#n/a", "nan", "nat", "null", "none", `\n`}

// isMissing reports whether a cell is a common placeholder for a missing value.
func isMissing(text string) bool {
	text = strings.TrimSpace(text)
	return len(text) <= len("null") && slices.Contains(placeholders, strings.ToLower(text))
}

// formatted matches a number with a currency sign and groups of digits, by its decimal mark.
var formatted = map[byte]*regexp.Regexp{'.': formattedNumber(`\.`, ","), ',': formattedNumber(",", ".")}

func formattedNumber(mark, group string) *regexp.Regexp {
	group = `[` + group + `'’\p{Zs}]`
	whole := `(\d*|[1-9]\d{0,2}(?:` + group + `\d{2,3})*` + group + `\d{3})`
	return regexp.MustCompile(`^([-+−]?)\p{Sc}?\p{Zs}?(-?)` + whole + `(?:` + mark + `(\d*))?([eE][-+]?\d+)?\p{Zs}?\p{Sc}?$`)
}

// parseNumber converts a number as a spreadsheet shows it, such as "$1,299.50", to JSON.
func parseNumber(text string, mark byte) (number string, ok bool) {
	if isExactNumber(text) && (mark == '.' || !strings.Contains(text, ".")) {
		return text, true
	}
	m := formatted[mark].FindStringSubmatch(strings.TrimSpace(text))
	if m == nil || m[3]+m[4] == "" || m[1] != "" && m[2] != "" {
		return "", false
	}
	whole := strings.Join(strings.FieldsFunc(m[3], func(r rune) bool { return !unicode.IsDigit(r) }), "")
	number = strings.TrimSuffix(cmp.Or(strings.TrimLeft(whole, "0"), "0")+"."+m[4], ".") + m[5]
	if sign := m[1] + m[2]; sign != "" && sign != "+" {
		number = "-" + number
	}
	_, err := strconv.ParseFloat(number, 64)
	return number, err == nil
}

func isFormattedNumber(text string) bool {
	_, withPoint := parseNumber(text, '.')
	_, withComma := parseNumber(text, ',')
	return withPoint || withComma
}

// decimalMarks is the evidence for the decimal mark of a column.
type decimalMarks struct {
	point, comma example // values that are numbers only with that mark
	ambiguous    example // a value such as 1,234
	grouped      example // a value such as 1.234, which is ambiguous unless its file has decimal points
	prefersPoint bool    // the format of that file suggests so
}

// observe adds a cell, and returns one of its readings.
func (d *decimalMarks) observe(text string, r *dataset.Record) (number string, ok bool) {
	withPoint, pointOK := parseNumber(text, '.')
	if pointOK && d.point.text != "" {
		return withPoint, true
	}
	switch withComma, commaOK := parseNumber(text, ','); {
	case commaOK && !pointOK:
		d.comma.offer(text, r.Position)
		return withComma, true
	case pointOK && !commaOK:
		d.point.offer(text, r.Position)
	case withPoint != withComma && (r.Regional || strings.Contains(text, ",")):
		d.ambiguous.offer(text, r.Position)
	case withPoint != withComma:
		d.grouped.offer(text, r.Position)
		d.prefersPoint = r.PrefersDecimalPoint()
	}
	return withPoint, pointOK
}

// compareMarks marks values such as 1.234 as ambiguous if another column has decimal commas. A
// column that the user converts needs evidence for the point too, because its text is not kept.
func compareMarks(columns []*column) {
	hasComma := slices.ContainsFunc(columns, func(c *column) bool { return c.mark == ',' || c.marks.comma.text != "" && c.isMost(c.numeric) })
	hasPoint := slices.ContainsFunc(columns, func(c *column) bool { return c.mark == '.' || c.marks.point.text != "" })
	for _, c := range columns {
		isUnproven := c.explicit && !hasPoint && !c.marks.prefersPoint
		if d := &c.marks; d.ambiguous.text == "" && (hasComma || isUnproven) {
			d.ambiguous = d.grouped
		}
	}
}

func (d *decimalMarks) resolve() (mark byte, err error) {
	switch point, comma := d.point.text != "", d.comma.text != ""; {
	case point && comma:
		return 0, fmt.Errorf("%s and %s have different decimal marks", d.point, d.comma)
	case comma:
		return ',', nil
	case !point && d.ambiguous.text != "":
		return 0, fmt.Errorf("%s may have a decimal mark or a thousands separator", d.ambiguous)
	}
	return '.', nil
}
