package admincmd

import (
	"context"
	"encoding/json"
	"hash/crc32"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/purge"
	"github.com/cairndb/cairn/server/resp"
)

func purgeRow(name string, arity int, run func(*command.Ctx), complexity, summary string, args ...arg.Doc) *command.Command {
	return &command.Command{
		Name: "cairn.purge|" + name, Arity: arity, Run: run,
		Flags: command.Admin | command.NoScript | command.NoMulti | command.Unlocked | command.Loading | command.Stale,
		Group: "server", Since: "1.0.0", Complexity: complexity, Summary: summary, Args: args,
	}
}

var purgeCommands = []*command.Command{{
	Name: "cairn.purge", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Erases deleted data from the disk. Used by cairn keys purge.",
	Sub: []*command.Command{
		purgeRow("start", -2, purgeStart, inBackground, "Starts to erase the data that has been deleted so far.", arg.Integer("id").Opt()),
		unaudited(purgeRow("status", 2, purgeStatus, "O(1)", "Returns the progress and result of the node's purge.")),
		purgeRow("rollbacks", 2, purgeRollbacks, "O(N) where N is the number of files", "Deletes the node's rollback files."),
		purgeRow("forget", 3, purgeForget, "O(1)", "Stops reporting a disconnected primary or replica as absent.", arg.String("address")),
		unaudited(purgeRow("backups", 2, purgeBackups, "O(N) where N is the number of objects in the backup",
			"Returns the backups that may contain purged data.")),
		unaudited(purgeRow("help", 2, purgeHelp, "O(1)", "Returns help about the subcommands.")),
	},
}}

func purgeHelp(c *command.Ctx) {
	c.ReplyHelp("CAIRN.PURGE",
		"START [<id>]", "    Erase deleted data on all nodes, and return the ID of the request.",
		"STATUS", "    Return the progress and result of this node's purge.",
		"ROLLBACKS", "    Delete this node's rollback files, and return their names.",
		"FORGET <address>", "    Stop reporting a disconnected primary or replica as absent.",
		"BACKUPS", "    Return, as JSON, the backups up to now and when retention removes them.")
}

// awaitResult runs work outside the event loop, and replies with its error or calls reply.
func awaitResult[T any](c *command.Ctx, work func(context.Context) (T, error), reply func(*command.Ctx, T)) {
	var result T
	var err error
	c.Await(func(ctx context.Context) { result, err = work(ctx) }, func(c *command.Ctx) {
		if err != nil {
			c.Out.Error("ERR " + command.OneLine(err.Error()))
			return
		}
		reply(c, result)
	})
}

func purgeStart(c *command.Ctx) {
	n, id := c.Node, int64(0)
	switch {
	case len(c.Args) > 3:
		c.Out.Error(resp.ErrSyntax)
		return
	case len(c.Args) == 3:
		var ok bool
		if id, ok = c.IntArg(2); !ok {
			return
		}
		if id == 0 {
			c.Out.Error("ERR " + purge.ErrInvalidID.Error())
			return
		}
	case n.Cluster == nil && n.Store.Following():
		c.Out.Error("ERR a replica follows the purges of its primary; start one there")
		return
	}
	awaitResult(c, func(ctx context.Context) (purge.ID, error) { return n.RequestPurge(ctx, purge.ID(id)) },
		func(c *command.Ctx, id purge.ID) { c.Out.Int(int64(id)) })
}

func purgeStatus(c *command.Ctx) {
	n := c.Node
	awaitResult(c, func(context.Context) (fields, error) {
		n.Purger.NotePeers()
		st, state := n.Purger.Status(), "idle"
		if st.Running {
			state = "running"
		}
		var storage int64 // equal on nodes that share a backup location
		if url := n.Config.BackupURL(); url != "" {
			storage = int64(crc32.ChecksumIEEE([]byte(url))) + 1
		}
		files, err := n.Rollbacks.DataFiles()
		return fields{
			{"state", state}, {"requested-id", int64(st.Requested)}, {"reclaimed-id", int64(st.Reclaimed)}, {"completed-id", int64(st.Completed)},
			{"last-offset", int64(st.Offset)}, {"last-time-ms", max(0, st.Time.UnixMilli())},
			{"step", string(st.Step)}, {"done-bytes", st.Done}, {"total-bytes", st.Total}, {"waiting-for", st.Waiting},
			{"failures", int64(st.Failures)}, {"last-error", st.Error},
			{"rollback-files", files}, {"absent-peers", st.AbsentPeers}, {"backup-storage", storage},
		}, err
	}, func(c *command.Ctx, status fields) { status.reply(c) })
}

func purgeRollbacks(c *command.Ctx) {
	rollbacks := c.Node.Rollbacks
	awaitResult(c, func(context.Context) ([]string, error) { return rollbacks.Erase() }, replyStrings)
}

func purgeForget(c *command.Ctx) {
	purger, addr := c.Node.Purger, string(c.Args[2])
	awaitResult(c, func(context.Context) (struct{}, error) { return struct{}{}, purger.ForgetPeer(addr) },
		func(c *command.Ctx, _ struct{}) { c.Out.OK() })
}

func purgeBackups(c *command.Ctx) {
	manager := c.Node.Backup
	if manager == nil {
		c.Out.Error("ERR backups are disabled on this node: backup-url is not set")
		return
	}
	awaitResult(c, func(ctx context.Context) ([]byte, error) {
		remnants, err := manager.Remnants(ctx, time.Now())
		if err != nil {
			return nil, err
		}
		return json.Marshal(remnants)
	}, func(c *command.Ctx, text []byte) { c.Out.BulkString(string(text)) })
}
