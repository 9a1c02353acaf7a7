package filtercmd

import (
	"github.com/cairndb/cairn/engine/types/cuckoo"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var cuckooCategory = []string{"cuckoo"}

var cuckooRows = []*command.Command{
	{
		Name: "cf.reserve", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, Run: cuckooReserve,
		Group: "cf", Since: "1.0.0", Complexity: "O(1)",
		Categories: cuckooCategory, Keys: writesKey,
		Summary: "Creates an empty cuckoo filter.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.Integer("capacity"),
			arg.Integer("bucketsize").After("BUCKETSIZE").Opt(), arg.Integer("maxiterations").After("MAXITERATIONS").Opt(),
			arg.Integer("expansion").After("EXPANSION").Opt(),
		},
	},
	onCuckooItems(afterKey, cuckoo.Adding, &command.Command{
		Name: "cf.add", Arity: 3, Flags: command.Write | command.DenyOOM, Run: cuckooAdd(false),
		Group: "cf", Since: "1.0.0", Complexity: "O(L + I) for L sub-filters and I iterations",
		Categories: cuckooCategory, Keys: writesKey,
		Summary: "Adds an item to a cuckoo filter, creating it if it is missing.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item")},
	}),
	onCuckooItems(afterKey, cuckoo.Adding, &command.Command{
		Name: "cf.addnx", Arity: 3, Flags: command.Write | command.DenyOOM, Run: cuckooAdd(true),
		Group: "cf", Since: "1.0.0", Complexity: "O(L + I) for L sub-filters and I iterations",
		Categories: cuckooCategory, Keys: writesKey,
		Summary: "Adds an item to a cuckoo filter, unless it is probably present.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item")},
	}),
	onCuckooItems(afterToken, cuckoo.Adding, &command.Command{
		Name: "cf.insert", Arity: -4, Flags: command.Write | command.DenyOOM, Run: cuckooInsert(false),
		Group: "cf", Since: "1.0.0", Complexity: "O(N (L + I)) for N items, L sub-filters and I iterations",
		Categories: cuckooCategory, Keys: writesKey,
		Summary: "Adds items to a cuckoo filter, creating it with the given capacity if it is missing.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.Integer("capacity").After("CAPACITY").Opt(),
			arg.Token("nocreate", "NOCREATE").Opt(), arg.Token("items", "ITEMS"),
			arg.String("item").Many(),
		},
	}),
	onCuckooItems(afterToken, cuckoo.Adding, &command.Command{
		Name: "cf.insertnx", Arity: -4, Flags: command.Write | command.DenyOOM, Run: cuckooInsert(true),
		Group: "cf", Since: "1.0.0", Complexity: "O(N (L + I)) for N items, L sub-filters and I iterations",
		Categories: cuckooCategory, Keys: writesKey,
		Summary: "Adds items to a cuckoo filter, except those that are probably present.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.Integer("capacity").After("CAPACITY").Opt(),
			arg.Token("nocreate", "NOCREATE").Opt(), arg.Token("items", "ITEMS"),
			arg.String("item").Many(),
		},
	}),
	onCuckooItems(afterKey, cuckoo.Reading, &command.Command{
		Name: "cf.exists", Arity: 3, Flags: command.ReadOnly, Run: cuckooExists,
		Group: "cf", Since: "1.0.0", Complexity: "O(L) for L sub-filters",
		Categories: cuckooCategory, Keys: readsKey,
		Summary: "Reports whether an item is probably in a cuckoo filter.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item")},
	}),
	onCuckooItems(afterKey, cuckoo.Reading, &command.Command{
		Name: "cf.mexists", Arity: -3, Flags: command.ReadOnly, Run: cuckooExists,
		Group: "cf", Since: "1.0.0", Complexity: "O(N L) for N items and L sub-filters",
		Categories: cuckooCategory, Keys: readsKey,
		Summary: "Reports for each item whether it is probably in a cuckoo filter.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item").Many()},
	}),
	onCuckooItems(afterKey, cuckoo.Reading, &command.Command{
		Name: "cf.count", Arity: 3, Flags: command.ReadOnly, Run: cuckooCount,
		Group: "cf", Since: "1.0.0", Complexity: "O(L) for L sub-filters",
		Categories: cuckooCategory, Keys: readsKey,
		Summary: "Estimates how many times an item is in a cuckoo filter.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item")},
	}),
	onCuckooItems(afterKey, cuckoo.Deleting, &command.Command{
		Name: "cf.del", Arity: 3, Flags: command.Write, Run: cuckooDel,
		Group: "cf", Since: "1.0.0", Complexity: "O(L) for L sub-filters, amortized",
		Categories: cuckooCategory, Keys: writesKey,
		Summary: "Removes one occurrence of an item from a cuckoo filter.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item")},
	}),
	{
		Name: "cf.compact", Arity: 2, Flags: command.Write | command.Slow, Run: cuckooCompact,
		Group: "cf", Since: "1.0.0", Complexity: "O(N L) for N items and L sub-filters, up to a fixed limit",
		Categories: cuckooCategory, Keys: writesKey,
		Summary: "Moves items to older sub-filters, and removes the sub-filters that become empty.",
		Args:    []arg.Doc{arg.Key("key", 0)},
	},
	{
		Name: "cf.info", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: cuckooInfo, Probe: command.RecordOnly,
		Group: "cf", Since: "1.0.0", Complexity: "O(1)",
		Categories: cuckooCategory, Keys: readsKey,
		Summary: "Returns the parameters and counters of a cuckoo filter.",
		Args:    []arg.Doc{arg.Key("key", 0)},
	},
	{
		Name: "cf.debug", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: cuckooDebug, Probe: command.RecordOnly,
		Group: "cf", Since: "1.0.0", Complexity: "O(1)",
		Categories: cuckooCategory, Keys: readsKey,
		Summary: "Describes a cuckoo filter as a line of text.",
		Args:    []arg.Doc{arg.Key("key", 0)},
	},
	{
		Name: "cf.scandump", Arity: 3, Flags: command.ReadOnly, Run: cuckooScanDump,
		Group: "cf", Since: "1.0.0", Complexity: "O(N) for a chunk of N bytes",
		Categories: cuckooCategory, Keys: readsKey,
		Summary: "Returns the header or the next chunk of a cuckoo filter.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Integer("iterator")},
	},
	{
		Name: "cf.loadchunk", Arity: 4, Flags: command.Write | command.DenyOOM | command.Dense | command.Quick, Run: cuckooLoadChunk,
		Group: "cf", Since: "1.0.0", Complexity: "O(N) for a chunk of N bytes",
		Categories: cuckooCategory, Keys: writesKey,
		Summary: "Restores a cuckoo filter from the replies of CF.SCANDUMP.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Integer("iterator"), arg.String("data")},
	},
}
