package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// A cut is one log offset per shard, and defines a consistent backup of the whole cluster. The
// coordinating client sends CAIRN.CUT BEGIN to all primaries. Each primary pauses client writes,
// waits for running writes and replies with the end of its log. When all have replied, the client
// sends CAIRN.CUT END to each.
//
// The cut is consistent: if it contains a write, it also contains every write, on any shard, that
// was acknowledged before that write was sent. This is because a write in the cut completed before
// the last shard replied, whereas a write outside the cut ran after its shard resumed, which was
// later.
//
// The argument holds only if each pause lasted until END and no other node was the shard's primary
// in the meantime. END checks both. If the lease is valid at END and belongs to the same grant as
// at BEGIN, no other node can have held it in between.

// maxCut is the longest write pause that a client may request.
const maxCut = 10 * time.Second

var cutCommands = []*command.Command{{
	Name: "cairn.cut", Arity: -2, Flags: command.Unlocked, Group: "server", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Takes a consistent cut across the logs of all shards for a cluster backup.",
	Sub: []*command.Command{
		{Name: "cairn.cut|begin", Arity: 3, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoMulti, Run: beginCut,
			Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the number of slots",
			Summary: "Pauses writes until CAIRN.CUT END or the timeout, and returns the end offset of this primary's log. With a timeout of 0, writes are not paused.",
			Args:    []arg.Doc{arg.Integer("milliseconds")}},
		{Name: "cairn.cut|end", Arity: 2, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoMulti, Run: endCut,
			Group: "server", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Resumes writes. Returns 1 if no primary of the shard has accepted a write since BEGIN."},
		{Name: "cairn.cut|snapshot", Arity: 2, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoMulti, Run: cutSnapshot,
			Group: "server", Since: "1.0.0", Complexity: "O(N) in the background, where N is the amount of data changed since the last snapshot",
			Summary: "Starts a backup snapshot. Returns 1 if this node takes its shard's snapshot, and 0 if another node does."},
		{Name: "cairn.cut|archived", Arity: 4, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoMulti, Run: cutArchived,
			Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the amount of log that is not archived yet",
			Summary: "Waits until this primary's log is archived up to an offset.", Args: []arg.Doc{arg.String("term"), arg.Integer("offset")}},
		{Name: "cairn.cut|name", Arity: 3, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoMulti, Run: cutName,
			Group: "server", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Saves a cut as a named backup. The log of each shard must already be archived up to the cut's offset.", Args: []arg.Doc{arg.String("json")}},
	},
}}

// cutPosition is a primary's reply to CAIRN.CUT BEGIN.
type cutPosition struct {
	backup.Role
	terms []wal.Term
	end   engine.Offset
	wall  int64 // unix ms
}

func beginCut(c *command.Ctx) {
	ms, ok := c.IntArg(2)
	switch {
	case !ok:
		return
	case ms < 0 || ms > maxCut.Milliseconds():
		c.Out.Error(fmt.Sprintf("ERR writes can be paused for 0 to %d milliseconds", maxCut.Milliseconds()))
		return
	case c.Node.Cluster == nil:
		c.Out.Error(resp.ErrClusterOff)
		return
	}
	n, session := c.Node, c.ID
	begun := n.Clients.BeginCut(session, time.Duration(ms)*time.Millisecond)
	var at cutPosition
	var err error
	c.Await(func(ctx context.Context) { at, err = findCut(ctx, n, begun) }, func(c *command.Ctx) {
		if err != nil {
			n.Clients.EndCut(session)
			c.Out.Error("ERR failed to take a cut: " + err.Error())
			return
		}
		at.reply(&c.Out)
	})
}

func (p *cutPosition) reply(out *resp.Writer) {
	out.Map(8)
	out.BulkString("line")
	out.BulkString(p.Line)
	out.BulkString("offset")
	out.Int(int64(p.end))
	out.BulkString("wall")
	out.Int(p.wall)
	out.BulkString("terms")
	out.Array(len(p.terms))
	for _, t := range p.terms {
		out.Array(2)
		out.BulkString(t.ID)
		out.Int(int64(t.Start))
	}
	out.BulkString("slots")
	out.BulkString(p.Slots)
	out.BulkString("open")
	out.Array(len(p.Open))
	for _, o := range p.Open {
		out.Array(3)
		out.Int(int64(o.Slot))
		out.BulkString(o.Line)
		out.Bool(o.Into)
	}
	out.BulkString("map")
	owners := p.Maps[len(p.Maps)-1]
	out.BulkString(fmt.Sprintf("%d-%d", owners.Generation, owners.Table))
	out.BulkString("shards") // shards that own slots
	out.Int(int64(len(owners.Slots)))
}

func endCut(c *command.Ctx) {
	begun, unexpired := c.Node.Clients.EndCut(c.ID)
	if begun == nil {
		c.Out.Error("ERR this connection has not started a cut")
		return
	}
	// Check the lease after the pause has ended: if it is valid now, it was valid then.
	term, err := c.Node.Cluster.PrimaryTerm()
	if unexpired && err == nil && term == begun.Term {
		c.Out.Int(1)
		return
	}
	c.Out.Int(0)
}

// findCut waits for running writes to finish and returns the end of the log.
func findCut(ctx context.Context, n *node.Node, begun *clients.Cut) (p cutPosition, err error) {
	if begun.Term, err = n.Cluster.PrimaryTerm(); err != nil {
		return p, err
	}
	n.PinStore()
	defer n.UnpinStore()
	if p.wall = time.Now().UnixMilli(); begun.MaxDuration > 0 {
		if err := awaitWrites(ctx, begun.Ended, n); err != nil {
			return p, err
		}
	}
	if p.Role = n.Cluster.BackupRole(); p.Line == "" {
		return p, errors.New("this node is leaving its cluster")
	}
	p.end = n.Store.End()
	for _, t := range n.Store.Log().Terms() {
		if t.Start < p.end {
			p.terms = append(p.terms, t)
		}
	}
	return p, nil
}

var errWritesRunning = errors.New("a running write command did not finish in time")

// awaitWrites waits for all write commands that were running when the pause started. It read-locks
// one slot at a time, so it does not block readers. LockWorld would block all clients for the
// duration of the slowest command.
func awaitWrites(ctx, paused context.Context, n *node.Node) error {
	txn := n.Store.NewTxn()
	defer txn.Discard()
	tick := time.NewTicker(100 * time.Microsecond)
	defer tick.Stop()
	for slot := uint16(0); slot < keys.Slots; {
		if txn.TryLock(slot, false) {
			txn.EndCommand()
			slot++
			continue
		}
		txn.Discard()
		select {
		case <-tick.C:
		case <-paused.Done():
			return errWritesRunning
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
