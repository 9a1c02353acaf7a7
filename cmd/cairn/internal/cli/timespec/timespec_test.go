package timespec

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

const (
	berlin      = "Europe/Berlin"
	berlinPOSIX = "CET-1CEST,M3.5.0,M10.5.0/3"
)

// now is a Sunday in UTC, and still Saturday in America.
var now = time.Date(2026, 12, 20, 2, 15, 2, 0, time.UTC)

func TestParse(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		tz, want string
		texts    []string
	}{
		{berlin, "2026-12-19T07:14:00Z", []string{
			"2026-12-19 08:14", "2026-12-19T08:14", "2026/12/19 8:14", " 2026-12-19\u00a0 08:14:00 ", "20261219T0814",
			"2026-12-19 08:14 CET", "2026-12-19 08:14+01", "2026-12-19 08:14:00 +01:00", "2026-12-19T08:14:00+0100",
			"2026-12-19t07:14z", "20261219T071400Z", "20261219T081400+01", "2026-W51-6T08:14", "2026-353T08:14",
			"2026-12-19 12:44+05:30", "2026-12-19 02:14 \u22120500", "2026-12-19 07:14 utc", "2026-12-19 07:14 GMT+0",
			"2026-12-19 15:14 UTC+08:00", "2026-12-19 15:14 Asia/Shanghai", "2026-12-19 16:14 JST", "2026-12-19 02:14 EST",
			"2026-12-19 08:14:00 +0100 CET", "2026-12-19T08:14+01:00[Europe/Berlin]", "Sat 2026-12-19 08:14:00 CET",
			"Sat Dec 19 08:14:00 CET 2026", "Sat Dec 19 10:14:00 +03 2026", "Sat Dec 19 08:14:00 2026",
			"Sat Dec 19 04:14:00 PM JST 2026", "Sat 19 Dec 2026 07:14:00 AM UTC", "Sat, 19 Dec 2026 07:14:00 GMT",
			"Sat Dec 19 2026 15:14:00 GMT+0800 (China Standard Time)", "19 Dec 2026 08:14:00.000",
			"yesterday 08:14", "Yesterday at 8:14am", "yesterday 07:14 UTC", "@1797664440",
		}},
		{berlin, "2026-12-19T07:14:05.5Z", []string{"2026-12-19 08:14:05.5", "2026-12-19T08:14:05,500000000+01:00", "@1797664445.5"}},
		{berlin, "2026-12-19T11:00:00Z", []string{"yesterday at noon", "yesterday 12:00 PM", "2026-12-19T12"}},
		{berlin, "2026-12-19T23:00:00Z", []string{"2026-12-19T24:00", "00:00", "today 12:00 am"}},
		{berlin, "2026-12-20T00:45:02Z", []string{"90m ago", "1h 30 min ago", "1.5h ago", "1 hour 30 minutes AGO"}},
		{berlin, "2026-12-06T02:15:02Z", []string{"2 weeks ago", "14d ago"}},
		{berlin, "2026-10-25T00:30:00Z", []string{"2026-10-25 02:30 CEST", "2026-10-25 02:30+02"}},
		{berlin, "2026-10-25T01:30:00Z", []string{"2026-10-25 02:30 CET"}},
		{berlinPOSIX, "2026-07-01T10:00:00Z", []string{"2026-07-01 12:00", "2026-07-01 12:00 CEST"}},
		{berlinPOSIX, "2026-01-01T11:00:00Z", []string{"2026-01-01 12:00"}},
		{"CST-8", "2026-12-20T00:14:00Z", []string{"2026-12-20 08:14", "08:14", "2026-12-20 08:14 CST"}},
		{"<+0530>-5:30", "2026-12-20T02:44:00Z", []string{"08:14"}},
		{":America/Chicago", "2026-12-19T14:14:00Z", []string{"08:14", "08:14 CST"}},
		{"", "2026-12-19T13:14:00Z", []string{"2026-12-19 13:14", "08:14 America/New_York", "08:14 -05:00"}},
		{"Europe/Berln", "2026-12-20T01:15:02Z", []string{"1h ago", "2026-12-20T01:15:02Z"}},
	} {
		for _, text := range c.texts {
			got, err := Parse(text, now, zoneFromTZ(c.tz))
			if err != nil || got.UTC().Format(time.RFC3339Nano) != c.want {
				t.Errorf("TZ=%s %q: got %v, %v; want %s", c.tz, text, got.UTC(), err, c.want)
			}
		}
	}
}

// TestAmbiguousTimes checks that the error offers every reading in a form that Parse accepts.
func TestAmbiguousTimes(t *testing.T) {
	t.Parallel()
	suggestion := regexp.MustCompile(`(?:write|or) "([^"]+)"`)
	for _, c := range []struct{ tz, text, why, offsets string }{
		{"UTC", "2026-12-19 08:14 GMT+8", "POSIX", "+08:00 -08:00"},
		{"UTC", "2026-12-19 08:14:05 UTC-5", "POSIX", "+05:00 -05:00"},
		{"GMT+8", "2026-12-19 08:14", "TZ=GMT+8", "+08:00 -08:00"},
		{berlin, "2026-10-25 02:30", "twice", "+02:00 +01:00"},
		{berlinPOSIX, "2026-10-25 02:30", "twice", "+02:00 +01:00"},
		{"UTC", "2026-11-01 01:30 America/New_York", "twice", "-04:00 -05:00"},
		{"Australia/Lord_Howe", "2026-04-05 01:45", "twice", "+11:00 +10:30"},
		{berlin, "2026-03-29 02:30", "does not exist", "+02:00 +01:00"},
		{berlin, "2026-07-01 12:00 CET", "not in effect", "+02:00 +01:00"},
		{"UTC", "2026-07-01 12:00 EST", "not in effect", "-04:00 -05:00"},
		{"UTC", "2026-12-19 08:14 CST", "several zones", "+08:00 -05:00 -06:00"},
	} {
		_, err := Parse(c.text, now, zoneFromTZ(c.tz))
		if err == nil || !strings.Contains(err.Error(), c.why) {
			t.Errorf("TZ=%s %q: got %v, want %q", c.tz, c.text, err, c.why)
			continue
		}
		var offsets []string
		for _, m := range suggestion.FindAllStringSubmatch(err.Error(), -1) {
			got, err := Parse(m[1], now, zoneFromTZ(c.tz))
			if err != nil || !strings.HasPrefix(c.text, got.Format("2006-01-02 15:04")) {
				t.Errorf("suggestion %q for %q: got %v, %v", m[1], c.text, got, err)
			}
			offsets = append(offsets, got.Format("-07:00"))
		}
		if got := strings.Join(offsets, " "); got != c.offsets {
			t.Errorf("TZ=%s %q: offers %s, want %s", c.tz, c.text, got, c.offsets)
		}
	}
}

func TestInvalidTimes(t *testing.T) {
	t.Parallel()
	for why, texts := range map[string][]string{
		"use a form":        {"", "ago", "tomorrow", "before-deploy", "x ago", "-1h ago", "1 2h ago", "01/02/2026 08:14", "1797664440", "\xff"},
		"does not exist":    {"2026-13-01 00:00", "2026-02-29 00:00", "2026-366T00:00", "2025-W53-1T00:00"},
		"out of range":      {"25:00", "24:01", "08:60", "08:14:60", "08:14+25"},
		"unknown time zone": {"08:14 XYZ", "08:14 Europe/Berln", "08:14 CST-8", "08:14 CET+1", "08:14 +01 yesterday"},
		"from 1 to 12":      {"13:00 PM"},
		"is a Saturday":     {"Mon Dec 19 08:14:00 UTC 2026"},
		"23:59:59":          {"2026-12-19"},
		`write "2m ago"`:    {"2m"},
		`unit "months"`:     {"2 months ago"},
		"too long":          {"99999999999999h ago"},
		"1970":              {"0001-01-01T00:00:00Z", "@0"},
	} {
		for _, text := range texts {
			if got, err := Parse(text, now, zoneFromTZ(berlin)); err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("%q: got %v, %v; want %q", text, got, err, why)
			}
		}
	}
	notAZone := filepath.Join(t.TempDir(), "localtime")
	if err := os.WriteFile(notAZone, []byte(berlin), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tz := range []string{"Europe/Berln", "CST", "+08:00", "CST-80", "Etc/GMT+15", "CET-1CEST,M3", notAZone} {
		if got, err := Parse("08:14", now, zoneFromTZ(tz)); err == nil || !strings.Contains(err.Error(), "TZ=") {
			t.Errorf("TZ=%s: got %v, %v", tz, got, err)
		}
	}
}
