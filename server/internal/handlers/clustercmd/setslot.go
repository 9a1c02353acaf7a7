package clustercmd

import (
	"fmt"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// SETSLOT marks a slot as migrating or importing, or assigns it to a node. Standard Redis tools use
// it to move slots key by key.

func clusterSetSlot(c *command.Ctx) {
	if c.Node.View().Self().Primary != "" {
		setSlotOfReplica(c)
		return
	}
	slot, ok := slot(c, 2)
	if !ok {
		return
	}
	node := ""
	if len(c.Args) == 5 {
		node = string(c.Args[4])
	}
	n, change := c.Node, slotChange(c, slot, node)
	switch {
	case n.Moving(slot) && !c.ArgIs(3, "stable"):
		c.Out.Error(fmt.Sprintf("ERR Slot %d is being migrated by CLUSTER MIGRATESLOTS", slot))
		return
	case change == nil:
		c.Out.Error("ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP")
		return
	}
	n.Migrations.Cursors.Reset(slot)
	granted := n.Cluster.PendingGrants(&slot)
	if granted == nil && trySetSlot(c, slot, node) {
		n.Migrations.Cursors.Reset(slot)
		return
	}
	awaitChange(c, func() error {
		defer n.Migrations.Cursors.Reset(slot)
		if granted != nil {
			granted(n.Context())
		}
		return n.Cluster.RetryAfterRefresh(change)
	})
}

// slotChange returns the change that SETSLOT requests, or nil for an unknown action. The returned
// function may block, and does not access c.
func slotChange(c *command.Ctx, slot uint16, node string) func() error {
	m, id := c.Node.Migrations, slotmap.NodeID(node)
	switch n := len(c.Args); {
	case n == 4 && c.ArgIs(3, "stable"):
		return func() error { return m.MarkStable(slot) }
	case n == 5 && c.ArgIs(3, "migrating"):
		return func() error { return m.MarkMigrating(slot, id) }
	case n == 5 && c.ArgIs(3, "importing"):
		return func() error { return m.MarkImporting(slot, id) }
	case n == 5 && c.ArgIs(3, "node"):
		return func() error { return m.Assign(slot, id) }
	}
	return nil
}

func isOpen(view *cluster.View, slot uint16) bool {
	return view.Migrating(slot) != nil || view.Importing(slot)
}

// trySetSlot applies SETSLOT NODE immediately if it does not have to wait. redis-cli --cluster
// reshard sends it to every primary for every slot, and a handoff to a worker would cost more than
// the change.
func trySetSlot(c *command.Ctx, slot uint16, node string) (done bool) {
	count := func() (int64, error) { return tryCountKeys(c.Node, slot) }
	if !c.ArgIs(3, "node") || isOpen(c.Node.View(), slot) || !c.Node.Cluster.TryAssign(slot, node, count) {
		return false
	}
	c.Out.OK()
	return true
}

// setSlotOfReplica rejects SETSLOT unless it only confirms the current owner.
func setSlotOfReplica(c *command.Ctx) {
	slot, ok := types.ParseInt(c.Args[2])
	if !ok || slot < 0 || slot >= slotmap.Slots || len(c.Args) != 5 || !c.ArgIs(3, "node") {
		replyChange(c, cluster.ErrReplicaSlots)
		return
	}
	cl, node := c.Node.Cluster, string(c.Args[4])
	awaitChange(c, func() error { return cl.AssignedTo(uint16(slot), node) })
}
