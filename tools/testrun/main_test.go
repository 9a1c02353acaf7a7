package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	execIfWrapper()
	m.Run()
}

// TestRuns runs the tests in testdata/sample with the go command.
func TestRuns(t *testing.T) {
	// The test cache tracks only the files that this process opens, so the test reads the sample by
	// making a copy.
	sample, binaries := t.TempDir(), t.TempDir()
	if err := os.CopyFS(sample, os.DirFS("testdata/sample")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, args string
		code       int
		runs       map[string]int
		output     []string
	}{
		{
			"passes", "-- -run=TestPasses|TestSkips$ .", 0, map[string]int{"TestPasses": 1},
			[]string{"ok  \tsample", "\n1 passed, 0 failed, 1 skipped\n"},
		},
		{
			"flaky", "-- -run=TestPasses|TestFlaky .", 0, map[string]int{"TestPasses": 1, "TestFlaky": 2, "TestFlakySubtest": 2},
			[]string{
				"FLAKY sample.TestFlaky (passed when retried)\n    sample_test.go:27: 2 memtables are retained\n",
				"FLAKY sample.TestFlakySubtest", "\n3 passed, 0 failed, 0 skipped\n",
			},
		},
		{
			"retries off", "-retries 0 -- -run=TestFlaky$ .", 1, map[string]int{"TestFlaky": 1},
			[]string{"FAILED sample.TestFlaky (retries are off)"},
		},
		{
			"always fails", "-- -run=TestAlwaysFails|TestFlaky$ .", 1, map[string]int{"TestAlwaysFails": 2, "TestFlaky": 2},
			[]string{"FAILED sample.TestAlwaysFails (failed twice)", "FLAKY sample.TestFlaky", "\n1 passed, 1 failed, 0 skipped\n"},
		},
		{
			"skipped when retried", "-- -run=TestSkipsWhenRetried .", 1, nil,
			[]string{"FAILED sample.TestSkipsWhenRetried (did not run when retried)"},
		},
		{
			"incorrect", "-- -run=TestLostWrite|TestGuarantee .", 1, map[string]int{"TestLostWrite": 1, "TestGuarantee": 1},
			[]string{"FAILED sample.TestLostWrite (not retried: lost write", "FAILED sample.TestGuarantee (not retried: test of a guarantee)"},
		},
		{
			"packages", "-- ./broken ./exits ./leaks ./panics", 1, nil,
			[]string{
				"undefined: undeclared", "FAILED sample/broken (not retried", "FAILED sample/exits (not retried",
				"found unexpected goroutines", "FAILED sample/leaks (not retried",
				"FAILED sample/panics.TestPanics (not retried: panic)\n    panic: index out of range",
			},
		},
		{
			"alone", "-alone ./panics -- -run=TestPasses|TestPanics .", 1, map[string]int{"TestPasses": 1},
			[]string{"FAILED sample/panics.TestPanics", "\n1 passed, 2 failed, 0 skipped\n"},
		},
		{
			"only", "-only testdata/list.txt -- . ./broken ./panics", 1, map[string]int{"TestPasses": 1, "TestFlaky": 2, "TestFlakySubtest": 0},
			[]string{"FAILED sample/panics.TestPanics", "\n2 passed, 2 failed, 0 skipped\n"},
		},
		{
			"except", "-except testdata/list.txt -alone ./panics -- -run=TestPasses|TestFlaky|TestPanics .", 0,
			map[string]int{"TestPasses": 0, "TestFlaky": 0, "TestFlakySubtest": 2},
			[]string{"\n1 passed, 0 failed, 0 skipped\n"},
		},
		{"nothing selected", "-only testdata/list.txt -- ./broken", 2, nil, []string{"no package is selected"}},
		{"two lists", "-only testdata/list.txt -except testdata/list.txt -- .", 2, nil, []string{"only one list"}},
		{"bad list", "-only testdata/sample/go.mod -- .", 2, nil, []string{`go.mod:1: "sample" is not the name`}},
		{"unusable cache", "-binaries /dev/null/tests -- -run=TestPasses .", 0, nil, []string{"linking all", "\n1 passed"}},
		{"bad flag of go test", "-- -count=x .", 2, nil, []string{"testrun: go test: exit status 2"}},
		{"bad retries", "-retries 2 -- .", 2, nil, []string{"must be 0 or 1"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			runs := t.TempDir()
			t.Setenv("SAMPLE_RUNS", runs)
			report := filepath.Join(runs, "report")
			args := []string{"-C", sample, "-report", report, "-binaries", binaries, "-guarantees", filepath.Join(sample, "guarantees.md")}
			var out strings.Builder
			if code := run(append(args, strings.Fields(c.args)...), &out); code != c.code {
				t.Errorf("got exit code %d, want %d", code, c.code)
			}
			for test, want := range c.runs {
				if got, _ := os.ReadFile(filepath.Join(runs, test)); len(got) != want {
					t.Errorf("got %d runs of %s, want %d", len(got), test, want)
				}
			}
			reported, _ := os.ReadFile(report)
			for _, want := range c.output {
				if !strings.Contains(out.String(), want) {
					t.Errorf("want %q in the output", want)
				}
				listed := strings.HasPrefix(want, "FAILED") || strings.HasPrefix(want, "FLAKY")
				if listed && !strings.Contains(string(reported), want) {
					t.Errorf("want %q in the report:\n%s", want, reported)
				}
			}
			if t.Failed() {
				t.Logf("output:\n%s", &out)
			}
		})
	}
}

func TestBinariesHaveOneUser(t *testing.T) {
	dir := t.TempDir()
	for _, want := range []string{"-o=" + dir, ""} {
		var r runner
		release, err := r.keepBinaries(dir)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(release)
		if got := strings.Join(r.flags, " "); got != want {
			t.Errorf("got flags %q, want %q", got, want)
		}
	}
}

func TestProgress(t *testing.T) {
	var out strings.Builder
	r := newResults(&out, strings.NewReplacer())
	r.packages = 3
	r.handle(event{Action: "pass", Package: module + "server"})
	r.handle(event{Action: "start", Package: module + "engine"})
	r.printProgress()
	if want := "1 of 3 packages done; running engine\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %q, want the suffix %q", &out, want)
	}
}

// TestEarlyExit checks that a retry cannot make up for the tests that a process never reached.
func TestEarlyExit(t *testing.T) {
	t.Parallel()
	r := newResults(t.Output(), strings.NewReplacer())
	for _, e := range []event{
		{"run", "p", "TestA", ""},
		{"output", "p", "TestA", "    a_test.go:1: timed out\n"},
		{"fail", "p", "TestA", ""},
		{"output", "p", "", "signal: killed\n"},
		{"fail", "p", "", ""},
	} {
		r.handle(e)
	}
	if len(r.failures) != 2 || (policy{}).forbidsRetry(r.failures[1]) == "" {
		t.Errorf("want a final failure of the package, got:\n%s", r.listFailures())
	}
}
