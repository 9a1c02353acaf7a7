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
This page describes the default; [~redis-version~](configuration.md#redis-version) removes several differences from Redis 8.

The differential tester (~tools/difftest~) sends the same random commands to Cairn and to Redis 7.0, Redis 8.8 or
Valkey 9.1, and compares replies, data and keyspace notifications. It accepts only the differences on this page, which
~go run ./tools/gendocs~ generates from ~tools/difftest/differences~.

The servers in these tests lack the modules for JSON, time series, filters, sketches and search, so **those commands
have never been compared with a running Redis**. Nor have the commands of releases after Redis 8.8. This page omits the
known differences of the modules and of [cluster management](cluster.md). The [command reference](commands.md) links to
them, and marks each command that is not compared.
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

// Links returns Markdown links, relative to docs/reference, to the differences that concern a
// command, such as "get" or "object|encoding".
func Links(command string) []string {
	container, sub, isSub := strings.Cut(command, "|")
	var links []string
	for _, s := range Sections {
		for _, d := range s.Entries {
			if slices.ContainsFunc(strings.Fields(d.Commands), func(c string) bool {
				return c == command || isSub && (c == container+"|*" || c == "*|"+sub)
			}) {
				links = append(links, fmt.Sprintf("[%s](differences.md#%s)", d.Name, s.anchor()))
			}
		}
	}
	return links
}

// anchor returns the anchor that GitHub generates for the section's heading.
func (s Section) anchor() string {
	return strings.NewReplacer(" ", "-", ",", "", ".", "").Replace(strings.ToLower(s.Title))
}
