package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// event is a line of "go test -json"; see "go doc test2json" and "go help buildjson".
type event struct {
	Action, Package, Test, Output string
}

// results collects the events of "go test". As that command does without -v, it prints
// one line for each package, and the output of failed tests.
type results struct {
	mu      sync.Mutex // orders Write and printProgress
	began   time.Time
	out     io.Writer
	paths   *strings.Replacer // applied to the output of tests
	partial []byte            // an incomplete line
	running map[string]*packageRun

	packages, finished int
	passed, skipped    int // top-level tests
	failures           []*failure
}

// packageRun is the state of a package whose tests are still running.
type packageRun struct {
	output   strings.Builder             // output that belongs to no test
	tests    map[string]*strings.Builder // the output of unfinished tests and subtests
	failures []*failure
}

func newResults(out io.Writer, paths *strings.Replacer) *results {
	return &results{began: time.Now(), out: out, paths: paths, running: map[string]*packageRun{}}
}

// Write consumes the output of the go command. It passes on lines that are not events.
func (r *results) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.partial = append(r.partial, p...)
	for {
		line, rest, complete := bytes.Cut(r.partial, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		r.partial = rest
		var e event
		if json.Unmarshal(line, &e) != nil || e.Action == "" {
			fmt.Fprintf(r.out, "%s\n", line)
		} else {
			r.handle(e)
		}
	}
}

func (r *results) handle(e event) {
	if e.Package == "" { // the compiler's output
		fmt.Fprint(r.out, e.Output)
		return
	}
	p := r.running[e.Package]
	if p == nil {
		p = &packageRun{tests: map[string]*strings.Builder{}}
		r.running[e.Package] = p
	}
	switch {
	case e.Action == "run":
		p.tests[e.Test] = new(strings.Builder)
	case e.Action == "output":
		e.Output = r.paths.Replace(e.Output)
		p.addOutput(e)
	case e.Action != "pass" && e.Action != "skip" && e.Action != "fail":
	case e.Test != "":
		r.endTest(p, e)
	default:
		r.endPackage(p, e)
	}
}

var progressLine = regexp.MustCompile(`^=== (RUN|PAUSE|CONT|NAME) `)

func (p *packageRun) addOutput(e event) {
	switch text := p.tests[e.Test]; {
	case progressLine.MatchString(e.Output):
	case text != nil:
		text.WriteString(e.Output)
	default:
		p.output.WriteString(e.Output)
	}
}

func (r *results) endTest(p *packageRun, e event) {
	text := p.tests[e.Test]
	if text == nil {
		return
	}
	delete(p.tests, e.Test)
	// The go command attributes a crash to the test that has printed last, even if that has ended.
	if _, result, ok := strings.Cut(text.String(), "--- "+strings.ToUpper(e.Action)+": "+e.Test+" "); ok && e.Action != "fail" {
		_, later, _ := strings.Cut(result, "\n")
		p.output.WriteString(later)
	}
	top, _, subtest := strings.Cut(e.Test, "/")
	switch {
	case e.Action == "fail":
		i := slices.IndexFunc(p.failures, func(f *failure) bool { return f.test == top })
		if i < 0 {
			i, p.failures = len(p.failures), append(p.failures, &failure{pkg: e.Package, test: top})
		}
		p.failures[i].output += text.String()
	case subtest:
	case e.Action == "pass":
		r.passed++
	default:
		r.skipped++
	}
}

func (r *results) endPackage(p *packageRun, e event) {
	delete(r.running, e.Package)
	r.finished++
	output := p.output.String()
	last := strings.LastIndexByte(strings.TrimSuffix(output, "\n"), '\n') + 1
	if e.Action != "fail" && len(p.failures) == 0 {
		fmt.Fprint(r.out, output[last:])
		return
	}
	var unfinished strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p.tests)) {
		if text := p.tests[name].String(); text != "" {
			fmt.Fprintf(&unfinished, "%s--- FAIL: %s (did not finish)\n", text, name)
		}
	}
	for _, f := range p.failures {
		fmt.Fprint(r.out, f.output)
	}
	fmt.Fprint(r.out, unfinished.String(), output)
	r.failures = append(r.failures, p.failures...)
	// Retries can make up for failed tests, but not for tests that never ran because the process
	// ended early. Such a process does not print the final FAIL line.
	completed := len(p.tests) == 0 && strings.Contains("\n"+output, "\nFAIL\n")
	if len(p.failures) == 0 || !completed || crashReason(output) != "" {
		r.failures = append(r.failures, &failure{pkg: e.Package, output: unfinished.String() + output})
	}
}
