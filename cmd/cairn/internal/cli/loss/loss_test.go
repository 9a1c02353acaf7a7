package loss

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestLossNeedsItsOption(t *testing.T) {
	var lines []string
	partial := NewPolicy(func(line string) { lines = append(lines, line) }, map[Option]bool{Partial: true, Force: false})
	for _, p := range []*Policy{nil, partial} {
		err := p.Check(Force, "%d keys have no other copy", 3)
		if e, ok := errors.AsType[*Error](err); !ok || e.Error() != "3 keys have no other copy; pass --force to accept this" {
			t.Errorf("got %v, want a refusal that names --force", err)
		}
	}
	for range 2 {
		if err := partial.Check(Partial, "line %d is cut", 7); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"warning: line 7 is cut (accepted with --partial)"}; !slices.Equal(lines, want) {
		t.Errorf("reported %q, want %q", lines, want)
	}
}

func TestReportsAreBounded(t *testing.T) {
	var lines []string
	p := NewPolicy(func(line string) { lines = append(lines, line) }, map[Option]bool{Partial: true})
	for i := range 10 * maxReports {
		if err := p.Check(Partial, "line %d is cut", i); err != nil {
			t.Fatal(err)
		}
	}
	if len(lines) != maxReports+1 || !strings.Contains(lines[maxReports], "further losses") {
		t.Errorf("reported %q", lines)
	}
}
