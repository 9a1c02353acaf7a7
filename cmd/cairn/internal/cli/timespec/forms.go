package timespec

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// The building blocks of forms. Numeric dates must start with the year, because 01/02/2026 has no
// agreed meaning.
const (
	weekday     = `(?:(?P<weekday>mon|tue|wed|thu|fri|sat|sun),? )?`
	monthName   = `(?P<monthname>jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)`
	year        = `(?P<year>\d{4})`
	dayOfMonth  = `(?P<day>\d\d?)`
	numericDate = year + `[-/](?P<month>\d\d?)[-/]` + dayOfMonth
	isoDate     = `(?:` + numericDate + `|` + year + `(?:(?P<month>\d\d)(?P<day>\d\d)` +
		`|-?W(?P<week>\d\d)-?(?P<weekdaynumber>[1-7])|-?(?P<yearday>\d{3})))`
	fraction   = `(?:[.,](?P<fraction>\d+))?`
	clock      = `(?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d)` + fraction + `)?(?: ?(?P<half>[ap]m)\b)?`
	basicClock = `(?P<hour>\d\d)(?:(?P<minute>\d\d)(?:(?P<second>\d\d)` + fraction + `)?)?`
	zone       = `(?: ?(?P<zone>[-+a-z].*))?`
)

var forms = compile(
	weekday+isoDate+`[T _]`+clock+zone, // ISO 8601, PostgreSQL, systemd
	isoDate+`T`+basicClock+zone,
	weekday+dayOfMonth+` `+monthName+` `+year+` `+clock+zone,   // date -R, HTTP, Redis's log
	weekday+monthName+` `+dayOfMonth+` `+clock+zone+` `+year,   // date
	weekday+monthName+` `+dayOfMonth+`,? `+year+` `+clock+zone, // JavaScript
	`(?:today |(?P<yesterday>yesterday) )?(?:at )?(?:`+clock+`|(?P<noon>noon))`+zone,
	`(?P<dateonly>`+numericDate+`)`,
)

// compile defers the work to the first use, because it would slow down every start of the program.
func compile(patterns ...string) func() []*regexp.Regexp {
	return sync.OnceValue(func() (all []*regexp.Regexp) {
		for _, p := range patterns {
			all = append(all, regexp.MustCompile(`(?i)^`+p+`$`))
		}
		return all
	})
}

// fields holds the non-empty named groups of the form that matched.
type fields map[string]string

// match returns nil if text has none of the forms.
func match(text string) fields {
	for _, form := range forms() {
		if m := form.FindStringSubmatch(text); m != nil {
			f := fields{}
			for i, name := range form.SubexpNames() {
				if m[i] != "" {
					f[name] = m[i]
				}
			}
			return f
		}
	}
	return nil
}

// number returns 0 for an absent field.
func (f fields) number(name string) int {
	n, _ := strconv.Atoi(f[name])
	return n
}

// nanoseconds converts the digits after a decimal point.
func nanoseconds(digits string) time.Duration {
	n, _ := strconv.Atoi((digits + "000000000")[:9])
	return time.Duration(n)
}

// wallClock returns the date and time of day as a time in UTC. today supplies a missing date.
func (f fields) wallClock(today time.Time) (time.Time, error) {
	date, err := f.date(today)
	if err != nil {
		return date, err
	}
	if f["dateonly"] != "" {
		return date, fmt.Errorf(`a date alone is ambiguous; write "%[1]s 00:00" or "%[1]s 23:59:59"`, date.Format(time.DateOnly))
	}
	if w := f["weekday"]; w != "" && !strings.EqualFold(w, date.Format("Mon")) {
		return date, fmt.Errorf("%s is a %s", date.Format(time.DateOnly), date.Weekday())
	}
	hour, minute, second := f.number("hour"), f.number("minute"), f.number("second")
	switch half := strings.ToLower(f["half"]); {
	case half != "" && (hour < 1 || hour > 12):
		return date, errors.New("with AM or PM the hour must be from 1 to 12")
	case half == "am":
		hour %= 12
	case half == "pm" || f["noon"] != "":
		hour = hour%12 + 12
	}
	offset := time.Duration(hour*3600+minute*60+second)*time.Second + nanoseconds(f["fraction"])
	if minute > 59 || second > 59 || offset > day { // ISO 8601 allows 24:00
		return date, errors.New("the time of day is out of range")
	}
	return date.Add(offset), nil
}

func (f fields) date(today time.Time) (date time.Time, err error) {
	year, valid := f.number("year"), true
	switch {
	case f["year"] == "":
		date = time.Date(today.Year(), today.Month(), today.Day(), 0, 0, 0, 0, time.UTC)
		if f["yesterday"] != "" {
			date = date.AddDate(0, 0, -1)
		}
	case f["yearday"] != "":
		date = time.Date(year, time.January, f.number("yearday"), 0, 0, 0, 0, time.UTC)
		valid = date.Year() == year
	case f["week"] != "":
		january4 := time.Date(year, time.January, 4, 0, 0, 0, 0, time.UTC) // always in week 1
		sinceMonday := (int(january4.Weekday()) + 6) % 7
		date = january4.AddDate(0, 0, 7*(f.number("week")-1)+f.number("weekdaynumber")-1-sinceMonday)
		_, week := date.ISOWeek()
		valid = week == f.number("week")
	default:
		month := time.Month(f.number("month"))
		if named, err := time.Parse("Jan", f["monthname"]); err == nil {
			month = named.Month()
		}
		date = time.Date(year, month, f.number("day"), 0, 0, 0, 0, time.UTC)
		valid = date.Month() == month && date.Day() == f.number("day")
	}
	if !valid {
		return date, errors.New("the date does not exist")
	}
	return date, nil
}
