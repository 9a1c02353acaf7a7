// Package timespec parses the points in time that users type on the command line.
//
// A misread time restores the wrong data, so the package never guesses: text that could denote more
// than one instant is rejected, and the error lists the candidates in a form that Parse accepts.
package timespec

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var errSyntax = errors.New(`use a form such as "2026-12-20 08:14", "2026-12-20T08:14:05Z", "yesterday 12:00" or "90m ago"`)

// layout is the unambiguous form in which errors suggest times.
const layout = "2006-01-02 15:04:05.999999999 -07:00"

var unixTime = regexp.MustCompile(`^@(\d{1,11})(?:\.(\d+))?$`)

// Parse returns the instant that text denotes. It accepts ISO 8601 dates with a time, the output of
// date(1) and PostgreSQL, a time of today or yesterday, "DURATION ago" and "@UNIX-SECONDS". Text
// without a zone is read in the local zone.
func Parse(text string, now time.Time, local Zone) (time.Time, error) {
	// Fields also splits at the no-break spaces of text copied from a web page.
	text = strings.ReplaceAll(strings.Join(strings.Fields(text), " "), "\u2212", "-")
	t, err := parse(text, now, local)
	if err == nil && t.Unix() <= 0 {
		err = errors.New("it is not after 1970-01-01")
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("cannot use %q as a time: %w", text, err)
	}
	return t, nil
}

// IsRelative reports whether text has the form "DURATION ago".
func IsRelative(text string) bool {
	return strings.HasSuffix(strings.ToLower(strings.TrimSpace(text)), "ago")
}

func parse(text string, now time.Time, local Zone) (time.Time, error) {
	if IsRelative(text) {
		return parseAgo(text[:len(text)-len("ago")], now.In(local.Location()))
	}
	if m := unixTime.FindStringSubmatch(text); m != nil {
		seconds, err := strconv.ParseInt(m[1], 10, 64)
		return time.Unix(seconds, int64(nanoseconds(m[2]))), err
	}
	if _, err := parseAgo(text, now); err == nil {
		return time.Time{}, fmt.Errorf("for a time in the past, write \"%s ago\"", text)
	}
	f := match(text)
	if f == nil {
		return time.Time{}, errSyntax
	}
	zone, err := parseZone(f["zone"], local)
	if err != nil {
		return time.Time{}, err
	}
	wall, err := f.wallClock(now.In(zone.Location()))
	if err != nil {
		return time.Time{}, err
	}
	return zone.resolve(wall)
}

const day = 24 * time.Hour

var units = map[string]time.Duration{
	"ms": time.Millisecond, "s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

var durationTerm = regexp.MustCompile(`^(\d+\.?\d*|\.\d+) ?([a-z]+) ?`)

// parseAgo subtracts a duration such as "2h30m" or "2 hours 30 minutes" from t. Whole days and
// weeks are calendar days.
func parseAgo(duration string, t time.Time) (time.Time, error) {
	for rest := strings.ToLower(duration); ; {
		m := durationTerm.FindStringSubmatch(rest)
		if m == nil {
			return t, errSyntax
		}
		n, err := strconv.ParseFloat(m[1], 64)
		switch unit := units[m[2]]; {
		case unit == 0:
			return t, fmt.Errorf("unknown unit %q; use s, m, h, d or w", m[2])
		case err != nil || n*float64(unit) >= math.MaxInt64:
			return t, errors.New("the duration is too long")
		case unit >= day && n == math.Trunc(n):
			t = t.AddDate(0, 0, -int(n)*int(unit/day))
		default:
			t = t.Add(-time.Duration(n * float64(unit)))
		}
		if rest = rest[len(m[0]):]; rest == "" {
			return t, nil
		}
	}
}

// ParseDuration parses a duration such as "2h30m" or "7 days". A day has 24 hours.
func ParseDuration(text string) (time.Duration, error) {
	end := time.Unix(0, 0).UTC()
	start, err := parseAgo(text, end)
	return end.Sub(start), err
}
