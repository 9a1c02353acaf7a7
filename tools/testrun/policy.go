package main

import (
	"os"
	"regexp"
	"strings"
)

// policy decides which failures may be retried. A failure is final if it shows:
//
//   - a data race, a panic or a property test's counterexample;
//   - a lost write, a consistency violation or a wrong value, even if the test polled for the right
//     one;
//   - any error in virtual time, which does not depend on the machine's load;
//   - in a randomized test, the test of a guarantee, or a test of durability or concurrency, any
//     error that is not a timing symptom. All their checks concern correctness, however the message
//     is worded.
//
// Each error of a test is judged on its own, so a timeout does not excuse a wrong value.
type policy struct {
	guarantees map[string]bool // by failure.name
}

var qualifiedTest = regexp.MustCompile(`[a-z0-9/]+\.Test\w+`)

// newPolicy takes the tests of the guarantees from the named page, if any.
func newPolicy(page string) (policy, error) {
	p := policy{guarantees: map[string]bool{}}
	if page == "" {
		return p, nil
	}
	text, err := os.ReadFile(page)
	for _, name := range qualifiedTest.FindAllString(string(text), -1) {
		p.guarantees[name] = true
	}
	return p, err
}

var crashes = []struct {
	reason  string
	pattern *regexp.Regexp
}{
	{"data race", regexp.MustCompile(`WARNING: DATA RACE|race detected during`)},
	{"counterexample", regexp.MustCompile(`\[rapid\] (failed|flaky|panic)|failed on input`)},
	{"panic", regexp.MustCompile(`\bpanic(ked)?\b|fatal error: `)},
}

// crashReason searches all output, because the log of a node may be the only sign of its panic.
func crashReason(output string) string {
	for _, c := range crashes {
		if c.pattern.MatchString(output) {
			return c.reason
		}
	}
	return ""
}

var (
	violation = regexp.MustCompile(`(?i)\b(lost|loses?|loss|violat\w+|linearizable|inconsisten\w+|corrupt\w*|wrong|mismatch\w*)\b`)
	// wrongValue also matches a string or an array in the format of wire.Value.
	wrongValue = regexp.MustCompile(`(?i)\b(got|want|expected|instead of|differ\w*|match(es)?|missing|stale|acknowledged)\b|\$"|\$null|\*\[`)

	// timingSymptom matches a timeout, a connection error, an error reply that a cluster gives
	// while it changes, or a measured duration.
	timingSymptom = regexp.MustCompile(`timed out|i/o timeout|deadline exceeded` +
		`|connection refused|connection reset|broken pipe|address already in use` +
		`|(^|-|: )(ASK|BUSY|CLUSTERDOWN|LOADING|MASTERDOWN|MOVED|NOREPLICAS|READONLY|TRYAGAIN) \w` +
		`|\b(took|got) [\d.m]*\d[µm]?s\b`)
	// pollTimeout is the prefix that package poll gives to the last result of a condition.
	pollTimeout = regexp.MustCompile(`^timed out after \S+: `)
	// dataCondition distinguishes a poll that compares data from one that waits for a node.
	dataCondition = regexp.MustCompile(`(?i)\b(data|everything|caught up|converge\w*|up to date|digests?|keys?|values?|fields?` +
		`|documents?|results?|index(e[sd])?|functions?|librar(y|ies)|replicated)\b`)
	// An error that the test expected but did not get is not a timing symptom.
	expectation = regexp.MustCompile(`\b(want|expected)\b.*`)
)

// safetyTest matches the tests of durability and concurrency, by their package or their name.
var safetyTest = regexp.MustCompile(
	`^(engine/log|cmd/cairn/internal/node/sim|tools/(crash|difftest|migration|torture))\.` +
		`|\.Test\w*(Atomic|Backup|Concurren|Consist|Crash|Durab|Exact|Failover|Interrupt|Kill|Lock` +
		`|Los[est]|Move|Power|Recover|Reopen|Restart|Restore|Resum|Surviv|Transaction|While)`)

// randomized is logged by package seeds when a test that uses it fails.
const randomized = "to repeat these cases, set CAIRN_SEED"

// virtualTime is logged by package bubble when a test fails.
const virtualTime = "the test ran in virtual time"

// forbidsRetry returns the reason why the failure is final, or "" if the test may run again.
func (p policy) forbidsRetry(f *failure) string {
	if reason := crashReason(f.output); reason != "" {
		return reason
	}
	if f.test == "" {
		return "the package failed outside its tests"
	}
	if strings.Contains(f.output, virtualTime) {
		return "failure in virtual time"
	}
	errors := f.errors()
	if len(errors) == 0 {
		return "no error message"
	}
	for _, m := range errors {
		polled, cause := pollTimeout.MatchString(m.text), pollTimeout.ReplaceAllString(m.firstLine(), "")
		switch {
		case violation.MatchString(m.text):
			return "lost write, wrong value or consistency violation"
		case timingSymptom.MatchString(expectation.ReplaceAllString(cause, "")):
		case wrongValue.MatchString(m.text) || polled && dataCondition.MatchString(cause):
			return "wrong value"
		case polled:
		case strings.Contains(f.output, randomized):
			return "counterexample"
		case p.guarantees[f.name()]:
			return "test of a guarantee"
		case safetyTest.MatchString(f.name()):
			return "test of durability or concurrency"
		}
	}
	return ""
}
