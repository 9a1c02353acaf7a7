package stringcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var hllCommands = []*command.Command{
	{
		Name: "pfadd", Arity: -2, Flags: command.Write | command.DenyOOM | command.Fast, Run: pfadd,
		Group: "hyperloglog", Since: "2.8.9", Complexity: "O(1) for each element.",
		Categories: []string{"hyperloglog"},
		Summary:    "Adds elements to a HyperLogLog, creating it if it is missing.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "insert"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("element").Opt().Many(),
		},
	},
	{
		Name: "pfcount", Arity: -2, Flags: command.ReadOnly | command.CachesResult, Run: pfcount,
		Group: "hyperloglog", Since: "2.8.9", Complexity: "O(1) for one key, O(N) for N keys.",
		Categories: []string{"hyperloglog"},
		Summary:    "Estimates the number of distinct elements in one or more HyperLogLogs.",
		Keys: []command.KeySpec{{Flags: []string{"RW", "access"}, Notes: "RW because it may change the internal representation of the key, and propagate to replicas",
			BeginIndex: 1, LastKey: -1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0).Many(),
		},
	},
	{
		Name: "pfdebug", Arity: 3, Flags: command.Write | command.DenyOOM | command.Admin, Run: pfdebug,
		Group: "hyperloglog", Since: "2.8.9", Complexity: "N/A",
		Categories: []string{"hyperloglog"}, SysCmd: true,
		Summary: "Inspects the internals of a HyperLogLog.",
		Keys:    []command.KeySpec{{Flags: []string{"RW", "access"}, BeginIndex: 2, Step: 1}},
		Args: []arg.Doc{
			arg.String("subcommand"),
			arg.Key("key", 0),
		},
	},
	{
		Name: "pfmerge", Arity: -2, Flags: command.Write | command.DenyOOM, Run: pfmerge,
		Group: "hyperloglog", Since: "2.8.9", Complexity: "O(N) to merge N HyperLogLogs, but with high constant times.",
		Categories: []string{"hyperloglog"},
		Summary:    "Merges HyperLogLogs into one.",
		Keys: []command.KeySpec{
			{Flags: []string{"RW", "access", "insert"}, BeginIndex: 1, Step: 1},
			{Flags: []string{"RO", "access"}, BeginIndex: 2, LastKey: -1, Step: 1},
		},
		Args: []arg.Doc{
			arg.Key("destkey", 0),
			arg.Key("sourcekey", 1).Many(),
		},
	},
	{
		Name: "pfselftest", Arity: 1, Flags: command.Admin | command.Unlocked | command.Slow, Run: pfselftest,
		Group: "hyperloglog", Since: "2.8.9", Complexity: "N/A",
		Categories: []string{"hyperloglog"}, SysCmd: true,
		Summary: "Runs a self-test of the HyperLogLog implementation.",
	},
}
