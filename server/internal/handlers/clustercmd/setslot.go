package clustercmd

import (
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/node"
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
	cl, here := c.Node.Cluster, c.Node
	switch n := len(c.Args); {
	case n == 4 && c.ArgIs(3, "stable"):
		return func() error { return closeSlot(here, slot) }
	case n == 5 && c.ArgIs(3, "migrating"):
		return func() error {
			var set slotmap.Set
			set.Add(slot)
			to := here.View().Migrating(slot)
			if err := here.MayMigrate(&set); err != nil && to == nil { // an open slot must be able to close
				return err
			}
			if to != nil && string(to.ID) != node {
				leaveTarget(here, slot)
			}
			// The mark redirects new keys at once, so a replica that is down must be noticed first.
			if err := here.Migrations.OpenSlot(slot); err != nil {
				return err
			}
			if err := moveKeyByKey(here, slot, node); err != nil {
				return err
			}
			return here.Migrations.SyncMarks(cluster.PromotableReplicas)
		}
	case n == 5 && c.ArgIs(3, "importing"):
		return func() error {
			// Wait until the leftover keys of a migrated slot have been dropped, on this node or
			// another.
			cl.AwaitDropped(slot)
			if err := cl.Import(slot, node); err != nil {
				return err
			}
			return here.Migrations.SyncMarks(cluster.AllReplicas)
		}
	case n == 5 && c.ArgIs(3, "node"):
		withKeys := withKeyCount(c, &slot)
		return func() error { return assignSlot(here, slot, node, withKeys) }
	}
	return nil
}

func isOpen(view *cluster.View, slot uint16) bool {
	return view.Migrating(slot) != nil || view.Importing(slot)
}

// closeSlot clears a slot's marks. It deletes no key that exists only on the target.
func closeSlot(n *node.Node, slot uint16) error {
	leaveTarget(n, slot)
	if err := n.Cluster.Stable(slot); err != nil {
		return err
	}
	return n.Migrations.SyncMarks(cluster.LiveReplicas)
}

// leaveTarget gives the target of a migration that is being abandoned time to delete its duplicate
// keys. It does not insist, because the target may be lost permanently.
func leaveTarget(n *node.Node, slot uint16) {
	const timeout = 2 * time.Second
	if err := n.Migrations.AwaitNoDuplicates(slot, timeout); err != nil {
		n.Logger.Warn("abandoning a key-by-key migration; outdated copies of keys may remain on its target", "slot", slot, "err", err)
	}
}

func assignSlot(n *node.Node, slot uint16, to string, withKeys func(func(int64) error) error) error {
	if err := n.Migrations.CheckAssign(slot, slotmap.NodeID(to)); err != nil {
		return err
	}
	// Naming the current owner cancels a migration. No grant follows that would clear the marks on
	// the replicas.
	view := n.View()
	owner := view.Owner(slot)
	cancels := isOpen(view, slot) && owner != nil && string(owner.ID) == to
	if cancels {
		leaveTarget(n, slot)
	}
	if err := n.Cluster.Assign(slot, to, withKeys); err != nil || !cancels {
		return err
	}
	return n.Migrations.SyncMarks(cluster.LiveReplicas)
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

// moveKeyByKey marks a slot as MIGRATING. Standard tools list and move only the keys of database 0,
// so keys in other databases would be lost with the slot. It checks for such keys twice: before
// setting the mark, because clients are redirected to the target as soon as it is set, and
// afterwards, when routing no longer allows such keys to be created.
func moveKeyByKey(n *node.Node, slot uint16, to string) error {
	if n.CurrentStore().Databases() == 1 {
		return n.Cluster.Migrate(slot, to)
	}
	if err := onlyDatabase0(n, slot); err != nil {
		return err
	}
	if err := n.Cluster.Migrate(slot, to); err != nil {
		return err
	}
	rejected := onlyDatabase0(n, slot)
	if rejected != nil {
		if err := closeSlot(n, slot); err != nil {
			return err
		}
	}
	return rejected
}

// onlyDatabase0 returns an error if the slot has keys outside database 0. It waits for any command
// that is writing such a key.
func onlyDatabase0(n *node.Node, slot uint16) error {
	n.PinStore()
	defer n.UnpinStore()
	txn := n.Store.NewTxn()
	defer txn.Discard()
	txn.Lock([]uint16{slot}, true)
	used := n.Store.UsedDatabases([]uint16{slot})
	if used <= 1 {
		return nil
	}
	return permanentError(fmt.Sprintf("Slot %d has keys in database %d, but key-by-key migration moves only database 0: use CLUSTER MIGRATESLOTS (cairn cluster rebalance)", slot, used-1))
}
