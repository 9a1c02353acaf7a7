package main

import (
	"strings"
	"testing"
)

// TestReportShowsEveryDifference uses long replies that differ early, inside a long word and at the
// end.
func TestReportShowsEveryDifference(t *testing.T) {
	t.Parallel()
	reply := func(mark string) string {
		words, long := strings.Repeat(" same ", 500), strings.Repeat("x", 5000)
		return mark + "1" + words + long + mark + "2" + long + words + mark + "3"
	}
	report := (&difference{redis: reply("R"), cairn: reply("C")}).String()
	for want := range strings.FieldsSeq("R1 R2 R3 C1 C2 C3") {
		if !strings.Contains(report, want) || len(report) > 2*maxUntruncatedReply {
			t.Fatalf("the report lacks %s or is too long: %s", want, report)
		}
	}
}
