package replcmd

import (
	"errors"
	"net"

	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// SYNC sends all of the node's data as an RDB file, for redis-cli --rdb and redis-cli --cluster
// backup:
//
//	one newline per second until the file starts
//	$EOF:<40 characters>\r\n, the file, the same 40 characters
//
// Redis follows the file with the command stream for its replicas, which Cairn does not have. A
// client that sends REPLCONF listening-port is such a replica, and gets an error.
var syncCommands = []*command.Command{
	{Name: "sync", Arity: 1, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoAsyncLoading | command.NoMulti, Run: sendFile,
		Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the number of elements of all keys", Summary: "Sends all keys as an RDB file, for redis-cli --rdb."},
	{Name: "psync", Arity: -3, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoAsyncLoading | command.NoMulti, Run: rejectReplica,
		Group: "server", Since: "2.8.0", Complexity: "O(1)", Summary: "Returns an error, because Redis servers cannot replicate from Cairn.",
		Args: []arg.Doc{arg.String("replicationid"), arg.Integer("offset")}},
	{Name: "replconf", Arity: -1, Flags: command.Admin | command.NoScript | command.Unlocked | command.Loading | command.Stale | command.AllowBusy, Run: replconf, SysCmd: true,
		Group: "server", Since: "3.0.0", Complexity: "O(1)", Summary: "Sets a client's replication options before SYNC."},
}

// parseSyncFilter applies REPLCONF rdb-filter-only, whose list of words names the parts that SYNC
// includes, or replies with an error.
func parseSyncFilter(c *command.Ctx, list []byte) bool {
	parts, ok := resp.SplitArgs(list)
	if !ok {
		c.Out.Error("ERR Missing rdb-filter-only values")
		return false
	}
	for _, part := range parts {
		if !command.EqualFold(part, "functions") {
			c.Out.Error("ERR Unsupported rdb-filter-only option: " + command.Excerpt(part))
			return false
		}
	}
	c.ReplConf.Filtered, c.ReplConf.Functions = true, len(parts) > 0
	return true
}

// replconf records whether the client is a Redis replica, and its filter. It ignores all other
// options.
func replconf(c *command.Ctx) {
	if len(c.Args)%2 == 0 {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	for i := 1; i < len(c.Args); i += 2 {
		if c.ArgIs(i, "listening-port") {
			c.ReplConf.RedisReplica = true
		} else if c.ArgIs(i, "rdb-filter-only") && !parseSyncFilter(c, c.Args[i+1]) {
			return
		}
	}
	c.Out.OK()
}

func rejectReplica(c *command.Ctx) {
	c.Out.Error("ERR Redis servers cannot replicate from Cairn: copy all keys with redis-cli --rdb FILE, " +
		"or add a Cairn node as a replica")
}

func sendFile(c *command.Ctx) {
	if c.ReplConf.RedisReplica {
		rejectReplica(c)
		return
	}
	if cl := c.Node.Cluster; cl != nil && cl.DataLost() {
		c.Out.Error("ERR This node has lost its data")
		return
	}
	if c.ReplConf.Filtered {
		sendFunctions(c)
		return
	}
	n, addr := c.Node, c.Addr
	c.Takeover = func(conn net.Conn) {
		defer conn.Close()
		f := node.NewRDBTransfer(conn, n.Config)
		w, err := n.Replication.RDB.Send(n, f)
		if errors.Is(err, rdb.ErrOmits) {
			err = errors.New(w.Omissions() + "; set rdb-export-format to cairn to keep them, or rdb-export-partial to yes to accept this")
		}
		if err != nil {
			f.Fail(command.ErrorText(err))
			n.Logger.Warn("failed to send an RDB file", "client", addr, "bytes", w.Bytes, "err", err)
			return
		}
		notice.Log(n.Logger, "sent an RDB file", "client", addr, "keys", w.Keys, "bytes", w.Bytes)
		if w.Omitted > 0 {
			n.Logger.Warn("the RDB file omits vector sets or idempotency IDs, as rdb-export-partial permits", "count", w.Omitted, "keys", w.OmittedNames)
		}
	}
}

// sendFunctions sends an RDB file without keys, which needs no snapshot of the store.
func sendFunctions(c *command.Ctx) {
	var libraries []byte
	if stored := c.Node.Store.Libraries(); stored != nil && c.ReplConf.Functions {
		libraries = *stored
	}
	n, addr, file := c.Node, c.Addr, rdb.FunctionsFile(libraries)
	c.Takeover = func(conn net.Conn) {
		defer conn.Close()
		if err := node.NewRDBTransfer(conn, n.Config).SendAll(n.Context(), file); err != nil {
			n.Logger.Warn("failed to send the functions as an RDB file", "client", addr, "err", err)
		}
	}
}
