package scriptcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var scriptCommands = []*command.Command{
	{
		Name: "eval", Arity: -3, Flags: command.RunsCommands | command.Quick | command.CachesResult | command.NoScript | command.Stale | command.SkipMonitor | command.NoMandatoryKeys, Run: eval,
		Group: "scripting", Since: "2.6.0", Complexity: "Depends on the script that is executed.",
		Categories: []string{"scripting"},
		Summary:    "Runs a Lua script on the server.",
		Keys:       scriptKeys("We cannot tell how the keys will be used so we assume the worst, RW and UPDATE", "RW", "access", "update"),
		Args:       scriptArgs("script"),
	},
	{
		Name: "eval_ro", Arity: -3, Flags: command.RunsCommands | command.Quick | command.ReadOnly | command.NoScript | command.Stale | command.SkipMonitor | command.NoMandatoryKeys, Run: eval,
		Group: "scripting", Since: "7.0.0", Complexity: "Depends on the script that is executed.",
		Categories: []string{"scripting"},
		Summary:    "Runs a read-only Lua script.",
		Keys:       scriptKeys("We cannot tell how the keys will be used so we assume the worst, RO and ACCESS", "RO", "access"),
		Args:       scriptArgs("script"),
	},
	{
		Name: "evalsha", Arity: -3, Flags: command.RunsCommands | command.Quick | command.CachesResult | command.NoScript | command.Stale | command.SkipMonitor | command.NoMandatoryKeys, Run: evalsha,
		Group: "scripting", Since: "2.6.0", Complexity: "Depends on the script that is executed.",
		Categories: []string{"scripting"},
		Summary:    "Runs a cached Lua script by its SHA1 digest.",
		Keys:       scriptKeys("", "RW", "access", "update"),
		Args:       scriptArgs("sha1"),
	},
	{
		Name: "evalsha_ro", Arity: -3, Flags: command.RunsCommands | command.Quick | command.ReadOnly | command.NoScript | command.Stale | command.SkipMonitor | command.NoMandatoryKeys, Run: evalsha,
		Group: "scripting", Since: "7.0.0", Complexity: "Depends on the script that is executed.",
		Categories: []string{"scripting"},
		Summary:    "Runs a cached read-only Lua script by its SHA1 digest.",
		Keys:       scriptKeys("", "RO", "access"),
		Args:       scriptArgs("sha1"),
	},
	{
		Name: "script", Arity: -2,
		Group: "scripting", Since: "2.6.0", Complexity: "Depends on subcommand.",
		Summary: "Manages Lua scripts and the script cache.",
		Sub: []*command.Command{
			{
				Name: "script|exists", Arity: -3, Flags: command.NoScript | command.Unlocked, Run: scriptExists,
				Group: "scripting", Since: "2.6.0",
				Complexity: "O(N) with N being the number of scripts to check (so checking a single script is an O(1) operation).",
				Categories: []string{"scripting"},
				Summary:    "Checks whether scripts are cached.",
				Args:       []arg.Doc{arg.String("sha1").Many()},
				Tips:       []string{"request_policy:all_shards", "response_policy:agg_logical_and"},
			},
			{
				Name: "script|flush", Arity: -2, Flags: command.NoScript | command.Unlocked, Run: scriptFlush,
				Group: "scripting", Since: "2.6.0", Complexity: "O(N) with N being the number of scripts in cache",
				Categories: []string{"scripting"},
				Summary:    "Clears the script cache.",
				Args:       []arg.Doc{arg.OneOf("async", arg.Token("async", "ASYNC"), arg.Token("sync", "SYNC")).AddedIn("6.2.0").Opt()},
				History:    [][2]string{{"6.2.0", "Added the `ASYNC` and `SYNC` flushing mode modifiers."}},
				Tips:       []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			},
			{
				Name: "script|help", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Run: scriptHelp,
				Group: "scripting", Since: "5.0.0", Complexity: "O(1)",
				Categories: []string{"scripting"},
				Summary:    "Describes the subcommands.",
			},
			{
				Name: "script|kill", Arity: 2, Flags: command.NoScript | command.AllowBusy | command.Unlocked, Run: scriptKill,
				Group: "scripting", Since: "2.6.0", Complexity: "O(1)",
				Categories: []string{"scripting"},
				Summary:    "Kills scripts that have run longer than busy-reply-threshold.",
				Tips:       []string{"request_policy:all_shards", "response_policy:one_succeeded"},
			},
			{
				Name: "script|load", Arity: 3, Flags: command.NoScript | command.Stale | command.Unlocked | command.Repeatable, Run: scriptLoad,
				Group: "scripting", Since: "2.6.0", Complexity: "O(N) with N being the length in bytes of the script body.",
				Categories: []string{"scripting"},
				Summary:    "Adds a script to the cache without running it.",
				Args:       []arg.Doc{arg.String("script")},
				Tips:       []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			},
			{
				Name: "script|show", Arity: 3, Flags: command.NoScript | command.Stale | command.Unlocked | command.Repeatable, Run: scriptShow,
				Group: "scripting", Since: "8.0.0", Complexity: "O(1)",
				Categories: []string{"scripting"},
				Summary:    "Returns the source of a cached script.",
				Args:       []arg.Doc{arg.String("sha1")},
			},
		},
	},
}

func scriptKeys(notes string, flags ...string) []command.KeySpec {
	return []command.KeySpec{{Flags: flags, Notes: notes, BeginIndex: 2, ByKeyNum: true, FirstKey: 1, Step: 1}}
}

func scriptArgs(script string) []arg.Doc {
	return []arg.Doc{arg.String(script), arg.Integer("numkeys"), arg.Key("key", 0).Opt().Many(), arg.String("arg").Opt().Many()}
}
