package command

import (
	"github.com/cairndb/cairn/server/internal/script"
	"github.com/cairndb/cairn/server/node"
)

// ForRequest returns the row with which a request is dispatched. This is c itself, except for the
// EVAL and FCALL families, where it is a copy that reflects the script's flags. A script that may
// write is routed, paused and rejected like any write, and a no-writes script like any read (Redis:
// getCommandFlags).
func (c *Command) ForRequest(n *node.Node, args [][]byte) *Command {
	if c.scripted == nil { // kept small so that it is inlined
		return c
	}
	return c.scriptRow(n, args)
}

func (c *Command) scriptRow(n *node.Node, args [][]byte) *Command {
	if !c.ArityOK(len(args)) {
		return c
	}
	if c.Name == "eval" || c.Name == "eval_ro" {
		return c.scripted[scriptKind(script.Declared(args[1]))]
	}
	if c.Name == "fcall" || c.Name == "fcall_ro" {
		set, _ := n.ReadyFunctions()
		f := set.Function(args[1])
		if f == nil {
			return c.scripted[undeclaredScript]
		}
		return c.scripted[scriptKind(f.Flags, true)]
	}
	return c.scripted[scriptKind(n.Scripts.Declared(args[1]))]
}

// The kinds of scripts that dispatch distinguishes. A script without a shebang line may write, and
// may not read stale data.
const (
	undeclaredScript = iota
	writingScript
	readingScript
	staleWritingScript
	staleReadingScript
	scriptKinds
)

func scriptKind(flags script.Flags, declares bool) int {
	switch stale, reads := flags&script.AllowStale != 0, flags&script.NoWrites != 0; {
	case !declares:
		return undeclaredScript
	case stale && reads:
		return staleReadingScript
	case stale:
		return staleWritingScript
	case reads:
		return readingScript
	}
	return writingScript
}

// scriptRows returns a variant of c for each kind of script.
func (c *Command) scriptRows() *[scriptKinds]*Command {
	var rows [scriptKinds]*Command
	for kind, change := range [scriptKinds]struct{ without, with Flags }{
		undeclaredScript:   {Stale, 0},
		writingScript:      {Stale | CachesResult, Write},
		readingScript:      {Stale | CachesResult, 0},
		staleWritingScript: {CachesResult, Write},
		staleReadingScript: {CachesResult, 0},
	} {
		row := *c
		row.Flags = c.Flags&^change.without | change.with
		rows[kind] = &row
	}
	return &rows
}
