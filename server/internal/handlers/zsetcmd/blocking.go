package zsetcmd

import (
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// The blocking sorted set commands behave like ZPOPMIN, ZPOPMAX and ZMPOP, but block if no sorted
// set exists. See Ctx.Block.

func bzpopmin(c *command.Ctx) { bzpop(c, false) }
func bzpopmax(c *command.Ctx) { bzpop(c, true) }

func bzpop(c *command.Ctx, greatest bool) {
	last := len(c.Args) - 1
	timeout, ok := c.BlockTimeout(last)
	if !ok {
		return
	}
	for i := 1; i < last; i++ {
		z, ok := Open(c, i)
		if !ok {
			return
		}
		if !z.Exists() {
			continue
		}
		begin := len(c.Out.Buf)
		c.Out.Array(3)
		c.Out.Bulk(c.Args[i])
		popScored(c, z, i, greatest, 1, false, begin)
		return
	}
	awaitZSets(c, c.Args[1:last], timeout)
}

// awaitZSets blocks on the sorted sets or, if blocking is not allowed, replies as on a timeout.
func awaitZSets(c *command.Ctx, names [][]byte, timeout time.Duration) {
	if !c.Block(clients.Block{Keys: names, Type: keys.TypeZSet, Group: "zset", Timeout: timeout}) {
		c.Out.NullArray()
	}
}

func bzmpop(c *command.Ctx) {
	p, ok := collection.ParseMultiPop(c, 2, "min", "max")
	if !ok {
		return
	}
	if timeout, ok := c.BlockTimeout(1); ok && !multiPop(c, p) {
		awaitZSets(c, c.Args[p.From:p.To], timeout)
	}
}

var zsetBlockingCommands = []*command.Command{
	{
		Name: "bzmpop", Arity: -5, Flags: command.Write | command.Blocking, Run: bzmpop, Long: collection.MultiPopLong,
		Group: "sorted-set", Since: "7.0.0",
		Complexity: "O(K) + O(M*log(N)) where K is the number of provided keys, N being the number of elements in the sorted set, and M being the number of elements popped.",
		Categories: []string{"sortedset"}, Keys: collection.CountedFrom,
		Summary: "Pops members from the first non-empty sorted set, blocking while all are empty.",
		Args: []arg.Doc{
			arg.Double("timeout"), arg.Integer("numkeys"), arg.Key("key", 0).Many(),
			arg.OneOf("where", arg.Token("min", "MIN"), arg.Token("max", "MAX")), arg.Integer("count").After("COUNT").Opt(),
		},
	},
	{
		Name: "bzpopmax", Arity: -3, Flags: command.Write | command.Fast | command.Blocking, Run: bzpopmax,
		Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) with N being the number of elements in the sorted set.",
		Categories: []string{"sortedset"}, Keys: collection.PoppedFrom, History: collection.TimeoutIsDouble,
		Summary: "Pops the highest-scoring member of the first non-empty sorted set, blocking while all are empty.",
		Args:    []arg.Doc{arg.Key("key", 0).Many(), arg.Double("timeout")},
	},
	{
		Name: "bzpopmin", Arity: -3, Flags: command.Write | command.Fast | command.Blocking, Run: bzpopmin,
		Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) with N being the number of elements in the sorted set.",
		Categories: []string{"sortedset"}, Keys: collection.PoppedFrom, History: collection.TimeoutIsDouble,
		Summary: "Pops the lowest-scoring member of the first non-empty sorted set, blocking while all are empty.",
		Args:    []arg.Doc{arg.Key("key", 0).Many(), arg.Double("timeout")},
	},
}
