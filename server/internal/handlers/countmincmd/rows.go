package countmincmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

var (
	categories = []string{"cms"}
	readsKey   = []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}}
	createsKey = []command.KeySpec{{Flags: []string{"RW", "insert"}, BeginIndex: 1, Step: 1}}
	updatesKey = []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}}
	mergeKeys  = []command.KeySpec{
		{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1},
		{Flags: []string{"RO", "access"}, BeginIndex: 2, ByKeyNum: true, FirstKey: 1, Step: 1},
	}
)

var rows = []*command.Command{
	{
		Name: "cms.initbydim", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Run: initByDim,
		Group: "cms", Since: "2.0.0", Complexity: "O(1)",
		Categories: categories, Keys: createsKey,
		Summary: "Creates a count-min sketch with the given dimensions.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Integer("width"), arg.Integer("depth")},
	},
	{
		Name: "cms.initbyprob", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Run: initByProb,
		Group: "cms", Since: "2.0.0", Complexity: "O(1)",
		Categories: categories, Keys: createsKey,
		Summary: "Creates a count-min sketch with the given error bounds.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Double("error"), arg.Double("probability")},
	},
	{
		Name: "cms.incrby", Arity: -4, Flags: command.Write | command.DenyOOM | command.Quick, Run: incrBy,
		Probe: probe(2), Costly: command.AlwaysCostly,
		Group: "cms", Since: "2.0.0", Complexity: "O(N D) for N items and a sketch of depth D",
		Categories: categories, Keys: updatesKey,
		Summary: "Increases the counts of items in a count-min sketch.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Block("items", arg.String("item"), arg.Integer("increment")).Many()},
	},
	{
		Name: "cms.query", Arity: -3, Flags: command.ReadOnly | command.Quick, Run: query,
		Probe: probe(1), Costly: command.AlwaysCostly,
		Group: "cms", Since: "2.0.0", Complexity: "O(N D) for N items and a sketch of depth D",
		Categories: categories, Keys: readsKey,
		Summary: "Estimates the counts of items in a count-min sketch.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item").Many()},
	},
	{
		Name: "cms.merge", Arity: -4, Run: merge,
		Flags: command.Write | command.DenyOOM | command.MovableKeys | command.CopiesElements,
		Group: "cms", Since: "2.0.0", Complexity: "O(N) for N stored counters in all sources",
		Categories: categories, Keys: mergeKeys,
		Summary: "Replaces a count-min sketch with a weighted sum of sketches.",
		Args: []arg.Doc{
			arg.Key("destination", 0), arg.Integer("numkeys"), arg.Key("source", 1).Many(),
			arg.Integer("weight").After("WEIGHTS").Many().Opt(),
		},
	},
	{
		Name: "cms.info", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: info,
		Probe: command.RecordOnly,
		Group: "cms", Since: "2.0.0", Complexity: "O(1)",
		Categories: categories, Keys: readsKey,
		Summary: "Returns the dimensions and the total count of a count-min sketch.",
		Args:    []arg.Doc{arg.Key("key", 0)},
	},
}
