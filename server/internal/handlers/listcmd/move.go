package listcmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// elementsMove holds the arguments of LMOVEM and BLMOVEM.
type elementsMove struct {
	types.Transfer
	exactly bool // move nothing if there are fewer than N elements
}

// parseElementsMove parses the ends at args[3] and args[4], and the count options at args[at:].
func parseElementsMove(c *command.Ctx, at int) (m elementsMove, ok bool) {
	m.From, m.To, m.N = c.Key(1), c.Key(2), 1
	if m.PopAt, ok = parseEnd(c, 3); !ok {
		return m, false
	}
	if m.PushAt, ok = parseEnd(c, 4); !ok || len(c.Args) == at {
		return m, ok
	}
	if len(c.Args) != at+3 {
		c.SyntaxError()
		return m, false
	}
	m.exactly, m.OneByOne = c.ArgIs(at, "exactly"), c.ArgIs(at+2, "obo")
	if !m.exactly && !c.ArgIs(at, "count") || !m.OneByOne && !c.ArgIs(at+2, "bulk") {
		c.SyntaxError()
		return m, false
	}
	m.N, ok = c.IntArgAtLeast(at+1, 1, "ERR count should be greater than 0")
	return m, ok
}

// run moves the elements and replies with them, unless there are too few.
func (m *elementsMove) run(c *command.Ctx, source *types.List) (enough bool) {
	if !source.Exists() || m.exactly && source.Len() < m.N {
		return false
	}
	moved, err := types.MoveMany(c.Txn, m.Transfer)
	if err != nil {
		c.Fail(err)
		return true
	}
	c.Emit(engine.EventList, pushEvents[m.PushAt], 2)
	c.EmitRemoval(engine.EventList, popEvents[m.PopAt], 1, existsForEvents(c, 1))
	c.Out.Array(len(moved))
	for _, e := range moved {
		c.Out.Bulk(e)
	}
	return true
}

func lmovem(c *command.Ctx) {
	m, ok := parseElementsMove(c, 5)
	if !ok {
		return
	}
	source, ok := list(c, 1)
	switch {
	case !ok || m.run(c, source):
	case m.exactly:
		c.Out.NullArray()
	default:
		c.Out.Array(0)
	}
}

func blmovem(c *command.Ctx) {
	m, ok := parseElementsMove(c, 6)
	if !ok {
		return
	}
	timeout, ok := c.BlockTimeout(5)
	if !ok {
		return
	}
	source, ok := list(c, 1)
	if !ok || m.run(c, source) {
		return
	}
	group := "list"
	if m.exactly { // too few elements for this client may be enough for others
		group = ""
	}
	if !c.Block(clients.Block{Keys: c.Args[1:2], Destination: c.Args[2], Type: keys.TypeList, Group: group, Timeout: timeout}) {
		c.Out.NullArray()
	}
}

// countArgs returns the arguments that specify the number of elements.
func countArgs() arg.Doc {
	return arg.Block("how-many",
		arg.OneOf("selector", arg.Integer("count").After("COUNT"), arg.Integer("exactly").After("EXACTLY")),
		arg.OneOf("ordering", arg.Token("obo", "OBO"), arg.Token("bulk", "BULK"))).Opt()
}

// lmovemLong is Long for LMOVEM and BLMOVEM.
func lmovemLong(args [][]byte, rec engine.Record) bool {
	return collection.OptionLong(args, 5, "count", 1, false) || collection.OptionLong(args, 5, "exactly", 1, false)
}

var listMoveCommands = []*command.Command{
	{
		Name: "blmovem", Arity: -6, Flags: command.Write | command.DenyOOM | command.Blocking, Run: blmovem, Long: lmovemLong,
		Group: "list", Since: "8.10.0", Complexity: "O(N) where N is the number of elements moved.",
		Categories: []string{"list"}, Keys: collection.MovedBetween,
		Summary: "Moves elements from one list to another, blocking until they are available.",
		Args: []arg.Doc{
			arg.Key("source", 0), arg.Key("destination", 1), arg.OneOf("wherefrom", listEnds...), arg.OneOf("whereto", listEnds...),
			arg.Double("timeout"), countArgs(),
		},
	},
	{
		Name: "lmovem", Arity: -5, Flags: command.Write | command.DenyOOM, Run: lmovem, Long: lmovemLong,
		Group: "list", Since: "8.10.0", Complexity: "O(N) where N is the number of elements moved.",
		Categories: []string{"list"}, Keys: collection.MovedBetween,
		Summary: "Moves elements from one list to another and returns them.",
		Args: []arg.Doc{
			arg.Key("source", 0), arg.Key("destination", 1), arg.OneOf("wherefrom", listEnds...), arg.OneOf("whereto", listEnds...), countArgs(),
		},
	},
}
