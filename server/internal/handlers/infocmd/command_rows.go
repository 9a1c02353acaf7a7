package infocmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var commandCommands = []*command.Command{
	{
		Name: "command", Arity: -1, Flags: command.Loading | command.Stale | command.Unlocked, Run: commandAll,
		Group: "server", Since: "2.8.13", Complexity: "O(N) where N is the total number of commands",
		Categories: []string{"connection"},
		Summary:    "Describes every command.",
		Tips:       []string{"nondeterministic_output_order"},
		Sub: []*command.Command{
			{
				Name: "command|count", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Run: commandCount,
				Group: "server", Since: "2.8.13", Complexity: "O(1)",
				Categories: []string{"connection"},
				Summary:    "Returns the number of commands.",
			},
			{
				Name: "command|docs", Arity: -2, Flags: command.Loading | command.Stale | command.Unlocked, Run: commandDocs,
				Group: "server", Since: "7.0.0", Complexity: "O(N) where N is the number of commands to look up",
				Categories: []string{"connection"},
				Summary:    "Returns the documentation of commands.",
				Args: []arg.Doc{
					arg.String("command-name").Opt().Many(),
				},
				Tips: []string{"nondeterministic_output_order"},
			},
			{
				Name: "command|getkeys", Arity: -3, Flags: command.Loading | command.Stale | command.Unlocked, Run: commandGetkeys,
				Group: "server", Since: "2.8.13", Complexity: "O(N) where N is the number of arguments to the command",
				Categories: []string{"connection"},
				Summary:    "Returns the keys in a command line.",
			},
			{
				Name: "command|getkeysandflags", Arity: -3, Flags: command.Loading | command.Stale | command.Unlocked, Run: commandGetkeysandflags,
				Group: "server", Since: "7.0.0", Complexity: "O(N) where N is the number of arguments to the command",
				Categories: []string{"connection"},
				Summary:    "Returns the keys in a command line with their access flags.",
			},
			{
				Name: "command|help", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Run: commandHelp,
				Group: "server", Since: "5.0.0", Complexity: "O(1)",
				Categories: []string{"connection"},
				Summary:    "Lists the subcommands of COMMAND.",
			},
			{
				Name: "command|info", Arity: -2, Flags: command.Loading | command.Stale | command.Unlocked, Run: commandInfo,
				Group: "server", Since: "2.8.13", Complexity: "O(N) where N is the number of commands to look up",
				Categories: []string{"connection"},
				Summary:    "Describes the given commands, or all commands.",
				Args: []arg.Doc{
					arg.String("command-name").Opt().Many(),
				},
				Tips:    []string{"nondeterministic_output_order"},
				History: [][2]string{{"7.0.0", "Allowed to be called with no argument to get info on all commands."}},
			},
			{
				Name: "command|list", Arity: -2, Flags: command.Loading | command.Stale | command.Unlocked, Run: commandList,
				Group: "server", Since: "7.0.0", Complexity: "O(N) where N is the total number of commands",
				Categories: []string{"connection"},
				Summary:    "Lists command names, optionally filtered.",
				Args: []arg.Doc{
					arg.OneOf("filterby", arg.String("module-name").After("MODULE"), arg.String("category").After("ACLCAT"), arg.Pattern("pattern").After("PATTERN")).After("FILTERBY").Opt(),
				},
				Tips: []string{"nondeterministic_output_order"},
			},
		},
	},
}
