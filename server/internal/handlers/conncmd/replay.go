package conncmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/config"
)

var replayCommands = []*command.Command{{
	Name: "cairn.replay", Arity: 2, Flags: sessionFlags | command.NoScript, Run: replay,
	Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(1)",
	Summary: "Internal: runs the connection's commands as their source did: a Redis version, VALKEY or UNKNOWN.",
	Args:    []arg.Doc{arg.String("source")},
}}

func replay(c *command.Ctx) {
	switch version, err := config.ParseVersion(string(c.Args[1])); {
	case err == nil:
		c.Replay = command.Replay{Active: true, FromRedis: true, Version: version}
	case c.ArgIs(1, "valkey"): // its writes are those of the release from which it was forked
		c.Replay = command.Replay{Active: true, Version: config.Redis72}
	case c.ArgIs(1, "unknown"):
		c.Replay = command.Replay{Active: true}
	default:
		c.Out.Error("ERR the source must be a Redis version such as 8.8.0, VALKEY or UNKNOWN")
		return
	}
	c.Out.OK()
}
