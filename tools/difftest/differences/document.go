package differences

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/tools/difftest/oracle"
)

const intro = `# Differences from Redis and Valkey

Cairn reports itself as Redis 7.2 and also supports the commands and options that Redis 8.8 and Valkey 9.1 have added,
except the [unsupported commands](commands.md#unsupported-commands). Where Redis and Valkey disagree, Cairn accepts
both syntaxes and replies like Redis 8.8, unless that would change a reply that programs written for Cairn rely on.

The differential tester (~tools/difftest~) sends the same random commands to Cairn and to Redis 7.0, Redis 8.8 or
Valkey 9.1, and compares replies, data and keyspace notifications. It accepts only the differences on this page, which
~go run ./tools/gendocs~ generates from ~tools/difftest/differences~.
`

// Document renders the intended differences as docs/reference/differences.md.
func Document() string {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(intro, "~", "`"))
	for _, s := range Sections {
		fmt.Fprintf(&b, "\n## %s\n\n", s.Title)
		if s.Intro != "" {
			fmt.Fprintf(&b, "%s\n\n", s.Intro)
		}
		note := "reason"
		if s.From != oracle.Any {
			note = s.From.String()
		}
		fmt.Fprintf(&b, "| topic | Cairn | %s |\n|---|---|---|\n", note)
		for _, d := range s.Entries {
			fmt.Fprintf(&b, "| %s | %s | %s |\n", d.Name, d.Cairn, d.Note)
		}
	}
	return b.String()
}

// Of returns the names of the differences that concern a command, such as "get" or
// "object|encoding".
func Of(command string) []string {
	container, sub, isSub := strings.Cut(command, "|")
	var names []string
	for _, s := range Sections {
		for _, d := range s.Entries {
			if slices.ContainsFunc(strings.Fields(d.Commands), func(c string) bool {
				return c == command || isSub && (c == container+"|*" || c == "*|"+sub)
			}) {
				names = append(names, d.Name)
			}
		}
	}
	return names
}
