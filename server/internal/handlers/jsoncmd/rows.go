package jsoncmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

const (
	read = command.ReadOnly | command.StreamsReply
	grow = command.Write | command.DenyOOM

	perMatch   = "O(log N) for each match, where N is the size of the document"
	perValue   = "O(M + log N) for each match, where M is the size of the value and N that of the document"
	perRemoval = "O(M + log N) for each match, where M is the size of the removed values and N that of the document"
)

var (
	categories = []string{"json"}

	readKey   = []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}}
	updateKey = []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}}
	deleteKey = []command.KeySpec{{Flags: []string{"RW", "delete"}, BeginIndex: 1, Step: 1}}

	keyArg, pathArg, valueArg = arg.Key("key", 0), arg.String("path"), arg.String("value")

	optionalPath = []arg.Doc{keyArg, pathArg.Opt()}
	numberArgs   = []arg.Doc{keyArg, pathArg, arg.Double("value")}
)

// A command whose row has no Long function may read the entire document, whatever its path.
var rows = withCostly([]*command.Command{
	{
		Name: "json.set", Arity: -4, Flags: grow, Run: handler(set), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perValue, Categories: categories, Keys: updateKey,
		Summary: "Creates a JSON document, replaces the values at a path, or adds a member.",
		Args: []arg.Doc{
			keyArg, pathArg, valueArg,
			arg.OneOf("condition", arg.Token("nx", "NX"), arg.Token("xx", "XX")).Opt(),
			arg.OneOf("precision",
				arg.Token("bf16", "BF16"), arg.Token("fp16", "FP16"), arg.Token("fp32", "FP32"), arg.Token("fp64", "FP64"),
			).After("FPHA").AddedIn("8.8.0").Opt(),
		},
	},
	{
		Name: "json.mset", Arity: -4, Flags: grow, Run: handler(mset), Long: msetLong,
		Group: "json", Since: "2.6.0", Complexity: "The same as JSON.SET, for each key", Categories: categories,
		Keys:    []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, LastKey: -1, Step: 3}},
		Summary: "Sets values in several JSON documents atomically.",
		Args:    []arg.Doc{arg.Block("triplet", keyArg, pathArg, valueArg).Many()},
	},
	{
		Name: "json.merge", Arity: -4, Flags: grow, Run: handler(merge), Long: pathLong(2), Costly: mergeCostly,
		Group: "json", Since: "2.6.0", Complexity: perValue, Categories: categories, Keys: updateKey,
		Summary: "Applies a JSON merge patch (RFC 7396) to the values at a path.",
		Args:    []arg.Doc{keyArg, pathArg, valueArg},
	},
	{
		Name: "json.get", Arity: -2, Flags: read, Run: handler(get), Costly: getCostly,
		Group: "json", Since: "1.0.0", Complexity: perValue, Categories: categories, Keys: readKey,
		Summary: "Returns the values at one or more paths as JSON text.",
		Args: []arg.Doc{
			keyArg,
			arg.String("indent").After("INDENT").Opt(),
			arg.String("newline").After("NEWLINE").Opt(),
			arg.String("space").After("SPACE").Opt(),
			pathArg.Opt().Many(),
		},
	},
	{
		Name: "json.mget", Arity: -3, Flags: read, Run: handler(mget), Costly: lastPathCostly,
		Group: "json", Since: "1.0.0", Complexity: "The same as JSON.GET, for each key", Categories: categories,
		Keys:    []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, LastKey: -2, Step: 1}},
		Summary: "Returns the values at one path in several JSON documents.",
		Args:    []arg.Doc{keyArg.Many(), pathArg},
	},
	{
		Name: "json.del", Arity: -2, Flags: command.Write, Run: handler(del), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perRemoval, Categories: categories, Keys: deleteKey,
		Summary: "Deletes the values at a path. Deleting the root deletes the key.", Args: optionalPath,
	},
	{
		Name: "json.forget", Arity: -2, Flags: command.Write, Run: handler(del), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perRemoval, Categories: categories, Keys: deleteKey,
		Summary: "Deletes the values at a path, like JSON.DEL.", Args: optionalPath,
	},
	{
		Name: "json.clear", Arity: -2, Flags: command.Write, Run: handler(clearValues), Long: pathLong(2),
		Group: "json", Since: "2.0.0", Complexity: perRemoval, Categories: categories, Keys: updateKey,
		Summary: "Empties the arrays and objects at a path, and sets the numbers to 0.", Args: optionalPath,
	},
	{
		Name: "json.type", Arity: -2, Flags: read, Run: handler(typeOf), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perMatch, Categories: categories, Keys: readKey,
		Summary: "Returns the types of the values at a path.", Args: optionalPath,
	},
	{
		Name: "json.resp", Arity: -2, Flags: read, Run: handler(asRESP.run),
		Group: "json", Since: "1.0.0", Complexity: perValue, Categories: categories, Keys: readKey,
		Summary: "Returns the values at a path as nested RESP arrays.", Args: optionalPath,
	},
	{
		Name: "json.numincrby", Arity: 4, Flags: command.Write, Run: handler(add.run), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perMatch, Categories: categories, Keys: updateKey,
		Summary: "Increments the numbers at a path by a given amount.", Args: numberArgs,
	},
	{
		Name: "json.nummultby", Arity: 4, Flags: command.Write, Run: handler(multiply.run), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perMatch, Categories: categories, Keys: updateKey,
		Summary: "Multiplies the numbers at a path.", Args: numberArgs,
	},
	{
		Name: "json.numpowby", Arity: 4, Flags: command.Write, Run: handler(power.run), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perMatch, Categories: categories, Keys: updateKey,
		Summary: "Raises the numbers at a path to a power.", Args: numberArgs,
	},
	{
		Name: "json.toggle", Arity: 3, Flags: command.Write, Run: handler(toggle), Long: pathLong(2),
		Group: "json", Since: "2.0.0", Complexity: perMatch, Categories: categories, Keys: updateKey,
		Summary: "Inverts the booleans at a path.", Args: []arg.Doc{keyArg, pathArg},
	},
	{
		Name: "json.strappend", Arity: -3, Flags: grow, Run: handler(strappend), Long: strappendLong,
		Group: "json", Since: "1.0.0", Complexity: perMatch, Categories: categories, Keys: updateKey,
		Summary: "Appends a JSON string to the strings at a path.", Args: []arg.Doc{keyArg, pathArg.Opt(), valueArg},
	},
	{
		Name: "json.strlen", Arity: -2, Flags: read, Run: handler(strlen.run), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perMatch, Categories: categories, Keys: readKey,
		Summary: "Returns the lengths of the strings at a path, in bytes.", Args: optionalPath,
	},
	{
		Name: "json.objlen", Arity: -2, Flags: read, Run: handler(objlen.run), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perMatch, Categories: categories, Keys: readKey,
		Summary: "Returns the number of members of each object at a path.", Args: optionalPath,
	},
	{
		Name: "json.objkeys", Arity: -2, Flags: read, Run: handler(objkeys.run),
		Group: "json", Since: "1.0.0", Complexity: perValue, Categories: categories, Keys: readKey,
		Summary: "Returns the member names of the objects at a path.", Args: optionalPath,
	},
	{
		Name: "json.arrlen", Arity: -2, Flags: read, Run: handler(arrlen.run), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perMatch, Categories: categories, Keys: readKey,
		Summary: "Returns the lengths of the arrays at a path.", Args: optionalPath,
	},
	{
		Name: "json.arrappend", Arity: -4, Flags: grow, Run: handler(arrappend), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perValue, Categories: categories, Keys: updateKey,
		Summary: "Appends values to the arrays at a path.", Args: []arg.Doc{keyArg, pathArg, valueArg.Many()},
	},
	{
		Name: "json.arrinsert", Arity: -5, Flags: grow, Run: handler(arrinsert), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perValue, Categories: categories, Keys: updateKey,
		Summary: "Inserts values before an index of the arrays at a path.",
		Args:    []arg.Doc{keyArg, pathArg, arg.Integer("index"), valueArg.Many()},
	},
	{
		Name: "json.arrindex", Arity: -4, Flags: read, Run: handler(arrindex),
		Group: "json", Since: "1.0.0", Complexity: perValue, Categories: categories, Keys: readKey,
		Summary: "Returns the first index of a value in the arrays at a path.",
		Args: []arg.Doc{
			keyArg, pathArg, valueArg, arg.Block("range", arg.Integer("start"), arg.Integer("stop").Opt()).Opt(),
		},
	},
	{
		Name: "json.arrpop", Arity: -2, Flags: command.Write, Run: handler(arrpop), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perRemoval, Categories: categories,
		Keys:    []command.KeySpec{{Flags: []string{"RW", "access", "delete"}, BeginIndex: 1, Step: 1}},
		Summary: "Removes and returns an element of the arrays at a path, by default the last.",
		Args:    []arg.Doc{keyArg, arg.Block("element", pathArg, arg.Integer("index").Opt()).Opt()},
	},
	{
		Name: "json.arrtrim", Arity: 5, Flags: command.Write, Run: handler(arrtrim), Long: pathLong(2),
		Group: "json", Since: "1.0.0", Complexity: perRemoval, Categories: categories, Keys: deleteKey,
		Summary: "Keeps only a range of the elements of the arrays at a path.",
		Args:    []arg.Doc{keyArg, pathArg, arg.Integer("start"), arg.Integer("stop")},
	},
	{
		Name: "json.debug", Arity: -2, Group: "json", Since: "1.0.0", Complexity: "Depends on subcommand.",
		Summary: "Inspects JSON documents.",
		Sub: []*command.Command{
			{
				Name: "json.debug|memory", Arity: -3, Flags: read, Run: handler(debugMemory), Costly: lastPathCostly,
				Group: "json", Since: "1.0.0", Complexity: perValue, Categories: categories,
				Keys:    []command.KeySpec{{Flags: []string{"RO"}, BeginIndex: 2, Step: 1}},
				Summary: "Returns the stored sizes of the values at a path, in bytes.", Args: optionalPath,
			},
			{
				Name: "json.debug|help", Arity: 2, Flags: command.Unlocked | command.Loading | command.Stale, Run: debugHelp,
				Group: "json", Since: "1.0.0", Complexity: "O(1)", Categories: categories,
				Summary: "Lists the subcommands of JSON.DEBUG.",
			},
		},
	},
})
