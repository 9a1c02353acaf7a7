package serial

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/google/pprof/profile"
)

// role indexes the two nodes of a run.
type role int

const (
	primary role = iota
	replica
)

var roleNames = [...]string{primary: "primary", replica: "replica"}

// A stage is a row of the table: the samples whose stacks have a function of include and none of
// exclude.
type stage struct {
	name             string
	node             role
	include, exclude []string
	// earlier replaces include if the profile has none of its functions.
	earlier []string
	// parallel marks the stages that earlier releases do not have. They are required if the build
	// has the function.
	parallel bool
	// expiring marks the stages that run only if keys expire.
	expiring bool
}

const (
	applyPart  = "engine.(*applyPart).run"
	decodePart = "engine.(*applier).decodePart"
	apply      = "engine.(*Store).ApplyReplicated"
	drainPart  = "engine.(*drainPart).run"
)

// stages lists the rows. Shares are relative to the first.
var stages = []stage{
	{name: "Event loops", include: []string{"server.(*loop).run"}},
	{name: "Commit mutex", include: []string{"engine.(*Txn).sequence", "engine.(*commitQueue).finish"}, earlier: []string{"engine.(*Txn).apply"}},
	{name: "Counters' mutex", include: []string{"counters.(*Table).Apply"}, expiring: true},
	{name: "Replica, serial", node: replica, include: []string{apply}, exclude: []string{decodePart, applyPart}},
	{name: "Replica, parallel", node: replica, include: []string{decodePart, applyPart}, parallel: true},
	{name: "Replica, socket and log", node: replica, include: []string{"replication.(*link).run"}, exclude: []string{apply}},
	{name: "Drainer, serial", include: []string{"engine.(*drainer).run"}, exclude: []string{drainPart}},
	{name: "Drainer, parallel", include: []string{drainPart}, parallel: true},
	{name: "Expirers", include: []string{"engine.(*expirer).run"}, expiring: true},
	{name: "Pebble's flush", include: []string{"pebble/v2.(*DB).flush"}},
	{name: "Log write", include: []string{"log.(*Log).writeOut"}},
}

// calls reports whether a sample's stack, including inlined calls, has one of the functions.
func calls(s *profile.Sample, functions []string) bool {
	for _, location := range s.Location {
		for _, line := range location.Line {
			if slices.ContainsFunc(functions, func(f string) bool { return strings.HasSuffix(line.Function.Name, "/"+f) }) {
				return true
			}
		}
	}
	return false
}

// fraction returns the stage's fraction of a profile, and whether any of its functions ran.
func (st stage) fraction(p *profile.Profile) (fraction float64, found bool) {
	for _, include := range [][]string{st.include, st.earlier} {
		var own, all int64
		for _, s := range p.Sample {
			all += s.Value[0]
			if calls(s, include) {
				found = true
				if !calls(s, st.exclude) {
					own += s.Value[0]
				}
			}
		}
		if found {
			return float64(own) / float64(all), true
		}
	}
	return 0, false
}

// writeTable prints the stages of each column. It fails if a stage has no samples, so that a
// renamed function does not look like an improvement.
func writeTable(w io.Writer, columns []*column) (err error) {
	fmt.Fprint(w, "CPU time in µs per SET, and as a share of the primary's event loops.\n\n| Stage |")
	for _, c := range columns {
		fmt.Fprintf(w, " %s |", c.name)
	}
	fmt.Fprintf(w, "\n|---|%s\n", strings.Repeat("---|", len(columns)))
	for _, st := range stages {
		fmt.Fprintf(w, "| %s |", st.name)
		for _, c := range columns {
			fraction, found := st.fraction(c.nodes[st.node].profile)
			switch {
			case st.expiring && !c.expiring, st.parallel && c.lacks[st.name]:
				fmt.Fprint(w, " – |")
			case found:
				fmt.Fprint(w, c.cell(st.node, fraction))
			default:
				fmt.Fprint(w, " no samples |")
				err = errors.Join(err, fmt.Errorf("%s: no samples in %s; raise -row-time, or update the function name",
					c.name, strings.Join(st.include, " or ")))
			}
		}
		fmt.Fprintln(w)
	}
	for node, name := range roleNames {
		fmt.Fprintf(w, "| Process, %s |", name)
		for _, c := range columns {
			fmt.Fprint(w, c.cell(role(node), 1))
		}
		fmt.Fprintln(w)
	}
	return err
}

// cell formats a fraction of a node's CPU time.
func (c *column) cell(node role, fraction float64) string {
	loops, _ := stages[0].fraction(c.nodes[primary].profile)
	micros := fraction * c.nodes[node].microsPerSet()
	return fmt.Sprintf(" %.2f (%.1f%%) |", micros, 100*micros/(loops*c.nodes[primary].microsPerSet()))
}
