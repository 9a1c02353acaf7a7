package clustercmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

func flushSlotRow() *command.Command {
	c := clusterRow("flushslot", -3, "9.0.0", 0, clusterFlushSlot, "Deletes this node's keys in a slot, in all databases, without reading them.", "O(1)",
		slotArg, arg.OneOf("flush-type", arg.Token("async", "ASYNC"), arg.Token("sync", "SYNC")).Opt())
	// Unlike the other subcommands, it is admitted and acknowledged as a write.
	c.Flags = command.Write | command.Admin | command.NoAsyncLoading | command.Slow | command.OwnLocks
	c.Categories = []string{"keyspace"}
	return c
}

// clusterFlushSlot implements CLUSTER FLUSHSLOT slot [ASYNC|SYNC].
func clusterFlushSlot(c *command.Ctx) {
	if len(c.Args) > 4 {
		c.SubcommandSyntaxError("CLUSTER")
		return
	}
	slot, ok := slot(c, 2)
	if !ok {
		return
	}
	if len(c.Args) == 4 && !c.ArgIs(3, "async") && !c.ArgIs(3, "sync") {
		c.SyntaxError()
		return
	}
	n := c.Node
	if text := n.Replication.WriteRejection(); text != "" {
		c.Out.Error(text)
		return
	}
	err := n.Moves.FlushSlot(n.Store, slot, func() error {
		if view := n.View(); view.Migrating(slot) != nil || view.Importing(slot) {
			return reject("Slot %d is part of a migration", slot)
		}
		if n.StandbyRejection(c.StandbyWriter) != "" { // since the request was admitted
			return reject("The cluster has become a standby")
		}
		return nil
	})
	if err == nil {
		// Locking the slot makes the reply wait until its latest write is durable.
		c.Txn.Lock([]uint16{slot}, false)
		c.Txn.Discard()
		n.Waiters.WakeAll() // XREADGROUP fails when its stream is deleted
	}
	replyChange(c, err)
}
