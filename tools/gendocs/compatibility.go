package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/tools/difftest/differences"
)

// comparison identifies the real server with which tests compare a command. Its value is the label
// of such a command if no difference is known.
type comparison string

const (
	comparedWithRedis  comparison = "as Redis"
	comparedWithValkey comparison = "as Valkey"
	notCompared        comparison = "not compared"
)

// ownSubcommands are the subcommands that Cairn adds to commands of Redis.
var ownSubcommands = []string{"cluster|recover", "cluster|trimslots", "config|persist", "memory|bigkeys"}

// isOwn reports whether a command exists only in Cairn.
func isOwn(c *command.Command) bool {
	return strings.HasPrefix(c.Name, "cairn.") || slices.Contains(ownSubcommands, c.Name)
}

// compatibility returns a command's cell in the compatibility column. It fails unless the command
// is Cairn's own or has exactly one entry.
func compatibility(c *command.Command) (string, error) {
	if isOwn(c) {
		return "Cairn's own", nil
	}
	var found []comparison
	for with, names := range entries {
		if slices.Contains(strings.Fields(names), c.Name) {
			found = append(found, with)
		}
	}
	if len(found) != 1 {
		return "", fmt.Errorf("%s needs one entry in tools/gendocs/compatibility_entries.go, but has %d",
			c.Name, len(found))
	}
	links := differences.Links(c.Name)
	for _, d := range describedElsewhere {
		if slices.Contains(strings.Fields(d.commands), c.Name) {
			links = append(links, fmt.Sprintf("[%s](%s)", d.topic, d.link))
		}
	}
	if len(links) == 0 {
		return string(found[0]), nil
	}
	text := "differs: " + strings.Join(links, "; ")
	if found[0] == notCompared {
		text = string(notCompared) + "; " + text
	}
	return text, nil
}
