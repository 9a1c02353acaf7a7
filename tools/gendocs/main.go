// Gendocs generates these pages of docs/reference:
//
//	commands.md       from the command table and compatibility_entries.go
//	configuration.md  from the directive table and configuration.md.tmpl
//	differences.md    from the differential tester's list of intended differences
//	metrics.md        from the fields of INFO engine and the Prometheus metrics
//
// Run it from the repository root: go run ./tools/gendocs
package main

import (
	"bytes"
	"cmp"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/cairndb/cairn/internal/syntax"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/tools/difftest/differences"
)

// renderPages returns the content of each generated page, by path.
func renderPages() (map[string][]byte, error) {
	commandsPage, err := renderCommands(commandRows())
	if err != nil {
		return nil, err
	}
	return map[string][]byte{
		"docs/reference/commands.md":      commandsPage,
		"docs/reference/configuration.md": renderConfiguration(),
		"docs/reference/differences.md":   []byte(differences.Document()),
		"docs/reference/metrics.md":       renderMetrics(),
	}, nil
}

// commands is the table that the pages describe.
var commands = handlers.NewTable()

func main() {
	pages, err := renderPages()
	if err != nil {
		log.Fatal(err)
	}
	for path, page := range pages {
		if err := os.WriteFile(path, page, 0o644); err != nil {
			log.Fatal(err)
		}
	}
}

const intro = `# Commands

Generated from the command table by ` + "`go run ./tools/gendocs`" + `; do not edit. *Since* is the version of Redis or Valkey
that introduced a command, or Cairn's version for its own commands. Unsupported commands are listed
[at the end](#unsupported-commands).

| compatibility | meaning |
|---|---|
| as Redis, as Valkey | Tests compare its replies with those of a real server. The general [differences](differences.md), such as memory limits and those between server versions, still apply. |
| differs | The links describe the known differences. |
| not compared | No test compares its results with those of a real Redis or Valkey, so it may have unknown differences. |
| Cairn's own | Only Cairn has the command. |
`

// groups lists the command groups and their headings, in page order.
var groups = []struct{ name, title string }{
	{"string", "Strings"}, {"bitmap", "Bitmaps"}, {"list", "Lists"}, {"hash", "Hashes"}, {"set", "Sets"}, {"sorted-set", "Sorted sets"},
	{"timeseries", "Time series"},
	{"bf", "Bloom filters"}, {"cf", "Cuckoo filters"},
	{"json", "JSON"},
	{"search", "Search"}, {"suggestion", "Suggestions"}, {"vector_set", "Vector sets"},
	{"cms", "Count-min sketches"}, {"topk", "Top-k"}, {"tdigest", "t-digests"},
	{"array", "Arrays"},
	{"stream", "Streams"}, {"hyperloglog", "HyperLogLog"}, {"geo", "Geospatial indexes"}, {"generic", "Keys"}, {"transactions", "Transactions"},
	{"connection", "Connection"}, {"server", "Server"}, {"cluster", "Cluster"},
	{"pubsub", "Pub/sub"}, {"scripting", "Scripts and functions"}, {"sentinel", "Sentinel"},
}

func rank(group string) int {
	for i, g := range groups {
		if g.name == group {
			return i
		}
	}
	panic("groups has no heading for the command group " + group)
}

// commandRows returns the commands and subcommands that have a row, in page order.
func commandRows() []*command.Command {
	var rows []*command.Command
	commands.Each(func(c *command.Command) {
		if len(c.Sub) == 0 || c.Run != nil {
			rows = append(rows, c)
		}
		rows = append(rows, c.Sub...)
	})
	slices.SortStableFunc(rows, func(a, b *command.Command) int {
		return cmp.Or(rank(a.Group)-rank(b.Group), strings.Compare(words(a), words(b)))
	})
	return rows
}

func renderCommands(rows []*command.Command) ([]byte, error) {
	var out bytes.Buffer
	out.WriteString(intro)
	group := ""
	for _, c := range rows {
		compatible, err := compatibility(c)
		if err != nil {
			return nil, err
		}
		if c.Group != group {
			group = c.Group
			fmt.Fprintf(&out, "\n## %s\n\n| command | description | complexity | since | compatibility |\n|---|---|---|---|---|\n", groups[rank(group)].title)
		}
		fmt.Fprintf(&out, "| `%s` | %s | %s | %s | %s |\n", cell(syntax.Usage(c.Name, c.Args)), cell(c.Summary), cell(c.Complexity), c.Since, compatible)
	}
	out.WriteString(missing())
	return out.Bytes(), nil
}

// missing renders the section on unsupported commands and their alternatives.
func missing() string {
	names := make(map[string][]string)
	commands.Unsupported(func(name, instead string) {
		names[instead] = append(names[instead], "`"+strings.ToUpper(strings.ReplaceAll(name, "|", " "))+"`")
	})
	var out strings.Builder
	out.WriteString("\n## Unsupported commands\n\nThese Redis and Valkey commands return an unknown-command error that identifies them as unsupported.\n\n" +
		"| commands | alternative or reason |\n|---|---|\n")
	for _, instead := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[instead])
		fmt.Fprintf(&out, "| %s | %s |\n", strings.Join(names[instead], " "), instead)
	}
	return out.String()
}

// cell escapes s for use in a Markdown table cell.
func cell(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(s, "|", `\|`), "\n", " ")
}

// words returns the command's name as a client sends it.
func words(c *command.Command) string { return strings.ReplaceAll(c.Name, "|", " ") }
