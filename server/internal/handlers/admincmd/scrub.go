package admincmd

import (
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/heal"
	"github.com/cairndb/cairn/server/resp"
)

func scrubRow(name string, arity int, run func(*command.Ctx), complexity, summary string, args ...arg.Doc) *command.Command {
	return &command.Command{
		Name: "cairn.scrub|" + name, Arity: arity, Run: run,
		Flags: command.Admin | command.NoScript | command.Unlocked | command.Loading | command.Stale,
		Group: "server", Since: "1.0.0", Complexity: complexity, Summary: summary, Args: args,
	}
}

// unaudited keeps a subcommand that tools poll out of the audit log, with the same permissions.
func unaudited(c *command.Command) *command.Command {
	c.Flags &^= command.Admin
	c.Categories = []string{"admin", "dangerous"}
	return c
}

const inBackground = "O(N) in the background, where N is the size of the node's data"

var scrubCommands = []*command.Command{{
	Name: "cairn.scrub", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Verifies and repairs the node's data.",
	Sub: []*command.Command{
		scrubRow("start", -2, scrubStart, inBackground, "Starts to verify the node's files and to compare its replicas with it.",
			arg.Integer("bytes-per-second").After("BANDWIDTH").Opt()),
		scrubRow("stop", 2, scrubStop, "O(1)", "Stops the running scrub."),
		unaudited(scrubRow("status", 2, scrubStatus, "O(1)", "Returns the progress and results of scrubs and repairs.")),
		scrubRow("repair", 2, scrubRepair, inBackground, "Starts to replace a replica's data with a verified copy of its primary's."),
		unaudited(scrubRow("help", 2, scrubHelp, "O(1)", "Returns help about the subcommands.")),
	},
}}

func scrubHelp(c *command.Ctx) {
	c.ReplyHelp("CAIRN.SCRUB",
		"START [BANDWIDTH <bytes-per-second>]", "    Verify this node's files, and compare its replicas with it. 0 is unlimited.",
		"STOP", "    Stop the running scrub.",
		"STATUS", "    Return the progress and results of scrubs and repairs.",
		"REPAIR", "    Replace this replica's data with a verified copy of its primary's.")
}

func scrubStart(c *command.Ctx) {
	bandwidth := int64(heal.DefaultBandwidth)
	if len(c.Args) > 2 {
		if len(c.Args) != 4 || !strings.EqualFold(string(c.Args[2]), "bandwidth") {
			c.Out.Error(resp.ErrSyntax)
			return
		}
		var ok bool
		if bandwidth, ok = c.IntArg(3); !ok {
			return
		}
		if bandwidth < 0 {
			c.Out.Error("ERR the bandwidth must not be negative")
			return
		}
	}
	c.Node.Healer.StartScrub(bandwidth)
	c.Out.OK()
}

func scrubStop(c *command.Ctx) {
	c.Node.Healer.StopScrub()
	c.Out.OK()
}

func scrubRepair(c *command.Ctx) {
	if err := c.Node.Healer.RequestRepair(); err != nil {
		c.Out.Error("ERR " + err.Error())
		return
	}
	c.Out.OK()
}

func scrubStatus(c *command.Ctx) {
	st := c.Node.Healer.Status()
	var replicas, history []fields
	for _, d := range st.DifferentReplicas {
		replicas = append(replicas, fields{{"id", d.ID}, {"address", d.Address}, {"slots", d.Slots.Strings()}})
	}
	for _, e := range st.History {
		var automatic int64
		if e.Automatic {
			automatic = 1
		}
		history = append(history, fields{
			{"time-ms", e.Time.UnixMilli()}, {"action", string(e.Action)}, {"automatic", automatic}, {"cause", e.Cause},
			{"peer", e.Peer}, {"duration-ms", e.Duration.Milliseconds()}, {"error", e.Error},
		})
	}
	fields{
		{"state", string(st.Phase)}, {"done-bytes", st.Done}, {"total-bytes", st.Total},
		{"last-completed-ms", max(0, st.Completed.UnixMilli())}, {"last-error", st.Error},
		{"corrupt-files", st.CorruptFiles}, {"found-files", st.FoundFiles}, {"damaged-slots", st.Damaged.Strings()},
		{"different-slots", st.Different.Strings()}, {"different-replicas", replicas}, {"uncompared-slots", int64(st.Uncompared)},
		{"repair-state", string(st.Recovery.State)}, {"repair-reason", st.Recovery.Reason},
		{"repair-done-bytes", st.Recovery.Done}, {"repair-total-bytes", st.Recovery.Total}, {"history", history},
	}.reply(c)
}

// fields is an ordered map whose values are of type int64, string, []string or []fields.
type fields []struct {
	name  string
	value any
}

func (fs fields) reply(c *command.Ctx) {
	c.Out.Map(len(fs))
	for _, f := range fs {
		c.Out.BulkString(f.name)
		switch v := f.value.(type) {
		case int64:
			c.Out.Int(v)
		case string:
			c.Out.BulkString(v)
		case []string:
			replyStrings(c, v)
		case []fields:
			c.Out.Array(len(v))
			for _, nested := range v {
				nested.reply(c)
			}
		}
	}
}

func replyStrings(c *command.Ctx, list []string) {
	c.Out.Array(len(list))
	for _, s := range list {
		c.Out.BulkString(s)
	}
}
