package command

import "github.com/cairndb/cairn/engine"

// RecordOnly is Command.Probe for a command that reads no sub-keys.
func RecordOnly(*engine.Txn, engine.Key, *engine.Record, [][]byte, func([]byte)) bool { return true }

// AlwaysCostly is Command.Costly for a command whose arguments and value size do not bound its work.
func AlwaysCostly([][]byte) bool { return true }

// EveryNth returns the first argument and every nth after it. The result may alias args.
func EveryNth(args [][]byte, n int) [][]byte {
	if n == 1 {
		return args
	}
	selected := make([][]byte, 0, len(args)/n+1)
	for i := 0; i < len(args); i += n {
		selected = append(selected, args[i])
	}
	return selected
}

// Interruptible reports whether a command may be rolled back at a disk read and run again. That
// suits commands whose only effects are writes and a reply or Ctx.Block, and that need the same few
// reads each time. Repeating a random choice would favour the elements that are in memory.
func (c *Command) Interruptible() bool {
	switch c.Group {
	case "string", "bitmap", "hash", "list", "set", "sorted-set", "geo", "stream":
		return c.Flags&(Slow|Samples) == 0
	}
	return false
}
