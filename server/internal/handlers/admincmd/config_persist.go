package admincmd

import (
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/config"
)

var configPersistRow = configRow("config|persist", -4, "1.0.0", configPersist,
	"Saves directives for the next start, and applies those that can change at run time.",
	"O(N) where N is the size of the configuration file", func(c *command.Command) {
		c.Flags |= command.Slow // it syncs a file
		c.Args = []arg.Doc{
			{Name: "dryrun", Type: "pure-token", Token: "DRYRUN", Optional: true},
			{Name: "parameter_value", Type: "block", Multiple: true,
				Args: []arg.Doc{{Name: "parameter", Type: "string"}, {Name: "value", Type: "string"}}},
		}
	})

// configPersist implements CONFIG PERSIST [DRYRUN] name value [name value ...]. It replies with a
// map for each directive.
func configPersist(c *command.Ctx) {
	args := c.Args[2:]
	dryRun := len(args)%2 != 0
	if dryRun {
		if !command.EqualFold(args[0], "dryrun") {
			c.Out.Error("ERR syntax error")
			return
		}
		args = args[1:]
	}
	if denied := persistDenial(c); denied != "" {
		c.Out.Error(denied)
		return
	}
	pairs := pairsOf(args)
	for _, p := range pairs {
		name := strings.ToLower(p[0])
		if name != "requirepass" && (name != "requirepass-file" || p[1] == "") {
			continue
		}
		if where := c.Node.UserStore.PasswordOverride(p[1]); where != "" {
			c.Out.Error("ERR " + name + " would have no effect after a restart, because the default user is defined " + where +
				": change its password with cairn cluster acl, or with ACL SETUSER on a standalone node")
			return
		}
	}
	var effects []config.Persisted
	conf, local, changed := c.Node.Config, c.IsLocal(), pairs
	if dryRun {
		changed = nil
	}
	changeConfig(c, changed, func() (err error) {
		effects, err = conf.Persist(pairs, local, dryRun)
		return err
	}, func(c *command.Ctx) { writePersisted(c, effects) })
}

func writePersisted(c *command.Ctx, effects []config.Persisted) {
	yesNo := map[bool]string{true: "yes", false: "no"}
	c.Out.Array(len(effects))
	for _, e := range effects {
		fields := [][2]string{
			{"name", e.Name}, {"changed", yesNo[e.Value != e.Previous]}, {"restart", yesNo[e.Restart]},
			{"ignored", yesNo[e.Ignored]}, {"overridden-by", e.OverriddenBy}, {"file", e.File},
		}
		c.Out.Map(len(fields))
		for _, f := range fields {
			c.Out.BulkString(f[0])
			c.Out.BulkString(f[1])
		}
	}
}

// persistDenial returns the error for a user who may not run both CONFIG SET and CONFIG REWRITE, so
// that ACL rules written before CONFIG PERSIST existed keep their meaning.
func persistDenial(c *command.Ctx) string {
	for _, sub := range []string{"set", "rewrite"} {
		args := [][]byte{c.Args[0], []byte(sub)}
		if row, _ := c.Table().Lookup(args); row != nil {
			if denied := c.ACLError(c.Node, row, args); denied != "" {
				return denied
			}
		}
	}
	return ""
}
