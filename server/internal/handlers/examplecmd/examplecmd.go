// Package examplecmd implements the commands of the example data type, as a model for the family of
// a new type. It is not in handlers.Families, so the binary has neither the commands nor the type.
package examplecmd

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/example"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

var rows = []*command.Command{
	{
		Name: "tally.add", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Run: add,
		Group: "tally", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"tally"},
		Summary:    "Increases the count of a name in a tally.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args:       []arg.Doc{arg.Key("key", 0), arg.String("name"), arg.Integer("increment")},
	},
	{
		Name: "tally.get", Arity: 3, Flags: command.ReadOnly | command.Fast, Run: get,
		Group: "tally", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"tally"},
		Summary:    "Returns the count of a name in a tally.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args:       []arg.Doc{arg.Key("key", 0), arg.String("name")},
	},
}

func add(c *command.Ctx) {
	n, ok := c.IntArgAtLeast(3, 1, "ERR the increment must be positive")
	if !ok {
		return
	}
	y, err := example.Open(c.Txn, c.Key(1))
	if err == nil {
		n, err = y.Add(c.Args[2], n)
	}
	switch {
	case errors.Is(err, types.ErrOverflow): // a family chooses the texts of its own errors
		c.Out.Error("ERR the total of the tally would overflow")
	case err != nil:
		c.Fail(err)
	default:
		c.Emit(engine.EventModule, "tally.add", 1)
		c.Out.Int(n)
	}
}

func get(c *command.Ctx) {
	y, err := example.Open(c.Txn, c.Key(1))
	if err != nil {
		c.Fail(err)
		return
	}
	c.ReplyInt(y.Count(c.Args[2]))
}
