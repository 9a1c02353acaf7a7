package topkcmd

import (
	"github.com/cairndb/cairn/engine/types/topk"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

var (
	categories = []string{"topk"}
	readsKey   = []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}}
	createsKey = []command.KeySpec{{Flags: []string{"RW", "insert"}, BeginIndex: 1, Step: 1}}
	updatesKey = []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}}
)

var rows = []*command.Command{
	{
		Name: "topk.reserve", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, Run: reserve,
		Group: "topk", Since: "2.0.0", Complexity: "O(1)",
		Categories: categories, Keys: createsKey,
		Summary: "Creates an empty top-k sketch.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.Integer("topk"),
			arg.Block("params", arg.Integer("width"), arg.Integer("depth"), arg.Double("decay")).Opt(),
		},
	},
	{
		Name: "topk.add", Arity: -3, Flags: command.Write | command.DenyOOM | command.Quick, Run: add,
		Probe: probe(topk.Adding, 1), Costly: command.AlwaysCostly,
		Group: "topk", Since: "2.0.0", Complexity: "O(N (D + log K)) for N items and a sketch of depth D",
		Categories: categories, Keys: updatesKey,
		Summary: "Counts items in a top-k sketch, and returns those that leave the top k.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item").Many()},
	},
	{
		Name: "topk.incrby", Arity: -4, Flags: command.Write | command.DenyOOM | command.Quick, Run: incrBy,
		Probe: probe(topk.Adding, 2), Costly: command.AlwaysCostly,
		Group: "topk", Since: "2.0.0", Complexity: "O(N (D + log K)) for N items and a sketch of depth D",
		Categories: categories, Keys: updatesKey,
		Summary: "Increases the counts of items in a top-k sketch, and returns those that leave the top k.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Block("items", arg.String("item"), arg.Integer("increment")).Many()},
	},
	{
		Name: "topk.query", Arity: -3, Flags: command.ReadOnly | command.Quick, Run: query,
		Probe: probe(topk.Querying, 1),
		Group: "topk", Since: "2.0.0", Complexity: "O(N) for N items",
		Categories: categories, Keys: readsKey,
		Summary: "Reports whether items are among the top k.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item").Many()},
	},
	{
		Name: "topk.count", Arity: -3, Flags: command.ReadOnly | command.Quick, Run: count,
		Probe: probe(topk.Counting, 1), Costly: command.AlwaysCostly,
		Group: "topk", Since: "2.0.0", Complexity: "O(N D) for N items and a sketch of depth D",
		Categories: categories, Keys: readsKey,
		Summary: "Estimates the counts of items in a top-k sketch.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item").Many()},
	},
	{
		Name: "topk.list", Arity: -2, Flags: command.ReadOnly | command.StreamsReply, Run: list,
		Costly: command.AlwaysCostly,
		Group:  "topk", Since: "2.0.0", Complexity: "O(K log K)",
		Categories: categories, Keys: readsKey,
		Summary: "Returns the top k items, the most frequent first.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Token("withcount", "WITHCOUNT").Opt()},
	},
	{
		Name: "topk.info", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: info,
		Probe: command.RecordOnly,
		Group: "topk", Since: "2.0.0", Complexity: "O(1)",
		Categories: categories, Keys: readsKey,
		Summary: "Returns the parameters of a top-k sketch.",
		Args:    []arg.Doc{arg.Key("key", 0)},
	},
}
