package expr

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// maxTimestamp keeps the year within 32 bits.
const maxTimestamp = 1 << 55

// timeOf converts seconds since the Unix epoch to a time in UTC.
func timeOf(v Value) (t time.Time, ok bool) {
	if f := floatOrNaN(v); math.Abs(f) <= maxTimestamp {
		return time.Unix(int64(f), 0).UTC(), true
	}
	return t, false
}

// dateFunction adapts f to a function of a timestamp. That function returns null unless its
// argument is a non-negative timestamp.
func dateFunction(f func(time.Time) int64) function {
	return function{1, 1, "", func(_ *evaluation, args []Value) Value {
		t, ok := timeOf(args[0])
		if !ok || floatOrNaN(args[0]) < 0 {
			return Value{}
		}
		return NumberValue(float64(f(t)))
	}}
}

func startOfMonth(t time.Time) int64 {
	return time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC).Unix()
}

// composites are the conversions that expand to several others in the POSIX locale.
var composites = [256]string{
	'c': "%a %b %e %H:%M:%S %Y", 'D': "%m/%d/%y", 'F': "%Y-%m-%d", 'h': "%b", 'n': "\n",
	'r': "%I:%M:%S %p", 'R': "%H:%M", 't': "\t", 'T': "%H:%M:%S", 'x': "%m/%d/%y", 'X': "%H:%M:%S",
}

// scanLayout calls fn for each literal byte and each simple conversion of a strftime layout. It
// stops and returns false when fn does.
func scanLayout(layout string, fn func(c byte, conversion bool) bool) bool {
	for i := 0; i < len(layout); i++ {
		conversion := layout[i] == '%' && i+1 < len(layout)
		if conversion {
			i++
			if (layout[i] == 'E' || layout[i] == 'O') && i+1 < len(layout) {
				i++ // the POSIX locale has no alternative forms
			}
		}
		if c := layout[i]; conversion && composites[c] != "" {
			if !scanLayout(composites[c], fn) {
				return false
			}
		} else if !fn(c, conversion && c != '%') {
			return false
		}
	}
	return true
}

// timefmt is strftime in UTC. An empty result is null.
func timefmt(ev *evaluation, args []Value) Value {
	t, ok := timeOf(args[0])
	layout := "%FT%TZ"
	if len(args) > 1 {
		layout = args[1].Str
	}
	var out []byte
	ok = ok && scanLayout(layout, func(c byte, conversion bool) bool {
		before := len(out)
		if conversion {
			out = appendConversion(out, t, c)
		} else {
			out = append(out, c)
		}
		return ev.spend(len(out) - before)
	})
	if !ok || len(out) == 0 {
		return Value{}
	}
	return StringValue(string(out))
}

// goLayouts are the conversions that package time supports.
var goLayouts = [256]string{
	'a': "Mon", 'A': "Monday", 'b': "Jan", 'B': "January", 'd': "02", 'e': "_2", 'H': "15", 'I': "03",
	'j': "002", 'm': "01", 'M': "04", 'p': "PM", 'P': "pm", 'S': "05", 'y': "06", 'z': "-0700",
}

func appendConversion(out []byte, t time.Time, c byte) []byte {
	if goLayouts[c] != "" {
		return t.AppendFormat(out, goLayouts[c])
	}
	isoYear, isoWeek := t.ISOWeek()
	sinceSunday, sinceMonday := int(t.Weekday()), (int(t.Weekday())+6)%7
	switch c {
	case 'C':
		return fmt.Appendf(out, "%02d", t.Year()/100)
	case 'g':
		return fmt.Appendf(out, "%02d", isoYear%100)
	case 'G':
		return fmt.Append(out, isoYear)
	case 'k':
		return fmt.Appendf(out, "%2d", t.Hour())
	case 'l':
		return fmt.Appendf(out, "%2d", (t.Hour()+11)%12+1)
	case 's':
		return fmt.Append(out, t.Unix())
	case 'u':
		return fmt.Append(out, sinceMonday+1)
	case 'U':
		return fmt.Appendf(out, "%02d", (t.YearDay()+6-sinceSunday)/7)
	case 'V':
		return fmt.Appendf(out, "%02d", isoWeek)
	case 'w':
		return fmt.Append(out, sinceSunday)
	case 'W':
		return fmt.Appendf(out, "%02d", (t.YearDay()+6-sinceMonday)/7)
	case 'Y':
		return fmt.Append(out, t.Year())
	case 'Z':
		return append(out, "GMT"...)
	}
	return append(out, '%', c)
}

// parsetime is strptime. It returns null if the text does not match, and ignores text that follows
// the match. Omitted parts are those of a zeroed struct tm: day 0 of January 1900.
func parsetime(ev *evaluation, args []Value) Value {
	p := timeParser{rest: args[0].Str, year: 1900, month: 1}
	if !ev.spend(len(args[1].Str)) || !scanLayout(args[1].Str, p.step) {
		return Value{}
	}
	if p.twelveHours {
		p.hour = p.hour%12 + 12*p.afternoon
	}
	t := time.Date(p.year, time.Month(p.month), p.day, p.hour, p.minute, p.second, 0, time.UTC)
	return NumberValue(float64(t.Unix() - int64(p.zoneSeconds)))
}

type timeParser struct {
	rest                                   string
	year, month, day, hour, minute, second int
	afternoon, zoneSeconds                 int
	twelveHours                            bool
}

const spaces = " \t\n\v\f\r"

func (p *timeParser) step(c byte, conversion bool) bool {
	isSpace := strings.IndexByte(spaces, c) >= 0
	if conversion || isSpace {
		p.rest = strings.TrimLeft(p.rest, spaces)
	}
	if !conversion {
		return isSpace || p.accept(c)
	}
	var ignored int
	switch c {
	case 'Y':
		return p.number(&p.year, 4, 0, 9999)
	case 'y':
		ok := p.number(&p.year, 2, 0, 99)
		p.year = 1969 + (p.year+31)%100
		return ok
	case 'm':
		return p.number(&p.month, 2, 1, 12)
	case 'd', 'e':
		return p.number(&p.day, 2, 1, 31)
	case 'j':
		p.month = 1
		return p.number(&p.day, 3, 1, 366)
	case 'H', 'k':
		return p.number(&p.hour, 2, 0, 23)
	case 'I', 'l':
		p.twelveHours = true
		return p.number(&p.hour, 2, 1, 12)
	case 'M':
		return p.number(&p.minute, 2, 0, 59)
	case 'S':
		return p.number(&p.second, 2, 0, 61)
	case 'u', 'w':
		return p.number(&ignored, 1, 0, 7)
	case 'U', 'V', 'W':
		return p.number(&ignored, 2, 0, 53)
	case 'a', 'A':
		return p.name(&ignored, 0, 6, func(i int) string { return time.Weekday(i).String() })
	case 'b', 'B':
		return p.name(&p.month, 1, 12, func(i int) string { return time.Month(i).String() })
	case 'p', 'P':
		return p.name(&p.afternoon, 0, 1, func(i int) string { return [...]string{"AM", "PM"}[i] })
	case 's':
		return p.timestamp()
	case 'z':
		return p.zone()
	case 'Z':
		p.rest = strings.TrimLeft(p.rest, "ABCDEFGHIJKLMNOPQRSTUVWXYZ")
		return true
	}
	return false
}

func (p *timeParser) accept(c byte) bool {
	if p.rest == "" || p.rest[0] != c {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

func (p *timeParser) digits(limit int) string {
	n := 0
	for n < limit && n < len(p.rest) && isDigit(p.rest[n]) {
		n++
	}
	digits := p.rest[:n]
	p.rest = p.rest[n:]
	return digits
}

func (p *timeParser) number(dst *int, digits, low, high int) bool {
	n, err := strconv.Atoi(p.digits(digits))
	*dst = n
	return err == nil && n >= low && n <= high
}

// name reads one of the names from low to high, in full or its first three letters.
func (p *timeParser) name(dst *int, low, high int, nameOf func(int) string) bool {
	for i := low; i <= high; i++ {
		full := nameOf(i)
		for _, n := range []int{len(full), min(3, len(full))} {
			if len(p.rest) >= n && strings.EqualFold(p.rest[:n], full[:n]) {
				*dst, p.rest = i, p.rest[n:]
				return true
			}
		}
	}
	return false
}

func (p *timeParser) timestamp() bool {
	seconds, err := strconv.ParseInt(p.digits(16), 10, 64)
	t := time.Unix(seconds, 0).UTC()
	p.year, p.month, p.day = t.Year(), 1, t.YearDay()
	p.hour, p.minute, p.second = t.Clock()
	return err == nil
}

// zone reads Z, ±hh, ±hhmm or ±hh:mm.
func (p *timeParser) zone() bool {
	if p.accept('Z') {
		return true
	}
	var hours, minutes int
	negative := p.accept('-')
	if !negative && !p.accept('+') || !p.number(&hours, 2, 0, 24) {
		return false
	}
	if (p.accept(':') || p.rest != "" && isDigit(p.rest[0])) && !p.number(&minutes, 2, 0, 59) {
		return false
	}
	p.zoneSeconds = hours*3600 + minutes*60
	if negative {
		p.zoneSeconds = -p.zoneSeconds
	}
	return true
}
