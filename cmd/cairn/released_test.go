package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/tools/testnode"
)

var addToReleased = flag.Bool("released", false, "add the current interface to the list of released names")

// releasedFile lists the interface that programs, scripts and operators may rely on. Entries are
// added to it but never removed.
const releasedFile = "testdata/released.txt"

// TestReleasedInterfaceIsSupported checks that everything in releasedFile is still supported.
func TestReleasedInterfaceIsSupported(t *testing.T) {
	testnode.Parallel(t)
	file, err := os.ReadFile(releasedFile)
	if err != nil {
		t.Fatal(err)
	}
	released, today := strings.Split(strings.TrimSpace(string(file)), "\n"), surface(t)
	if *addToReleased {
		all := append(released, today...)
		slices.Sort(all)
		text := strings.Join(slices.Compact(all), "\n") + "\n"
		if err := os.WriteFile(releasedFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	served := make(map[string]bool)
	for _, line := range today {
		served[line] = true
	}
	for _, line := range released {
		if !served[line] && !arityRelaxed(line, served) {
			t.Errorf("%q was released but is no longer supported", line)
		}
	}
}

// arityRelaxed reports whether line has the arity of a command that now needs fewer arguments, and
// so still accepts every released request.
func arityRelaxed(line string, served map[string]bool) bool {
	name, arity, _ := strings.Cut(line, ", arity ")
	released, _ := strconv.Atoi(strings.TrimPrefix(arity, "-"))
	for minimum := 1; minimum <= released; minimum++ {
		if served[fmt.Sprintf("%s, arity -%d", name, minimum)] {
			return true
		}
	}
	return false
}

// surface returns a line for each command and option, each directive and value, each subcommand and
// flag of the program, and each exit code.
func surface(t *testing.T) []string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	handlers.NewTable().Each(func(c *command.Command) {
		for _, row := range append([]*command.Command{c}, c.Sub...) {
			name := strings.ToUpper(strings.ReplaceAll(row.Name, "|", " "))
			add("command %s, arity %d", name, row.Arity)
			for _, token := range tokens(row.Args) {
				add("command %s, option %s", name, token)
			}
		}
	})
	for _, d := range config.Directives() {
		for _, name := range []string{d.Name, d.Alias} {
			if name != "" {
				add("directive %s", name)
			}
		}
		if d.Flags&config.Hot != 0 {
			add("directive %s, changed by CONFIG SET", d.Name)
		}
		for _, word := range d.Words {
			add("directive %s, value %s", d.Name, word)
		}
	}
	parser, err := kong.New(new(commandLine), kong.Name("cairn"), kong.Bind(new(output)), kong.Vars{"backup_url": urlHelp})
	if err != nil {
		t.Fatal(err)
	}
	lines = append(lines, commandLineOf(parser.Model.Node, "cairn")...)
	for code, meaning := range map[int]string{exitOK: "success", exitFailure: "failure", exitUsage: "wrong usage or configuration", exitCorrupt: "damage found"} {
		add("exit code %d, %s", code, meaning)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// tokens returns the keywords of a command's options, including nested ones.
func tokens(args []arg.Doc) (words []string) {
	for _, a := range args {
		if a.Token != "" {
			words = append(words, a.Token)
		}
		words = append(words, tokens(a.Args)...)
	}
	return words
}

func commandLineOf(n *kong.Node, path string) (lines []string) {
	for _, f := range n.Flags {
		lines = append(lines, fmt.Sprintf("flag %s --%s", path, f.Name))
		if f.Short != 0 {
			lines = append(lines, fmt.Sprintf("flag %s -%c", path, f.Short))
		}
	}
	for _, p := range n.Positional {
		lines = append(lines, fmt.Sprintf("argument %s %s", path, p.Name))
	}
	for _, child := range n.Children {
		below := path + " " + child.Name
		lines = append(append(lines, "program "+below), commandLineOf(child, below)...)
	}
	return lines
}
