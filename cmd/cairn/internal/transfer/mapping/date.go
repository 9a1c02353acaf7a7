package mapping

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// dateOrder is the order of the day and the month in a date such as 01/02/2030.
type dateOrder uint8

const (
	dayFirst dateOrder = iota + 1
	monthFirst
	anyOrder // only dates that do not depend on the order are valid
)

const weekday = `(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?`

// These expressions match text in lower case.
var (
	yearFirstDate = regexp.MustCompile(`^(\d{4})[-/.年](\d\d?)[-/.月](\d\d?)日?`)
	yearLastDate  = regexp.MustCompile(`^` + weekday + `(\d\d?|[a-z]{3,9})[-/. ] ?(\d\d?|[a-z]{3,9})[-/., ] ?(\d{4}|\d\d)`)
	timeOfDay     = regexp.MustCompile(`^(?:t|,? +)(\d\d?):([0-5]\d)(?::([0-5]\d)(?:[.,](\d{1,9}))?)?\p{Zs}?([ap]m)?` +
		` ?(?:z|utc|gmt)?(?:([-+])([01]\d)(?::?([0-5]\d))?(?: [a-z]{3,5})?)?$`)
	compactDate = regexp.MustCompile(`^(\d{4})(\d\d)(\d\d)$`)
	unixTime    = regexp.MustCompile(`^-?[1-9]\d{8,9}(\.\d+)?$`)
)

// atoi returns 0 for text that is not a number.
func atoi(digits string) int {
	if digits == "" {
		return 0
	}
	n, _ := strconv.Atoi(digits)
	return n
}

// parseMonth accepts a number, or an English name or its abbreviation.
func parseMonth(text string) time.Month {
	for m := time.January; len(text) > 2 && m <= time.December; m++ {
		if strings.HasPrefix(strings.ToLower(m.String()), text) {
			return m
		}
	}
	return time.Month(atoi(text))
}

// parseDate converts a date, with an optional time and offset, to Unix time in seconds. Unless the
// user has declared it a date, text that could as well be a number or a version is rejected.
func parseDate(text string, order dateOrder, declared bool) (seconds string, ok bool) {
	if text = strings.ToLower(strings.TrimSpace(text)); declared && unixTime.MatchString(text) {
		return text, true
	}
	m := yearFirstDate.FindStringSubmatch(text)
	if m == nil && declared {
		m = compactDate.FindStringSubmatch(text)
	}
	if m == nil {
		if m = yearLastDate.FindStringSubmatch(text); m == nil {
			return "", false
		}
		day, month, year := m[1], m[2], m[3]
		if order == anyOrder && len(day) <= 2 && len(month) <= 2 && atoi(day) != atoi(month) {
			return "", false
		}
		if len(day) > 2 || len(month) <= 2 && order == monthFirst {
			day, month = month, day
		}
		if len(year) == 2 {
			if !declared {
				return "", false
			}
			t, _ := time.Parse("06", year)
			year = strconv.Itoa(t.Year())
		}
		m = []string{m[0], year, month, day}
	}
	month, day := parseMonth(m[2]), atoi(m[3])
	midnight := time.Date(atoi(m[1]), month, day, 0, 0, 0, 0, time.UTC)
	elapsed, ok := parseTimeOfDay(text[len(m[0]):])
	return formatUnix(midnight.Add(elapsed)), ok && midnight.Month() == month && midnight.Day() == day
}

// parseTimeOfDay returns the time since midnight in UTC for the text that follows a date.
func parseTimeOfDay(text string) (time.Duration, bool) {
	m := timeOfDay.FindStringSubmatch(text)
	if m == nil {
		return 0, text == ""
	}
	hour, half := atoi(m[1]), m[5]
	if hour > 23 || half != "" && hour > 12 {
		return 0, false
	}
	switch half {
	case "am":
		hour %= 12
	case "pm":
		hour = hour%12 + 12
	}
	offset := 60*atoi(m[7]) + atoi(m[8])
	if m[6] == "-" {
		offset = -offset
	}
	seconds, nanos := 60*(60*hour+atoi(m[2])-offset)+atoi(m[3]), atoi((m[4] + "000000000")[:9])
	return time.Duration(seconds)*time.Second + time.Duration(nanos), true
}

func formatUnix(t time.Time) string {
	sign, seconds, nanos := "", t.Unix(), t.Nanosecond()
	if nanos == 0 {
		return strconv.FormatInt(seconds, 10)
	}
	if seconds < 0 {
		sign, seconds, nanos = "-", -seconds-1, 1e9-nanos
	}
	return strings.TrimRight(fmt.Sprintf("%s%d.%09d", sign, seconds, nanos), "0")
}

// dateEvidence shows whether a column has dates, and how they are written.
type dateEvidence struct {
	count, others int     // the first values that are dates, and those that are not
	separator     byte    // within the first date that starts with the year
	day, month    example // values that are dates only if that part is first
	ambiguous     example // a value such as 01/02/2030
	form          timeForm
	unsorted      example // a value that does not sort as text among the others
}

// mostlyDates reports whether most of the column's first values are dates.
func (d *dateEvidence) mostlyDates() bool { return d.count > d.others }

// read adds a value to the evidence for the order, and returns one of its readings.
func (d *dateEvidence) read(text string, declared bool, at dataset.Position) (seconds string, ok bool) {
	byDay, dayOK := parseDate(text, dayFirst, declared)
	if dayOK && (d.day.text != "" || startsWithISODate(text)) {
		return byDay, true
	}
	switch byMonth, monthOK := parseDate(text, monthFirst, declared); {
	case monthOK && !dayOK:
		d.month.offer(text, at)
		return byMonth, true
	case dayOK && !monthOK:
		d.day.offer(text, at)
	case dayOK && byDay != byMonth:
		d.ambiguous.offer(text, at)
	}
	return byDay, dayOK
}

func (d *dateEvidence) resolve() (dateOrder, error) {
	switch day, month := d.day.text != "", d.month.text != ""; {
	case day && month:
		return 0, fmt.Errorf("%s and %s have the day and the month in different orders", d.day, d.month)
	case month:
		return monthFirst, nil
	case day:
		return dayFirst, nil
	case d.ambiguous.text != "":
		return 0, fmt.Errorf("%s may start with the day or with the month", d.ambiguous)
	}
	return anyOrder, nil
}

// timeForm is the part of their notation that timestamps must share to sort as text.
type timeForm struct {
	separator byte
	zone      string
	length    int // set only with the zone Z, which sorts after the digits of a longer fraction
}

func startsWithISODate(text string) bool {
	year, _ := skipDigits(text)
	return year == 4 && len(text) >= len(time.DateOnly) && text[7] == text[4] && text[9] >= '0' && text[9] <= '9'
}

// observe adds a value of a column that has no declared type. After the first values, it parses
// only those that would not sort.
func (d *dateEvidence) observe(text string, at dataset.Position) {
	const maxExcess = 8 // of other values over dates, beyond which the column is not parsed
	switch sampled := d.count+d.others >= SampleRecords; {
	case d.others > d.count+maxExcess, sampled && (d.unsorted.text != "" || d.sorts(text)):
		return
	case isMissing(text), strings.HasSuffix(text, "infinity"), sampled && !strings.ContainsAny(text, "0123456789"):
		return
	}
	// With slashes, a date whose year has two digits cannot be a version.
	if _, ok := d.read(text, strings.Contains(text, "/"), at); !ok {
		d.others++
	} else if d.count++; !d.sorts(text) {
		d.unsorted.offer(text, at)
	}
}

// sorts reports whether a date sorts as text among the earlier ones.
func (d *dateEvidence) sorts(text string) bool {
	const timeStart = len("2006-01-02T")
	if !startsWithISODate(text) {
		return false
	}
	if d.separator = cmp.Or(d.separator, text[4]); d.separator != text[4] || len(text) <= timeStart {
		return d.separator == text[4]
	}
	if last := text[len(text)-1]; strings.IndexByte(text, ':') != timeStart+2 || last == 'm' || last == 'M' {
		return false
	}
	end := timeStart
	for end < len(text) && (text[end] >= '0' && text[end] <= ':' || text[end] == '.') {
		end++
	}
	form := timeForm{separator: text[timeStart-1], zone: text[end:]}
	if form.zone == "Z" {
		form.length = len(text)
	}
	if d.form.separator == 0 {
		d.form = form
	}
	return d.form == form
}
