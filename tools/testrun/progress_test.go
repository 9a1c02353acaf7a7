package main

import (
	"strings"
	"testing"
)

func TestProgressNamesFailures(t *testing.T) {
	var out strings.Builder
	r := newResults(&out, strings.NewReplacer())
	r.handle(event{Action: "run", Package: "p", Test: "TestA/case"})
	r.handle(event{Action: "fail", Package: "p", Test: "TestA/case"})
	r.printProgress()
	if want := "running p; TestA has failed\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %q, want the suffix %q", &out, want)
	}
}

func TestPanicAfterAPassedTestIsPrinted(t *testing.T) {
	var out strings.Builder
	r := newResults(&out, strings.NewReplacer())
	for _, e := range []event{
		{"run", "p", "TestA", ""},
		{"output", "p", "TestA", "--- PASS: TestA (0.00s)\n"},
		{"output", "p", "TestA", "panic: another test hangs\n"},
		{"pass", "p", "TestA", ""},
		{"fail", "p", "", ""},
	} {
		r.handle(e)
	}
	if got := out.String(); got != "panic: another test hangs\n" {
		t.Errorf("got %q, want the panic", got)
	}
}
