package timespec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"
)

// LocalZone returns the zone that the TZ environment variable selects, or else the system's. Unlike
// time.Local, it understands POSIX rules such as CST-8, and does not take an invalid value for UTC.
func LocalZone() Zone {
	if tz, ok := os.LookupEnv("TZ"); ok {
		return zoneFromTZ(tz)
	}
	return zoneOf(time.Local)
}

func zoneFromTZ(tz string) Zone {
	name := strings.TrimPrefix(tz, ":")
	if m := signedHours.FindStringSubmatch(name); m != nil {
		if z, err := eitherSign("TZ="+tz, m[1]); err == nil {
			return z
		}
	}
	for _, load := range []func(string) (*time.Location, error){time.LoadLocation, loadZoneFile, loadPOSIXRule} {
		if l, err := load(name); err == nil {
			return zoneOf(l)
		}
	}
	return Zone{err: fmt.Errorf("TZ=%q is not a known time zone; correct it, or add an offset such as +01:00 to the time", tz)}
}

// maxZoneFile is far larger than any real TZif file.
const maxZoneFile = 1 << 20

func loadZoneFile(path string) (*time.Location, error) {
	if !strings.HasPrefix(path, "/") {
		return nil, os.ErrNotExist
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxZoneFile))
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(path, data)
}

// posixPrefix matches the start of a POSIX rule. It is stricter than package time, which would read
// "Etc/GMT+15" as a rule.
var posixPrefix = regexp.MustCompile(`^(?:[A-Za-z]{3,}|<[-+A-Za-z0-9]{3,}>)[+-]?(?:[01]?\d|2[0-4])(?:$|[:<A-Za-z])`)

var errInvalidRule = errors.New("invalid POSIX time zone rule")

// loadPOSIXRule loads a rule such as "CET-1CEST,M3.5.0,M10.5.0/3". Package time evaluates these
// only in the footer of a TZif file (RFC 8536, section 3.3), so the rule is wrapped in a file that
// has no transitions and one nameless time type. Package time falls back to that type if the rule
// is invalid.
func loadPOSIXRule(rule string) (*time.Location, error) {
	if !posixPrefix.MatchString(rule) {
		return nil, errInvalidRule
	}
	block := append([]byte("TZif2"), make([]byte, 15+4*4)...) // reserved; four counts of zero
	block = binary.BigEndian.AppendUint32(block, 1)           // time types
	block = binary.BigEndian.AppendUint32(block, 1)           // bytes of names
	block = append(block, make([]byte, 6+1)...)               // the type and its name
	l, err := time.LoadLocationFromTZData(rule, fmt.Appendf(nil, "%s%s\n%s\n", block, block, rule))
	if err != nil {
		return nil, err
	}
	if name, _ := time.Unix(0, 0).In(l).Zone(); name == "" {
		return nil, errInvalidRule
	}
	return l, nil
}
