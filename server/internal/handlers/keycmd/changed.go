package keycmd

import (
	"slices"
	"strconv"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/rollback"
)

// CAIRN.CHANGED offset term name… lets cairn load restore a rollback file without overwriting newer
// writes; see rollback.ChangedSince. The reply has the offset and term for the next call, 1 if that
// call has more of the log to read, and the indexes of the changed names. The names are not declared
// as keys, because they may be in any slots, which must not be locked while the log is read.

var changedCommands = []*command.Command{{
	Name: "cairn.changed", Arity: -4, Flags: command.Unlocked | command.Slow | command.NoScript | command.NoMulti, Run: changedSince,
	Group: "server", Since: "1.0.0", Complexity: "O(N+M) where N is the number of names and M the size of the log after the offset",
	Categories: []string{"keyspace"},
	Summary:    "Internal: returns the keys that have changed since a position in the log.",
	Args:       []arg.Doc{arg.Integer("offset"), arg.String("term"), arg.String("name").Many()},
}}

func changedSince(c *command.Ctx) {
	offset, err := strconv.ParseUint(string(c.Args[1]), 10, 63)
	if err != nil {
		c.SyntaxError()
		return
	}
	names := c.Args[3:]
	allowed, refusal := c.KeyFilter("cairn.changed", true)
	if refusal == "" && slices.ContainsFunc(names, func(name []byte) bool { return !allowed(name) }) {
		refusal = "NOPERM No permissions to access a key"
	}
	if refusal != "" {
		c.Out.Error(refusal)
		return
	}
	since := rollback.Position{Offset: offset, Term: string(c.Args[2])}
	changes, err := rollback.ChangedSince(c.Node.Context(), c.Node.Store, since, c.DB, names)
	if err != nil {
		c.Out.Error("ERR " + err.Error())
		return
	}
	c.Out.Array(4)
	c.Out.Int(int64(changes.Next.Offset))
	c.Out.BulkString(changes.Next.Term)
	c.ReplyBool(changes.More)
	c.Out.Array(len(changes.Keys))
	for _, i := range changes.Keys {
		c.Out.Int(int64(i))
	}
}
