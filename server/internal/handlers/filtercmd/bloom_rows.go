package filtercmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var bloomCategory = []string{"bloom"}

var bloomRows = []*command.Command{
	{
		Name: "bf.reserve", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, Run: bloomReserve,
		Group: "bf", Since: "1.0.0", Complexity: "O(1)",
		Categories: bloomCategory, Keys: writesKey,
		Summary: "Creates an empty Bloom filter.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.Double("error_rate"),
			arg.Integer("capacity"), arg.Integer("expansion").After("EXPANSION").Opt(),
			arg.Token("nonscaling", "NONSCALING").Opt(),
		},
	},
	onBloomItems(afterKey, &command.Command{
		Name: "bf.add", Arity: 3, Flags: command.Write | command.DenyOOM, Run: bloomAdd,
		Group: "bf", Since: "1.0.0", Complexity: "O(K + L) for K hashes and L sub-filters",
		Categories: bloomCategory, Keys: writesKey,
		Summary: "Adds an item to a Bloom filter, creating it if it is missing.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item")},
	}),
	onBloomItems(afterKey, &command.Command{
		Name: "bf.madd", Arity: -3, Flags: command.Write | command.DenyOOM, Run: bloomAdd,
		Group: "bf", Since: "1.0.0", Complexity: "O(N (K + L)) for N items, K hashes and L sub-filters",
		Categories: bloomCategory, Keys: writesKey,
		Summary: "Adds items to a Bloom filter, creating it if it is missing.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item").Many()},
	}),
	onBloomItems(afterToken, &command.Command{
		Name: "bf.insert", Arity: -4, Flags: command.Write | command.DenyOOM, Run: bloomInsert,
		Group: "bf", Since: "1.0.0", Complexity: "O(N (K + L)) for N items, K hashes and L sub-filters",
		Categories: bloomCategory, Keys: writesKey,
		Summary: "Adds items to a Bloom filter, creating it with the given parameters if it is missing.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.Integer("capacity").After("CAPACITY").Opt(),
			arg.Double("error").After("ERROR").Opt(), arg.Integer("expansion").After("EXPANSION").Opt(),
			arg.Token("nocreate", "NOCREATE").Opt(), arg.Token("nonscaling", "NONSCALING").Opt(),
			arg.Token("items", "ITEMS"), arg.String("item").Many(),
		},
	}),
	onBloomItems(afterKey, &command.Command{
		Name: "bf.exists", Arity: 3, Flags: command.ReadOnly, Run: bloomExists,
		Group: "bf", Since: "1.0.0", Complexity: "O(K + L) for K hashes and L sub-filters",
		Categories: bloomCategory, Keys: readsKey,
		Summary: "Reports whether an item is probably in a Bloom filter.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item")},
	}),
	onBloomItems(afterKey, &command.Command{
		Name: "bf.mexists", Arity: -3, Flags: command.ReadOnly, Run: bloomExists,
		Group: "bf", Since: "1.0.0", Complexity: "O(N (K + L)) for N items, K hashes and L sub-filters",
		Categories: bloomCategory, Keys: readsKey,
		Summary: "Reports for each item whether it is probably in a Bloom filter.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("item").Many()},
	}),
	{
		Name: "bf.card", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: bloomCard, Probe: command.RecordOnly,
		Group: "bf", Since: "2.4.4", Complexity: "O(1)",
		Categories: bloomCategory, Keys: readsKey,
		Summary: "Returns the number of items that a Bloom filter has accepted as new.",
		Args:    []arg.Doc{arg.Key("key", 0)},
	},
	{
		Name: "bf.info", Arity: -2, Flags: command.ReadOnly | command.Fast, Run: bloomInfo, Probe: command.RecordOnly,
		Group: "bf", Since: "1.0.0", Complexity: "O(1)",
		Categories: bloomCategory, Keys: readsKey,
		Summary: "Returns the parameters and counters of a Bloom filter.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.OneOf("single_value",
				arg.Token("capacity", "CAPACITY"), arg.Token("size", "SIZE"), arg.Token("filters", "FILTERS"),
				arg.Token("items", "ITEMS"), arg.Token("expansion", "EXPANSION"),
			).Opt(),
		},
	},
	{
		Name: "bf.debug", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: bloomDebug, Probe: command.RecordOnly,
		Group: "bf", Since: "1.0.0", Complexity: "O(L) for L sub-filters",
		Categories: bloomCategory, Keys: readsKey,
		Summary: "Describes each sub-filter of a Bloom filter as a line of text.",
		Args:    []arg.Doc{arg.Key("key", 0)},
	},
	{
		Name: "bf.scandump", Arity: 3, Flags: command.ReadOnly, Run: bloomScanDump,
		Group: "bf", Since: "1.0.0", Complexity: "O(N) for a chunk of N bytes",
		Categories: bloomCategory, Keys: readsKey,
		Summary: "Returns the header or the next chunk of a Bloom filter.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Integer("iterator")},
	},
	{
		Name: "bf.loadchunk", Arity: 4, Flags: command.Write | command.DenyOOM | command.Dense | command.Quick, Run: bloomLoadChunk,
		Group: "bf", Since: "1.0.0", Complexity: "O(N) for a chunk of N bytes",
		Categories: bloomCategory, Keys: writesKey,
		Summary: "Restores a Bloom filter from the replies of BF.SCANDUMP.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.Integer("iterator"), arg.String("data")},
	},
}
