package scriptcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/node"
)

// functionWrite are the flags of the subcommands that modify function libraries, which are
// store-wide data.
const functionWrite = command.Write | command.NoScript | command.World | command.Slow | command.Audited

func functionRow(name string, arity int, flags command.Flags, run func(*command.Ctx), summary, complexity string, args ...arg.Doc) *command.Command {
	return &command.Command{Name: "function|" + name, Arity: arity, Flags: flags, Run: run, Categories: []string{"scripting"}, Group: "scripting",
		Since: "7.0.0", Complexity: complexity, Summary: summary, Args: args}
}

// onAllShards are the tips of commands that clients should send to every primary.
var onAllShards = []string{"request_policy:all_shards", "response_policy:all_succeeded"}

var functionCommands = []*command.Command{
	{
		Name: "fcall", Arity: -3, Flags: command.RunsCommands | command.Quick | command.CachesResult | command.NoScript | command.Stale | command.SkipMonitor | command.NoMandatoryKeys, Run: fcall,
		Group: "scripting", Since: "7.0.0", Complexity: "Depends on the function that is executed.",
		Categories: []string{"scripting"},
		Summary:    "Calls a function.",
		Keys:       scriptKeys("We cannot tell how the keys will be used so we assume the worst, RW and UPDATE", "RW", "access", "update"),
		Args:       scriptArgs("function"),
	},
	{
		Name: "fcall_ro", Arity: -3, Flags: command.RunsCommands | command.Quick | command.ReadOnly | command.NoScript | command.Stale | command.SkipMonitor | command.NoMandatoryKeys, Run: fcall,
		Group: "scripting", Since: "7.0.0", Complexity: "Depends on the function that is executed.",
		Categories: []string{"scripting"},
		Summary:    "Calls a read-only function.",
		Keys:       scriptKeys("We cannot tell how the keys will be used so we assume the worst, RO and ACCESS", "RO", "access"),
		Args:       scriptArgs("function"),
	},
	{
		Name: "function", Arity: -2, Group: "scripting", Since: "7.0.0", Complexity: "Depends on subcommand.",
		Summary: "Manages function libraries.",
		Sub: []*command.Command{
			functionRow("delete", 3, functionWrite, functionDelete, "Deletes a library with its functions.", "O(1)", arg.String("library-name")).
				WithTips(onAllShards...),
			functionRow("dump", 2, command.NoScript|command.Unlocked|command.Repeatable, functionDump, "Serializes all libraries for FUNCTION RESTORE.", "O(N) where N is the number of functions"),
			functionRow("flush", -2, functionWrite, functionFlush, "Deletes all libraries.", "O(N) where N is the number of functions deleted",
				arg.OneOf("async", arg.Token("async", "ASYNC"), arg.Token("sync", "SYNC")).Opt()).WithTips(onAllShards...),
			functionRow("help", 2, command.Loading|command.Stale|command.Unlocked, functionHelp, "Describes the subcommands.", "O(1)"),
			functionRow("kill", 2, command.NoScript|command.AllowBusy|command.Unlocked, scriptKill, "Kills functions that have run longer than busy-reply-threshold.", "O(1)").
				WithTips("request_policy:all_shards", "response_policy:one_succeeded"),
			functionRow("list", -2, command.NoScript|command.Unlocked|command.Repeatable, functionList, "Describes the libraries and their functions.", "O(N) where N is the number of functions",
				arg.String("library-name-pattern").After("LIBRARYNAME").Opt(), arg.Token("withcode", "WITHCODE").Opt()).
				WithTips("nondeterministic_output_order"),
			functionRow("load", -3, functionWrite|command.DenyOOM, functionLoad, "Loads a library of functions.",
				"O(N) to copy the code of all libraries; only the new one is compiled", arg.Token("replace", "REPLACE").Opt(), arg.String("function-code")).WithTips(onAllShards...).WithPrepare(precompile),
			functionRow("restore", -3, functionWrite|command.DenyOOM, functionRestore, "Restores libraries from a FUNCTION DUMP payload.",
				"O(N) where N is the number of functions in the payload", arg.String("serialized-value"),
				arg.OneOf("policy", arg.Token("flush", "FLUSH"), arg.Token("append", "APPEND"), arg.Token("replace", "REPLACE")).Opt()).WithTips(onAllShards...),
			functionRow("stats", 2, command.NoScript|command.AllowBusy|command.Unlocked, functionStats, "Returns the running function and the number of libraries and functions.", "O(1)").
				WithTips("nondeterministic_output", "request_policy:all_shards", "response_policy:special"),
		},
	},
}

// precompile compiles the library of FUNCTION LOAD before the command takes the world lock, which
// blocks all other clients.
func precompile(n *node.Node, args [][]byte) { n.Precompile(args[len(args)-1]) }
