package config

import (
	"regexp"
	"slices"
	"strings"
)

// publicArgs is the number of leading arguments that are never secret, for the directives that may
// have a secret after them.
var publicArgs = map[string]int{"user": 1, "rename-command": 1, "loadmodule": 1}

// leadingName matches a directive's name, even in a line such as requirepass=secret.
var leadingName = regexp.MustCompile(`^[\w.-]*`)

// publicText returns the part of an invalid line that cannot contain a password, or "".
func (e *FileError) publicText() string {
	words := strings.Fields(e.Text)
	if len(words) == 0 {
		return ""
	}
	written := leadingName.FindString(strings.TrimLeft(words[0], `"'`))
	name := strings.ToLower(written)
	n, partlyPublic := publicArgs[name]
	known := partlyPublic || find(name) != nil || name == "include" || name == "rdma-port"
	// A single word in a file may be a password on a line of its own.
	if stray := !known && len(words) == 1 && e.Line > 0 && !isModuleDirective(name) && similar(name) == ""; stray || name == "" {
		return ""
	}
	args := words[1:]
	switch {
	case written != words[0]:
		return written + " ..."
	case !known || Secret(name):
		n = 0
	case !partlyPublic:
		n = len(args)
	}
	if i := slices.IndexFunc(args, startsSecret); i >= 0 {
		n = min(n, i)
	}
	if n >= len(args) {
		return e.Text
	}
	return strings.Join(words[:1+n], " ") + " ..."
}

// startsSecret reports whether an argument is a password rule, or the name of a secret directive
// that belongs on another line.
func startsSecret(arg string) bool {
	arg = strings.TrimLeft(arg, `"'-`)
	return strings.IndexAny(arg, "<>") == 0 || Secret(leadingName.FindString(arg))
}
