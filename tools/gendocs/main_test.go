package main

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/tools/difftest/differences"
)

func TestDocsAreUpToDate(t *testing.T) {
	pages, err := renderPages()
	if err != nil {
		t.Fatal(err)
	}
	for path, page := range pages {
		have, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(have, page) {
			t.Errorf("%s is stale: run `go run ./tools/gendocs`", path)
		}
	}
}

func TestCommandWithoutEntryFailsGeneration(t *testing.T) {
	// The wildcard of a difference covers new|help, but is no substitute for an entry.
	for _, name := range []string{"new", "json.new", "client|new", "new|help"} {
		_, err := renderCommands([]*command.Command{{Name: name, Group: "string", Since: "9.0.0"}})
		if err == nil || !strings.HasPrefix(err.Error(), name+" needs one entry") {
			t.Errorf("%s: got the error %v, want one about its missing entry", name, err)
		}
	}
}

func TestCompatibility(t *testing.T) {
	for name, want := range map[string]string{
		"incr":      "as Redis",
		"delifeq":   "as Valkey",
		"keys":      "differs: [key order](differences.md#keys-and-expiry)",
		"cms.query": "not compared",
		"json.mset": "not compared; differs: [JSON](json.md#differences-from-redis)",
	} {
		if got, err := compatibility(&command.Command{Name: name}); err != nil || got != want {
			t.Errorf("%s: got %q and the error %v, want %q", name, got, err, want)
		}
	}
}

func TestEntriesNameCommands(t *testing.T) {
	rows, lists := commandRows(), slices.Collect(maps.Values(entries))
	for _, d := range describedElsewhere {
		lists = append(lists, d.commands)
	}
	for name := range strings.FieldsSeq(strings.Join(lists, " ")) {
		if !slices.ContainsFunc(rows, func(c *command.Command) bool { return c.Name == name && !isOwn(c) }) {
			t.Errorf("%s has an entry, but does not exist or is Cairn's own", name)
		}
	}
}

// TestEachTypeHasACategory checks that each data type has an ACL category and a heading on the
// page, both named after the type.
func TestEachTypeHasACategory(t *testing.T) {
	for _, of := range keys.Types {
		group := types.TypeName(of)
		if of == keys.TypeZSet {
			group = "sorted-set"
		}
		rank(group) // panics without a heading
		category := strings.ReplaceAll(group, "-", "")
		if numbers, ok := commands.ACL().Category(category); !ok || len(numbers) == 0 {
			t.Errorf("no command has the category %s, or categories in server/command/table_acl.go lacks it", category)
		}
	}
}

// TestCairnCommandsHavePrefix checks that Cairn's commands cannot collide with future Redis
// commands.
func TestCairnCommandsHavePrefix(t *testing.T) {
	commands.Each(func(c *command.Command) {
		if isOwn(c) && !strings.HasPrefix(c.Name, "cairn.") {
			t.Errorf("%s is specific to Cairn, so its name must start with cairn.", c.Name)
		}
	})
}

// TestDifferencesConcernCommands checks that every command named by a difference exists.
func TestDifferencesConcernCommands(t *testing.T) {
	there := make(map[string]bool)
	commands.Each(func(c *command.Command) {
		there[c.Name] = true
		for _, s := range c.Sub {
			container, sub, _ := strings.Cut(s.Name, "|")
			there[s.Name], there[container+"|*"], there["*|"+sub] = true, true, true
		}
	})
	var all []differences.Difference
	for _, s := range differences.Sections {
		all = append(all, s.Entries...)
	}
	for _, d := range all {
		for name := range strings.FieldsSeq(d.Commands) {
			if !there[name] {
				t.Errorf("%s: there is no command %s", d.Name, name)
			}
		}
	}
}
