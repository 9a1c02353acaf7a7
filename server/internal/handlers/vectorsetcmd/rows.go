package vectorsetcmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

const group = "vector_set"

var (
	categories = []string{"vectorset"}
	readsKey   = []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}}
	updatesKey = []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}}

	key, element = arg.Key("key", 0), arg.String("element")
	blob         = arg.String("blob").After("FP32")
	components   = arg.Block("values", arg.Integer("num").After("VALUES"), arg.Double("component").Many())
)

var rows = []*command.Command{
	{
		Name: "vadd", Arity: -5, Flags: command.Write | command.DenyOOM, Run: vadd, Long: oneElementLong, Costly: command.AlwaysCostly,
		Group: group, Since: "8.0.0", Complexity: "O(D × log(N)) for N elements of dimension D; REDUCE adds O(D × the input dimension)",
		Categories: categories, Keys: updatesKey,
		Summary: "Adds an element to a vector set, or replaces its vector.",
		Args: []arg.Doc{
			key, arg.Integer("dim").After("REDUCE").Opt(), arg.OneOf("vector", blob, components), element,
			arg.Token("cas", "CAS").Opt(),
			arg.OneOf("quantization", arg.Token("noquant", "NOQUANT"), arg.Token("q8", "Q8"), arg.Token("bin", "BIN")).Opt(),
			arg.Integer("build-exploration-factor").After("EF").Opt(), arg.String("attributes").After("SETATTR").Opt(),
			arg.Integer("numlinks").After("M").Opt(),
		},
	},
	{
		Name: "vrem", Arity: 3, Flags: command.Write, Run: vrem, Long: oneElementLong, Costly: command.AlwaysCostly,
		Group: group, Since: "8.0.0", Complexity: "O(D × log(N)) amortized, for N elements of dimension D", Categories: categories, Keys: updatesKey,
		Summary: "Removes an element from a vector set. Deletes the set if the last element was removed.",
		Args:    []arg.Doc{key, element},
	},
	{
		Name: "vsim", Arity: -4, Flags: command.ReadOnly, Run: vsim, Costly: command.AlwaysCostly,
		Group: group, Since: "8.0.0", Complexity: "O(√N × D) for N elements of dimension D; O(N × D) with TRUTH or a selective FILTER", Categories: categories, Keys: readsKey,
		Summary: "Returns the elements of a vector set that are most similar to a vector or an element.",
		Args: []arg.Doc{
			key, arg.OneOf("target", element.After("ELE"), blob, components),
			arg.Token("withscores", "WITHSCORES").Opt(), arg.Token("withattribs", "WITHATTRIBS").Opt(),
			arg.Integer("count").After("COUNT").Opt(), arg.Double("delta").After("EPSILON").Opt(),
			arg.Integer("search-exploration-factor").After("EF").Opt(), arg.String("expression").After("FILTER").Opt(),
			arg.Integer("max-filtering-effort").After("FILTER-EF").Opt(),
			arg.Token("truth", "TRUTH").Opt(), arg.Token("nothread", "NOTHREAD").Opt(),
		},
	},
	{
		Name: "vlinks", Arity: -3, Flags: command.ReadOnly, Run: vlinks,
		Group: group, Since: "8.0.0", Complexity: "O(√N × D) for N elements of dimension D", Categories: categories, Keys: readsKey,
		Summary: "Returns the nearest neighbors of an element of a vector set.",
		Args:    []arg.Doc{key, element, arg.Token("withscores", "WITHSCORES").Opt()},
	},
	{
		Name: "vcard", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: vcard,
		Group: group, Since: "8.0.0", Complexity: "O(1)", Categories: categories, Keys: readsKey,
		Summary: "Returns the number of elements in a vector set.",
		Args:    []arg.Doc{key},
	},
	{
		Name: "vdim", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: vdim,
		Group: group, Since: "8.0.0", Complexity: "O(1)", Categories: categories, Keys: readsKey,
		Summary: "Returns the dimension of the vectors in a vector set.",
		Args:    []arg.Doc{key},
	},
	{
		Name: "vinfo", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: vinfo,
		Group: group, Since: "8.0.0", Complexity: "O(1)", Categories: categories, Keys: readsKey,
		Summary: "Returns information about a vector set.",
		Args:    []arg.Doc{key},
	},
	{
		Name: "vemb", Arity: -3, Flags: command.ReadOnly | command.Fast, Run: vemb, Long: oneElementLong,
		Group: group, Since: "8.0.0", Complexity: "O(D) for a vector of dimension D", Categories: categories, Keys: readsKey,
		Summary: "Returns the vector of an element of a vector set.",
		Args:    []arg.Doc{key, element, arg.Token("raw", "RAW").Opt()},
	},
	{
		Name: "vgetattr", Arity: 3, Flags: command.ReadOnly | command.Fast, Run: vgetattr, Long: oneElementLong,
		Group: group, Since: "8.0.0", Complexity: "O(1)", Categories: categories, Keys: readsKey,
		Summary: "Returns the attributes of an element of a vector set.",
		Args:    []arg.Doc{key, element},
	},
	{
		Name: "vsetattr", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Run: vsetattr, Long: oneElementLong,
		Group: group, Since: "8.0.0", Complexity: "O(1)", Categories: categories, Keys: updatesKey,
		Summary: "Sets or removes the attributes of an element of a vector set.",
		Args:    []arg.Doc{key, element, arg.String("json")},
	},
	{
		Name: "vismember", Arity: 3, Flags: command.ReadOnly, Run: vismember, Long: oneElementLong,
		Group: group, Since: "8.0.0", Complexity: "O(1)", Categories: categories, Keys: readsKey,
		Summary: "Determines whether an element belongs to a vector set.",
		Args:    []arg.Doc{key, element},
	},
	{
		Name: "vrandmember", Arity: -2, Flags: command.ReadOnly, Run: vrandmember, Long: collection.CountLong(2), Costly: command.AlwaysCostly,
		Group: group, Since: "8.0.0", Complexity: "O(N) for N returned elements", Categories: categories, Keys: readsKey,
		Summary: "Returns one or more random elements of a vector set.",
		Args:    []arg.Doc{key, arg.Integer("count").Opt()},
	},
	{
		Name: "vrange", Arity: -4, Flags: command.ReadOnly, Run: vrange, Long: rangeLong,
		Group: group, Since: "8.4.0", Complexity: "O(log(N) + M) for M returned elements", Categories: categories, Keys: readsKey,
		Summary: "Returns the elements of a vector set within a lexicographical range.",
		Args:    []arg.Doc{key, arg.String("start"), arg.String("end"), arg.Integer("count").Opt()},
	},
}

// oneElementLong reports whether the elements are large on average, for example because of their
// attributes.
func oneElementLong(_ [][]byte, rec engine.Record) bool { return collection.ElementsLong(0, 1, rec) }

func rangeLong(args [][]byte, rec engine.Record) bool {
	return len(args) < 5 || len(args[4]) > 0 && args[4][0] == '-' || collection.CountLong(4)(args, rec)
}
