package backupcmd

import (
	"context"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var backupCommands = []*command.Command{{
	Name: "cairn.backup", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Controls backups. Used internally by cairn backup.",
	Sub: []*command.Command{
		{Name: "cairn.backup|start", Arity: 3, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoMulti, Run: backupStart,
			Group: "server", Since: "1.0.0", Complexity: "O(N) in the background, where N is the amount of data changed since the last snapshot",
			Summary: "Starts a named backup of this node.", Args: []arg.Doc{arg.String("name")}},
		{Name: "cairn.backup|status", Arity: 2, Flags: command.Admin | command.NoScript | command.Unlocked | command.Loading | command.Stale, Run: backupStatus,
			Group: "server", Since: "1.0.0", Complexity: "O(1)", Summary: "Returns the progress of the most recently started named backup."},
	},
}}

const errNoBackup = "ERR backups are disabled on this node: backup-url is not set"

func backupStart(c *command.Ctx) {
	if c.Node.Cluster != nil {
		c.Out.Error("ERR a cluster node cannot be backed up on its own: use cairn backup HOST:PORT --name NAME")
		return
	}
	if c.Node.Backup == nil {
		c.Out.Error(errNoBackup)
		return
	}
	manager, name := c.Node.Backup, string(c.Args[2])
	var err error
	c.Await(func(ctx context.Context) { _, err = manager.Begin(ctx, name) }, func(c *command.Ctx) {
		if err != nil {
			c.Out.Error("ERR " + command.OneLine(err.Error()))
			return
		}
		c.Out.OK()
	})
}

func backupStatus(c *command.Ctx) {
	if c.Node.Backup == nil {
		c.Out.Error(errNoBackup)
		return
	}
	job := c.Node.Backup.Last()
	if job == nil {
		c.Out.Map(0)
		return
	}
	s := job.Status()
	text, wall := "", int64(0)
	if s.Err != nil {
		text = s.Err.Error()
	}
	if s.Cut != nil {
		wall = s.Cut.Wall
	}
	fields := []struct {
		name  string
		value any
	}{
		{"name", s.Name}, {"state", s.State}, {"error", text}, {"took-ms", int64(s.Took / time.Millisecond)},
		{"files", s.Files}, {"files-sent", s.Sent}, {"bytes", s.Bytes}, {"bytes-sent", s.BytesSent}, {"bytes-reused", s.Reused}, {"wall", wall},
	}
	c.Out.Map(len(fields))
	for _, f := range fields {
		c.Out.BulkString(f.name)
		switch v := f.value.(type) {
		case string:
			c.Out.BulkString(v)
		case int64:
			c.Out.Int(v)
		}
	}
}
