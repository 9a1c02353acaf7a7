package setcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

var setCommands = []*command.Command{
	{
		Name: "sadd", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast | command.OneElement, Run: sadd,
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the number of members given",
		Categories: []string{"set"},
		Summary:    "Adds members to a set, creating it if it is missing.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "insert"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("member").Many(),
		},
		History: [][2]string{{"2.4.0", "Accepts multiple `member` arguments."}},
	},
	{
		Name: "scard", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: scard,
		Group: "set", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"set"},
		Summary:    "Returns the number of members of a set.",
		Keys:       []command.KeySpec{{Flags: []string{"RO"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "sdiff", Arity: -2, Flags: command.ReadOnly | command.StreamsReply, Run: sdiff,
		Group: "set", Since: "1.0.0", Complexity: "O(N*M) where N is the number of members of the first set and M the number of sets",
		Categories: []string{"set"},
		Summary:    "Returns the difference between the first set and the others.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, LastKey: -1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0).Many(),
		},
		Tips: []string{"nondeterministic_output_order"},
	},
	{
		Name: "sdiffcard", Arity: -3, Flags: command.ReadOnly, Run: sdiffcard,
		Group: "set", Since: "8.10.0", Complexity: "O(N*M) where N is the number of members of the first set and M the number of sets",
		Categories: []string{"set"},
		Summary:    "Counts the members in the difference between the first set and the others.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, ByKeyNum: true, FirstKey: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Integer("numkeys"),
			arg.Key("key", 0).Many(),
			arg.Integer("limit").After("LIMIT").Opt(),
		},
	},
	{
		Name: "sdiffstore", Arity: -3, Flags: command.Write | command.DenyOOM, Run: sdiffstore,
		Group: "set", Since: "1.0.0", Complexity: "O(N*M) where N is the number of members of the first set and M the number of sets",
		Categories: []string{"set"},
		Summary:    "Stores the difference between the first set and the others.",
		Keys:       []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 1, Step: 1}, {Flags: []string{"RO", "access"}, BeginIndex: 2, LastKey: -1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("destination", 0),
			arg.Key("key", 1).Many(),
		},
	},
	{
		Name: "sinter", Arity: -2, Flags: command.ReadOnly | command.StreamsReply | command.CostBySmallestKey, Run: sinter,
		Group: "set", Since: "1.0.0", Complexity: "O(N*M) where N is the number of members of the smallest set and M the number of sets",
		Categories: []string{"set"},
		Summary:    "Returns the intersection of sets.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, LastKey: -1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0).Many(),
		},
		Tips: []string{"nondeterministic_output_order"},
	},
	{
		Name: "sintercard", Arity: -3, Flags: command.ReadOnly | command.CostBySmallestKey, Run: sintercard,
		Group: "set", Since: "7.0.0", Complexity: "O(N*M) where N is the number of members of the smallest set and M the number of sets",
		Categories: []string{"set"},
		Summary:    "Counts the members in the intersection of sets.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, ByKeyNum: true, FirstKey: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Integer("numkeys"),
			arg.Key("key", 0).Many(),
			arg.Integer("limit").After("LIMIT").Opt(),
		},
	},
	{
		Name: "sinterstore", Arity: -3, Flags: command.Write | command.DenyOOM, Run: sinterstore,
		Group: "set", Since: "1.0.0", Complexity: "O(N*M) where N is the number of members of the smallest set and M the number of sets",
		Categories: []string{"set"},
		Summary:    "Stores the intersection of sets.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}, {Flags: []string{"RO", "access"}, BeginIndex: 2, LastKey: -1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("destination", 0),
			arg.Key("key", 1).Many(),
		},
	},
	{
		Name: "sismember", Arity: 3, Flags: command.ReadOnly | command.Fast | command.OneElement, Run: sismember,
		Group: "set", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"set"},
		Summary:    "Checks whether a set contains a member.",
		Keys:       []command.KeySpec{{Flags: []string{"RO"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("member"),
		},
	},
	{
		Name: "smembers", Arity: 2, Flags: command.ReadOnly | command.StreamsReply, Run: smembers,
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the number of members",
		Categories: []string{"set"},
		Summary:    "Returns all members of a set.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
		Tips: []string{"nondeterministic_output_order"},
	},
	{
		Name: "smismember", Arity: -3, Flags: command.ReadOnly | command.Fast, Run: smismember,
		Group: "set", Since: "6.2.0", Complexity: "O(N) where N is the number of members given",
		Categories: []string{"set"},
		Summary:    "Checks whether a set contains each of several members.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("member").Many(),
		},
	},
	{
		Name: "smove", Arity: 4, Flags: command.Write | command.Fast, Run: smove,
		Group: "set", Since: "1.0.0", Complexity: "O(1). Moving the first expiring member into a set processes all members of that set",
		Categories: []string{"set"},
		Summary:    "Moves a member from one set to another.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "delete"}, BeginIndex: 1, Step: 1}, {Flags: []string{"RW", "insert"}, BeginIndex: 2, Step: 1}},
		Args: []arg.Doc{
			arg.Key("source", 0),
			arg.Key("destination", 1),
			arg.String("member"),
		},
	},
	{
		Name: "spop", Arity: -2, Flags: command.Write | command.Fast | command.Samples, Run: spop, Long: collection.CountLong(2),
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the number of members that are removed",
		Categories: []string{"set"},
		Summary:    "Removes and returns random members of a set.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "delete"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("count").AddedIn("3.2.0").Opt(),
		},
		Tips:    []string{"nondeterministic_output"},
		History: [][2]string{{"3.2.0", "Added the `count` argument."}},
	},
	{
		Name: "srandmember", Arity: -2, Flags: command.ReadOnly | command.Samples, Run: srandmember, Long: collection.CountLong(2),
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the number of members that are returned",
		Categories: []string{"set"},
		Summary:    "Returns random members of a set.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("count").AddedIn("2.6.0").Opt(),
		},
		Tips:    []string{"nondeterministic_output"},
		History: [][2]string{{"2.6.0", "Added the optional `count` argument."}},
	},
	{
		Name: "srem", Arity: -3, Flags: command.Write | command.Fast, Run: srem,
		Group: "set", Since: "1.0.0", Complexity: "O(N) where N is the number of members given",
		Categories: []string{"set"},
		Summary:    "Removes members from a set.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "delete"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("member").Many(),
		},
		History: [][2]string{{"2.4.0", "Accepts multiple `member` arguments."}},
	},
	{
		Name: "sscan", Arity: -3, Flags: command.ReadOnly, Run: sscan, Long: collection.ScanLong,
		Group: "set", Since: "2.8.0", Complexity: "O(N) where N is the number of members examined",
		Categories: []string{"set"},
		Summary:    "Iterates over the members of a set.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("cursor"),
			arg.Pattern("pattern").After("MATCH").Opt(),
			arg.Integer("count").After("COUNT").Opt(),
		},
		Tips: []string{"nondeterministic_output"},
	},
	{
		Name: "sunion", Arity: -2, Flags: command.ReadOnly | command.StreamsReply, Run: sunion,
		Group: "set", Since: "1.0.0", Complexity: "O(N*log(M)) where N is the number of members of the M sets",
		Categories: []string{"set"},
		Summary:    "Returns the union of sets.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, LastKey: -1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0).Many(),
		},
		Tips: []string{"nondeterministic_output_order"},
	},
	{
		Name: "sunioncard", Arity: -3, Flags: command.ReadOnly, Run: sunioncard,
		Group: "set", Since: "8.10.0", Complexity: "O(N*log(M)) where N is the number of members of the M sets",
		Categories: []string{"set"},
		Summary:    "Counts the members in the union of sets.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, ByKeyNum: true, FirstKey: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Integer("numkeys"),
			arg.Key("key", 0).Many(),
			arg.Token("approx", "APPROX").Opt(),
			arg.Integer("limit").After("LIMIT").Opt(),
		},
	},
	{
		Name: "sunionstore", Arity: -3, Flags: command.Write | command.DenyOOM, Run: sunionstore,
		Group: "set", Since: "1.0.0", Complexity: "O(N*log(M)) where N is the number of members of the M sets",
		Categories: []string{"set"},
		Summary:    "Stores the union of sets.",
		Keys:       []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 1, Step: 1}, {Flags: []string{"RO", "access"}, BeginIndex: 2, LastKey: -1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("destination", 0),
			arg.Key("key", 1).Many(),
		},
	},
}
