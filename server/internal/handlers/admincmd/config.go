package admincmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/config"
)

var configCommands = []*command.Command{
	{Name: "config", Arity: -2, Group: "server", Since: "2.0.0", Complexity: "Depends on subcommand.",
		Summary: "Reads and changes the configuration.",
		Sub: []*command.Command{
			configRow("config|get", -3, "2.0.0", configGet, "Returns the directives whose names match the patterns, with their values.",
				"O(N) where N is the number of configuration parameters provided", func(c *command.Command) {
					c.History = [][2]string{{"7.0.0", "Added the ability to pass multiple pattern parameters in one call"}}
					c.Args = []arg.Doc{{Name: "parameter", Type: "block", Multiple: true,
						Args: []arg.Doc{{Name: "parameter", Type: "string"}}}}
				}),
			configRow("config|set", -4, "2.0.0", configSet, "Sets directives atomically.",
				"O(N) where N is the number of configuration parameters provided", func(c *command.Command) {
					c.Tips = []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
					c.History = [][2]string{{"7.0.0", "Added the ability to set multiple parameters in one call."}}
					c.Args = []arg.Doc{{Name: "parameter_value", Type: "block", Multiple: true,
						Args: []arg.Doc{{Name: "parameter", Type: "string"}, {Name: "value", Type: "string"}}}}
				}),
			configPersistRow,
			configRow("config|resetstat", 2, "2.0.0", configResetStat, "Resets the counters that INFO reports.", "O(1)", nil),
			configRow("config|rewrite", 2, "2.8.0", configRewrite, "Writes the current configuration to the configuration file.", "O(1)", func(c *command.Command) { c.Flags |= command.Slow }),
			{Name: "config|help", Arity: 2, Flags: command.Loading | command.Stale | command.Unlocked, Group: "server", Since: "5.0.0", Complexity: "O(1)",
				Summary: "Lists the subcommands.", Run: configHelp},
		}},
}

// configRow returns the row of a CONFIG subcommand other than HELP.
func configRow(name string, arity int, since string, run func(*command.Ctx), summary, complexity string, more func(*command.Command)) *command.Command {
	c := &command.Command{Name: name, Arity: arity, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.Unlocked, Categories: []string{"admin", "slow", "dangerous"},
		Group: "server", Since: since, Complexity: complexity, Summary: summary, Run: run}
	if more != nil {
		more(c)
	}
	return c
}

func configGet(c *command.Ctx) {
	patterns := make([]string, 0, len(c.Args)-2)
	for _, a := range c.Args[2:] {
		patterns = append(patterns, string(a))
	}
	pairs := c.Node.Config.Get(patterns)
	if _, confined := c.Namespace(); confined { // a password would lead out of the namespace
		pairs = slices.DeleteFunc(pairs, func(p [2]string) bool { return config.Secret(p[0]) })
	}
	c.Out.Map(len(pairs))
	for _, p := range pairs {
		c.Out.BulkString(p[0])
		c.Out.BulkString(p[1])
	}
}

func configSet(c *command.Ctx) {
	args := c.Args[2:]
	if len(args)%2 != 0 {
		c.Out.Error("ERR syntax error")
		return
	}
	conf, pairs, local := c.Node.Config, pairsOf(args), c.IsLocal()
	changeConfig(c, pairs, func() error { return conf.SetFromClient(pairs, local) }, func(c *command.Ctx) { c.Out.OK() })
}

// changeConfig calls set, and then reply unless that has failed. If pairs include a cluster-wide
// directive, the request waits for the other nodes.
func changeConfig(c *command.Ctx, pairs [][2]string, set func() error, reply func(*command.Ctx)) {
	var err error
	n := c.Node
	answer := func(c *command.Ctx) {
		if err != nil {
			c.Out.Error(fmt.Sprintf("ERR %v", err))
			return
		}
		reply(c)
	}
	// A client's disconnect does not cancel the change, like that of any other directive.
	change := func() { err = n.Settings.Change(n.Context(), set) }
	switch {
	case !n.Settings.Covers(pairs):
		err = set()
		answer(c)
	case c.InExec():
		n.WithoutStore(change)
		answer(c)
	default:
		c.Await(func(context.Context) { change() }, answer)
	}
}

// pairsOf groups an even number of arguments into names and values.
func pairsOf(args [][]byte) [][2]string {
	pairs := make([][2]string, 0, len(args)/2)
	for i := 0; i < len(args); i += 2 {
		pairs = append(pairs, [2]string{string(args[i]), string(args[i+1])})
	}
	return pairs
}

func configResetStat(c *command.Ctx) {
	c.Node.Stats.Reset()
	c.Node.Store.ResetStats()
	c.Node.Replication.ResetStats()
	c.Out.OK()
}

// configRewrite syncs a file, which is why its row is Slow: it runs on a worker.
func configRewrite(c *command.Ctx) {
	if err := c.Node.UserStore.RewriteConfig(); err != nil {
		c.Out.Error(fmt.Sprintf("ERR %v", err))
		return
	}
	c.Out.OK()
}

func configHelp(c *command.Ctx) {
	lines := []string{
		"CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
		"GET <pattern>",
		"    Return parameters matching the glob-like <pattern> and their values.",
		"SET <directive> <value>",
		"    Set the configuration <directive> to <value>.",
		"PERSIST [DRYRUN] <directive> <value>",
		"    Save <directive> for the next start, and set it now if possible.",
		"RESETSTAT",
		"    Reset statistics reported by the INFO command.",
		"REWRITE",
		"    Rewrite the configuration file.",
		"HELP",
		"    Prints this help.",
	}
	c.Out.Array(len(lines))
	for _, l := range lines {
		c.Out.Simple(l)
	}
}
