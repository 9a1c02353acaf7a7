package timespec

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // container images often have no zone database
)

// Zone is a time zone as the user specified it, which may be ambiguous or invalid.
type Zone struct {
	// candidates are the locations that the user may have meant.
	candidates []*time.Location
	// ambiguity explains why there are several candidates.
	ambiguity string
	// abbreviation, if set, is what the user typed; the candidates are then the locations that use
	// it.
	abbreviation string
	// err is reported only if a time depends on the zone.
	err error
}

func zoneOf(l *time.Location) Zone { return Zone{candidates: []*time.Location{l}} }

// Location returns the location in which to display times: UTC if the zone is invalid.
func (z Zone) Location() *time.Location {
	if len(z.candidates) == 0 {
		return time.UTC
	}
	return z.candidates[0]
}

var (
	numericOffset = regexp.MustCompile(`^([+-])(\d\d?)(?::?(\d\d)(?::(\d\d))?)?$`)
	// signedHours matches a name such as GMT+8, which is east of Greenwich in everyday use, but
	// west of it in POSIX.
	signedHours = regexp.MustCompile(`(?i)^(?:GMT|UTC) ?([+-]\d\d?)$`)
	// labelledOffset is an offset with redundant text: "UTC+08:00", "+0100 CET", "+0300 +03",
	// "GMT+0100 (Central European Time)" or "+01:00[Europe/Berlin]".
	labelledOffset = regexp.MustCompile(`(?i)^(?:(?:GMT|UTC) ?)?([+-][\d:]+)(?: [a-z]{3,5}| [+-]\d+| \(.+\)|\[.+\])?$`)
)

// parseZone parses the zone that follows a time of day.
func parseZone(text string, local Zone) (Zone, error) {
	upper := strings.ToUpper(text)
	switch upper {
	case "":
		return local, local.err
	case "Z", "UT", "UTC", "GMT":
		return zoneOf(time.UTC), nil
	}
	if m := signedHours.FindStringSubmatch(text); m != nil {
		return eitherSign(text, m[1])
	}
	if m := labelledOffset.FindStringSubmatch(text); m != nil {
		offset, err := parseOffset(m[1])
		return zoneOf(time.FixedZone("", offset)), err
	}
	if strings.Contains(text, "/") {
		l, err := time.LoadLocation(text)
		if err != nil {
			return Zone{}, unknownZone(text)
		}
		return zoneOf(l), nil
	}
	return Zone{candidates: []*time.Location{local.Location()}, abbreviation: upper}, nil
}

func unknownZone(name string) error {
	return fmt.Errorf("unknown time zone %q; use an offset such as +01:00 or a name such as Europe/Berlin", name)
}

// parseOffset returns the seconds east of UTC.
func parseOffset(text string) (int, error) {
	m := numericOffset.FindStringSubmatch(text)
	if m == nil {
		return 0, unknownZone(text)
	}
	var parts [3]int
	for i := range parts {
		parts[i], _ = strconv.Atoi(m[i+2]) // 0 if absent
	}
	if parts[0] > 23 || parts[1] > 59 || parts[2] > 59 {
		return 0, fmt.Errorf("the offset %s is out of range", text)
	}
	seconds := parts[0]*3600 + parts[1]*60 + parts[2]
	if m[1] == "-" {
		seconds = -seconds
	}
	return seconds, nil
}

// eitherSign returns the zone for a name such as GMT+8, with the POSIX meaning first.
func eitherSign(name, hours string) (Zone, error) {
	offset, err := parseOffset(hours)
	return Zone{
		candidates: []*time.Location{time.FixedZone("", -offset), time.FixedZone("", offset)},
		ambiguity:  name + " is ambiguous, because POSIX gives its sign the opposite of the usual meaning",
	}, err
}

// resolve returns the only instant at which clocks in the zone show wall.
func (z Zone) resolve(wall time.Time) (time.Time, error) {
	var readings []time.Time
	why := cmp.Or(z.ambiguity, "it occurs twice, because the clocks were set back")
	if z.abbreviation != "" {
		readings = abbreviatedReadings(wall, z.abbreviation, z.Location())
		if len(readings) == 0 {
			return wall, unknownZone(z.abbreviation)
		}
		why = z.abbreviation + " is ambiguous: it names several zones, or is not in effect on that date"
	} else {
		for _, l := range z.candidates {
			readings = append(readings, readingsIn(wall, l)...)
		}
	}
	if len(readings) == 0 {
		why = "it does not exist, because the clocks were set forward"
		return wall, choose(why, []time.Time{at(wall, wall.Add(day).In(z.Location())), at(wall, wall.Add(-day).In(z.Location()))})
	}
	slices.SortFunc(readings, time.Time.Compare)
	if readings = slices.CompactFunc(readings, time.Time.Equal); len(readings) > 1 {
		return wall, choose(why, readings)
	}
	return readings[0], nil
}

func choose(why string, readings []time.Time) error {
	var texts []string
	for _, t := range readings {
		texts = append(texts, strconv.Quote(t.Format(layout)))
	}
	return fmt.Errorf("%s; write %s", why, strings.Join(texts, " or "))
}

// at returns the instant at which a clock with the UTC offset of sample shows wall.
func at(wall, sample time.Time) time.Time {
	name, offset := sample.Zone()
	return wall.Add(-time.Duration(offset) * time.Second).In(time.FixedZone(name, offset))
}

// readingsIn returns the instants at which clocks in l show wall, possibly with duplicates.
func readingsIn(wall time.Time, l *time.Location) (readings []time.Time) {
	for _, shift := range []time.Duration{-day, 0, day} {
		t := at(wall, wall.Add(shift).In(l))
		if actual := t.In(l); at(wall, actual).Equal(t) {
			readings = append(readings, actual)
		}
	}
	return readings
}

// abbreviationUsers lists a location for each meaning of the abbreviations in the zone database.
var abbreviationUsers = strings.Fields(`
	Africa/Johannesburg Africa/Lagos Africa/Maputo Africa/Nairobi America/Adak America/Anchorage America/Chicago
	America/Denver America/Halifax America/Havana America/Los_Angeles America/New_York America/St_Johns Asia/Hong_Kong
	Asia/Jakarta Asia/Jayapura Asia/Jerusalem Asia/Karachi Asia/Kolkata Asia/Makassar Asia/Manila Asia/Seoul
	Asia/Shanghai Asia/Tokyo Australia/Adelaide Australia/Perth Australia/Sydney Europe/Athens Europe/Berlin
	Europe/Dublin Europe/Lisbon Europe/London Europe/Moscow Pacific/Auckland`)

// abbreviatedReadings returns what wall can mean with a zone abbreviation. An abbreviation of the
// local zone has only its local meaning, so that the output of date(1) is always accepted.
func abbreviatedReadings(wall time.Time, abbreviation string, local *time.Location) []time.Time {
	readings := readingsAs(wall, abbreviation, local)
	if len(readings) > 0 {
		return readings
	}
	for _, name := range abbreviationUsers {
		if l, err := time.LoadLocation(name); err == nil {
			readings = append(readings, readingsAs(wall, abbreviation, l)...)
		}
	}
	return readings
}

// readingsAs returns what wall means in l under an abbreviation, or nil if l does not use it. Out
// of season there are two readings: people write "12:00 CET" in July and mean CEST.
func readingsAs(wall time.Time, abbreviation string, l *time.Location) []time.Time {
	uses := func(t time.Time) bool {
		name, _ := t.Zone()
		return strings.EqualFold(name, abbreviation)
	}
	readings := readingsIn(wall, l)
	if slices.ContainsFunc(readings, uses) {
		return slices.DeleteFunc(readings, func(t time.Time) bool { return !uses(t) })
	}
	for months := -6; months <= 6; months++ {
		if sample := wall.AddDate(0, months, 0).In(l); uses(sample) {
			return append(readings, at(wall, sample))
		}
	}
	return nil
}
