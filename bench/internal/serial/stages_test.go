package serial

import (
	"strings"
	"testing"
	"time"

	"github.com/google/pprof/profile"
)

// usageOf returns the usage of one SET, given the microseconds of each stack.
func usageOf(stacks map[string]int64) usage {
	u := usage{profile: &profile.Profile{}, sets: 1}
	for stack, micros := range stacks {
		var location profile.Location
		for name := range strings.FieldsSeq(stack) {
			location.Line = append(location.Line, profile.Line{Function: &profile.Function{Name: "module/" + name}})
		}
		u.profile.Sample = append(u.profile.Sample, &profile.Sample{Location: []*profile.Location{&location}, Value: []int64{micros}})
		u.cpu += time.Duration(micros) * time.Microsecond
	}
	return u
}

func TestTable(t *testing.T) {
	t.Parallel()
	earlier := &column{name: "earlier", lacks: map[string]bool{"Replica, parallel": true}, nodes: [2]usage{
		usageOf(map[string]int64{"server.(*loop).run": 8, "server.(*loop).run engine.(*Txn).apply": 2}),
		usageOf(map[string]int64{apply: 4}),
	}}
	current := &column{name: "current", expiring: true, nodes: [2]usage{
		usageOf(map[string]int64{"server.(*loop).run engine.(*Txn).apply": 19, "server.(*loop).run engine.(*Txn).apply engine.(*Txn).sequence": 1}),
		usageOf(map[string]int64{apply: 1, apply + " " + applyPart: 2, applyPart: 3}),
	}}
	var table strings.Builder
	err := writeTable(&table, []*column{earlier, current})
	for _, want := range []string{
		"| Commit mutex | 2.00 (20.0%) | 1.00 (5.0%) |",
		"| Replica, serial | 4.00 (40.0%) | 1.00 (5.0%) |",
		"| Replica, parallel | – | 5.00 (25.0%) |",
		"| Expirers | – | no samples |",
	} {
		if !strings.Contains(table.String(), want) {
			t.Errorf("missing %s in\n%s", want, &table)
		}
	}
	if err == nil || !strings.Contains(err.Error(), "current: no samples in engine.(*expirer).run") {
		t.Errorf("error for a stage without samples: %v", err)
	}
}
