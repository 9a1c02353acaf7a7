package client

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/resp"
)

// commands is this program's own table, so help needs neither a connection nor a permission.
var commands = sync.OnceValue(handlers.NewTable)

type request struct {
	args    []string
	name    string // in lower case; "config|get" for a subcommand
	known   bool   // the command table has it
	hasKeys bool
	writes  bool // it may change data
	// anchors means that it matters on which node the command runs: it has keys or changes the node.
	anchors bool
}

func newRequest(args []string) request {
	// A typed "config|set" is an unknown command, not a subcommand.
	r := request{args: args, name: strings.ToLower(strings.ReplaceAll(args[0], "|", " "))}
	words := make([][]byte, len(args))
	for i, a := range args {
		words[i] = []byte(a)
	}
	if row, _ := commands().Lookup(words); row != nil {
		r.name, r.known = row.Name, true
		if row.ArityOK(len(words)) {
			keys, _ := row.KeysOf(nil, words) // the server reports a malformed request
			r.hasKeys = len(keys) > 0
		}
		r.writes = row.Flags&command.Write != 0 || row.Flags&(command.RunsCommands|command.ReadOnly) == command.RunsCommands
		r.anchors = r.hasKeys || row.Group == "scripting" || row.Flags&(command.Write|command.Admin) != 0
	}
	return r
}

// parseLine returns a request without arguments for a blank line.
func parseLine(line string) (request, error) {
	words, ok := resp.SplitArgs([]byte(line))
	switch {
	case strings.Contains(line, "\x00"): // SplitArgs ignores the rest of the line
		return request{}, errors.New(`the line contains a NUL byte: use UTF-8, and write the byte as "\x00"`)
	case strings.Contains(strings.TrimSpace(line), "\r"): // further commands would become arguments
		return request{}, errors.New(`the line contains a carriage return: end lines with LF or CRLF, and write the byte as "\r"`)
	case !ok:
		return request{}, errors.New("unbalanced quotes, or no space after a closing quote")
	case len(words) == 0:
		return request{}, nil
	}
	args := make([]string, len(words))
	for i, w := range words {
		args[i] = string(w)
	}
	return newRequest(args), nil
}

func (r request) is(names ...string) bool { return slices.Contains(names, r.name) }

// streams reports whether messages follow the reply indefinitely.
func (r request) streams() bool { return r.is("subscribe", "psubscribe", "ssubscribe", "monitor") }

func (r request) unsubscribes() bool { return r.is("unsubscribe", "punsubscribe", "sunsubscribe") }

// unsupported reports whether the command suppresses replies or belongs to a replication stream.
func (r request) unsupported() bool {
	return r.is("client|reply", "sync", "psync", "replconf", "cairn.sync", "cairn.keys|snapshot")
}

func displayName(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "|", " ")) }
