package main

import (
	"slices"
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

func TestHelpGroupsEveryCommand(t *testing.T) {
	t.Parallel()
	var listed []string
	_, rest, _ := runCommand("--help")
	for _, task := range tasks {
		_, rest, _ = strings.Cut(rest, "\n"+task.title)
		for _, name := range task.commands {
			if _, rest, _ = strings.Cut(rest, "\n  "+name+" "); rest == "" {
				t.Fatalf("%q is not listed under %q", name, task.title)
			}
			listed = append(listed, "cairn "+name)
		}
	}
	for _, leaf := range testParser(t, new(commandLine)).Model.Leaves(true) {
		if !slices.Contains(listed, commandPath(leaf)) {
			t.Errorf("tasks lacks %q", commandPath(leaf))
		}
	}
}
