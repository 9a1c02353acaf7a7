package aclcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// aclAdmin are the flags of the ACL subcommands that show or change users.
const aclAdmin = command.Admin | command.NoScript | command.Loading | command.Stale | command.Unlocked

func aclRow(name string, arity int, flags command.Flags, run func(*command.Ctx), summary, complexity string, args ...arg.Doc) *command.Command {
	return &command.Command{Name: "acl|" + name, Arity: arity, Flags: flags | command.Sentinel, Run: run, Group: "server", Since: "6.0.0",
		Complexity: complexity, Summary: summary, Args: args}
}

const (
	perUser     = "O(N) where N is the number of configured users."
	sinceChans  = "Added Pub/Sub channel patterns."
	aclEveryone = command.NoScript | command.Loading | command.Stale | command.Unlocked
)

var aclCommands = []*command.Command{{
	Name: "acl", Arity: -2, Flags: command.Unlocked | command.Sentinel, Group: "server", Since: "6.0.0", Complexity: "Depends on subcommand.",
	Summary: "Manages users and their permissions (access control lists).",
	Sub: []*command.Command{
		aclRow("cat", -2, aclEveryone, aclCat, "Lists the ACL categories, or the commands in one category.",
			"O(1) since the categories and commands are a fixed set.", arg.String("categoryname").Opt()),
		aclRow("deluser", -3, aclAdmin, aclDelUser, "Deletes users and closes their connections.",
			"O(1) amortized time considering the typical user.", arg.String("username").Many()),
		{Name: "acl|dryrun", Arity: -4, Flags: aclAdmin | command.Sentinel, Run: aclDryRun, Group: "server", Since: "7.0.0", Complexity: "O(1).",
			Summary: "Checks whether a user is permitted to run a command, without running it.",
			Args:    []arg.Doc{arg.String("username"), arg.String("command"), arg.String("arg").Opt().Many()}},
		aclRow("genpass", -2, aclEveryone, aclGenPass, "Generates a random password.", "O(1)", arg.Integer("bits").Opt()),
		aclRow("getuser", 3, aclAdmin, aclGetUser, "Returns a user's permissions.",
			"O(N) where N is the number of password, command and pattern rules that the user has.", arg.String("username")).
			WithHistory([2]string{"6.2.0", sinceChans},
				[2]string{"7.0.0", "Added selectors and changed the format of key and channel patterns from a list to their rule representation."}),
		aclRow("help", 2, command.Loading|command.Stale|command.Unlocked, aclHelp, "Describes the subcommands.", "O(1)"),
		aclRow("list", 2, aclAdmin, aclList, "Lists the users and their rules in ACL file format.", perUser),
		aclRow("load", 2, aclAdmin|command.Slow, aclLoad, "Reloads the users from the ACL file (aclfile).", perUser),
		aclRow("log", -2, aclAdmin, aclLog, "Lists or clears recent permission denials and failed logins.", "O(N) with N being the number of entries shown.",
			arg.OneOf("operation", arg.Integer("count"), arg.Token("reset", "RESET")).Opt()),
		aclRow("save", 2, aclAdmin|command.Slow, aclSave, "Saves the users to the ACL file (aclfile).", perUser),
		aclRow("setuser", -3, aclAdmin, aclSetUser, "Creates a user or changes a user's permissions.", "O(N) where N is the number of rules provided.",
			arg.String("username"), arg.String("rule").Opt().Many()).
			WithHistory([2]string{"6.2.0", sinceChans}, [2]string{"7.0.0", "Added selectors and key based permissions."}),
		aclRow("users", 2, aclAdmin, aclUsers, "Lists all usernames.", perUser),
		aclRow("whoami", 2, aclEveryone, aclWhoAmI, "Returns the connection's username.", "O(1)"),
	},
}}
