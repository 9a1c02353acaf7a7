package clustercmd

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// CAIRN.STANDBY has the steps from which cairn standby is built. docs/internals/standby.md defines
// the replies.

// maxProgressBytes bounds the record that a writer logs each second.
const maxProgressBytes = 4 << 20

// standbyRow returns a subcommand for administrators. Only those with command.Admin are audited;
// the tool sends the others every few seconds or more often.
func standbyRow(name string, arity int, flags command.Flags, run func(*command.Ctx), summary string, args ...arg.Doc) *command.Command {
	return &command.Command{
		Name: "cairn.standby|" + name, Arity: arity, Flags: flags | command.Unlocked | command.NoScript | command.NoMulti | command.Stale,
		Group: "cluster", Since: "1.0.0", Complexity: "O(N) where N is the size of the request and the reply",
		Categories: []string{"admin", "dangerous"}, Summary: summary, Args: args,
		Run: func(c *command.Ctx) {
			if c.Node.Cluster == nil {
				c.Out.Error(resp.ErrClusterOff)
				return
			}
			run(c)
		},
	}
}

var standbyCommands = []*command.Command{{
	Name: "cairn.standby", Arity: -2, Flags: command.Unlocked, Group: "cluster", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Manages a standby cluster. Used internally by cairn standby.",
	Sub: []*command.Command{
		standbyRow("catalog", 2, command.Slow, standbyCatalog, "Returns the stored definitions of search indexes and dictionaries."),
		standbyRow("progress", 2, 0, standbyProgress, "Returns how far this shard has copied the active cluster."),
		standbyRow("record", 2, command.Loading, standbyRecord, "Returns the cluster's standby record."),
		standbyRow("save", 4, command.AfterCommit, standbySave, "Stores how far this shard has copied the active cluster.",
			arg.Integer("lag-milliseconds"), arg.String("progress")),
		standbyRow("set", 6, command.Admin, standbySet, "Replaces the cluster's standby record with its next generation.",
			arg.Integer("generation"), arg.String("role"), arg.String("peer"), arg.Integer("term")),
		standbyRow("sync", 3, command.Admin|command.AfterCommit, standbySync, "Waits until this primary enforces a generation of the standby record.",
			arg.Integer("generation")),
		standbyRow("users", 2, 0, standbyUsers, "Returns the cluster-wide users that a standby copies."),
		standbyRow("writer", 3, command.Admin|command.Loading, standbyWriter, "Lets the connection write to a standby while its record has a generation.",
			arg.Integer("generation")),
	},
}}

// StandbyInfo reports the standby fields of INFO cluster.
func StandbyInfo(n *node.Node, field func(name string, value any)) {
	s := n.Standby()
	field("standby_role", s.Role.String())
	if s.Role == epoch.RoleNone {
		return
	}
	field("standby_peer_id", string(s.Peer))
	field("standby_term", s.Term)
	field("standby_generation", s.Generation)
	view := n.View()
	primary := view.Self()
	if p := view.Node(primary.Primary); p != nil {
		primary = p
	}
	if s.Role == epoch.RoleStandby && len(primary.Slots) > 0 { // the writer ignores the other shards
		field("standby_lag_ms", millisSince(n.StandbyProgress().CompleteUntil))
	}
}

func millisSince(t time.Time) int64 { return max(0, time.Since(t).Milliseconds()) }

func positiveArg(c *command.Ctx, i int) (uint64, bool) {
	n, ok := c.IntArgAtLeast(i, 1, "ERR A generation or term must be positive")
	return uint64(n), ok
}

func standbyRecord(c *command.Ctx) {
	s := c.Node.Standby()
	c.Out.Map(5)
	for _, field := range [][2]string{{"cluster", string(c.Node.Cluster.Membership().Cluster)}, {"role", s.Role.String()}, {"peer", string(s.Peer)}} {
		c.Out.BulkString(field[0])
		c.Out.BulkString(field[1])
	}
	c.Out.BulkString("term")
	c.Out.Int(int64(s.Term))
	c.Out.BulkString("generation")
	c.Out.Int(int64(s.Generation))
}

func standbySet(c *command.Ctx) {
	var s epoch.Standby
	var ok, isRole, isPeer bool
	if s.Generation, ok = positiveArg(c, 2); !ok {
		return
	}
	if s.Term, ok = positiveArg(c, 5); !ok {
		return
	}
	s.Role, isRole = epoch.ParseStandbyRole(string(c.Args[3]))
	s.Peer, isPeer = slotmap.ParseNodeID(string(c.Args[4]))
	if !isRole || !isPeer || s.Role == epoch.RoleNone {
		c.SyntaxError()
		return
	}
	var err error
	cl := c.Node.Cluster
	c.Await(func(context.Context) { err = cl.SetStandby(s) }, func(c *command.Ctx) { replyChange(c, err) })
}

func standbySync(c *command.Ctx) {
	generation, ok := positiveArg(c, 2)
	if !ok {
		return
	}
	var slots *slotmap.Set
	var err error
	n := c.Node
	c.Await(func(ctx context.Context) { slots, err = n.SyncStandby(ctx, generation) }, func(c *command.Ctx) {
		if err != nil {
			replyChange(c, err)
			return
		}
		ranges := slots.Ranges()
		c.Out.Array(len(ranges))
		for _, r := range ranges {
			c.Out.BulkString(r.String())
		}
	})
}

// standbyWriter accepts any generation, because a replica may not have received it yet. Each write
// checks it.
func standbyWriter(c *command.Ctx) {
	if generation, ok := positiveArg(c, 2); ok {
		c.StandbyWriter = generation
		c.Out.OK()
	}
}

func standbyProgress(c *command.Ctx) {
	p := c.Node.StandbyProgress()
	c.Out.Map(4)
	c.Out.BulkString("shard")
	c.Out.BulkString(string(c.Node.View().Self().ShardID))
	c.Out.BulkString("age-ms")
	c.Out.Int(millisSince(p.Saved))
	c.Out.BulkString("lag-ms")
	c.Out.Int(millisSince(p.CompleteUntil))
	c.Out.BulkString("progress")
	c.Out.Bulk(p.Text)
}

func standbySave(c *command.Ctx) {
	now := time.Now()
	lag, ok := c.IntArgInRange(2, 0, now.UnixMilli(), "ERR The lag is out of range")
	if !ok {
		return
	}
	if len(c.Args[3]) > maxProgressBytes {
		c.Out.Error("ERR The progress is too large")
		return
	}
	p := node.StandbyProgress{Saved: now, CompleteUntil: now.Add(-time.Duration(lag) * time.Millisecond), Text: slices.Clone(c.Args[3])}
	var err error
	n, generation := c.Node, c.StandbyWriter
	c.Await(func(ctx context.Context) { err = n.SaveStandbyProgress(ctx, generation, p) }, func(c *command.Ctx) {
		if errors.Is(err, node.ErrNotWriter) {
			c.Out.Error(resp.ErrStaleWriter)
			return
		}
		replyChange(c, err)
	})
}

// standbyCatalog replies with [db, name, value] for each entry. Unlike FT.INFO, it does not count
// as a use of a temporary index.
func standbyCatalog(c *command.Ctx) {
	var entries resp.Writer
	count := 0
	err := c.Node.Store.Catalog(func(db uint8, name string, value []byte) error {
		count++
		entries.Array(3)
		entries.Int(int64(db))
		entries.BulkString(name)
		entries.Bulk(value)
		return nil
	})
	if err != nil {
		c.Out.Error(command.ErrorText(err))
		return
	}
	c.Out.Array(count)
	c.Out.Raw(entries.Buf)
}

// standbyUsers also lists the users that belong to this site: a copy of them could lock out the
// tool or the cluster's own nodes.
func standbyUsers(c *command.Ctx) {
	rules := c.Node.Users.SharedRules()
	c.Out.Map(2)
	c.Out.BulkString("reserved")
	c.Out.Array(3)
	for _, name := range []string{acl.Default, c.User().Name, c.Node.Config.MasterUser()} {
		c.Out.BulkString(name)
	}
	c.Out.BulkString("users")
	c.Out.Map(len(rules))
	for name, text := range rules {
		c.Out.BulkString(name)
		c.Out.BulkString(text)
	}
}
