package infocmd

import (
	"fmt"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/modules"
	"github.com/cairndb/cairn/server/node"
)

var moduleCommands = []*command.Command{{
	Name: "module", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "4.0.0", Complexity: "Depends on subcommand.",
	Summary: "Reports the built-in modules.",
	Sub: []*command.Command{
		{Name: "module|list", Arity: 2, Flags: command.Admin | command.NoScript | command.Unlocked, Run: moduleList,
			Group: "server", Since: "4.0.0", Complexity: "O(1)",
			Summary: "Lists the Redis modules whose commands are built in.", Tips: []string{"nondeterministic_output_order"}},
		{Name: "module|help", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Run: moduleHelp,
			Group: "server", Since: "5.0.0", Complexity: "O(1)", Summary: "Describes the subcommands."},
	},
}}

func moduleList(c *command.Ctx) { modules.WriteList(&c.Out, c.Node.Config.RedisVersion()) }

func moduleHelp(c *command.Ctx) {
	c.ReplyHelp("MODULE",
		"LIST",
		"    Return the modules of Redis whose commands are built in.")
}

func infoModules(n *node.Node, w *infoWriter) {
	for _, m := range modules.All {
		w.field("module", fmt.Sprintf("name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[%s]", m.Name, m.VersionIn(n.Config.RedisVersion()), m.Options))
	}
}
