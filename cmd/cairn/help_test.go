package main

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestHelp checks that "cairn help COMMAND" equals "cairn COMMAND --help".
func TestHelp(t *testing.T) {
	testnode.Parallel(t)
	for _, command := range []string{"", "server", "cluster", "cluster status", "help"} {
		words := strings.Fields(command)
		want := cairn(t, exitOK, append(words, "--help")...)
		if got := cairn(t, exitOK, append([]string{"help"}, words...)...); got != want || !strings.HasPrefix(want, "Usage: cairn") {
			t.Errorf("cairn help %s prints\n%s\nand --help\n%s", command, got, want)
		}
	}
	if got := cairn(t, exitUsage, "help", "nosuch"); !strings.Contains(got, "nosuch") {
		t.Errorf("cairn help nosuch prints %q", got)
	}
}
