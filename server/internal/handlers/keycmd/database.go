package keycmd

import (
	"math"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

func dbsize(c *command.Ctx) {
	// Include the transaction's own writes, because it may hold a whole batch of requests.
	db := c.Node.Store.DB(c.DB)
	c.Out.Int(c.Txn.DBCounts(db).Keys - c.Node.PendingDropCounts(db).Keys)
}

// flushMode parses the optional ASYNC or SYNC, which are equivalent in Cairn.
func flushMode(c *command.Ctx) bool {
	if len(c.Args) == 1 || (len(c.Args) == 2 && (c.ArgIs(1, "sync") || c.ArgIs(1, "async"))) {
		return true
	}
	c.SyntaxError()
	return false
}

func flushall(c *command.Ctx) {
	if flushMode(c) && c.MayFlush(command.AllDatabases) {
		c.ReplyOK(c.Txn.FlushAll())
	}
}

func flushdb(c *command.Ctx) {
	if flushMode(c) && c.MayFlush(c.DB) {
		c.ReplyOK(c.Txn.FlushDB(c.DB))
	}
}

func swapdb(c *command.Ctx) {
	if c.Node.View().Enabled() {
		c.Out.Error("ERR SWAPDB is not allowed in cluster mode")
		return
	}
	var db [2]int
	for i, which := range [...]string{"first", "second"} {
		n, ok := types.ParseInt(c.Args[1+i])
		if !ok || n < math.MinInt32 || n > math.MaxInt32 {
			c.Out.Error("ERR invalid " + which + " DB index")
			return
		}
		db[i] = int(n)
	}
	for _, n := range db {
		if n < 0 || n >= c.Node.Store.Databases() {
			c.Out.Error(resp.ErrDBRange)
			return
		}
	}
	if c.MayFlush(db[0]) && c.MayFlush(db[1]) {
		c.ReplyOK(c.Txn.SwapDB(db[0], db[1]))
	}
}
