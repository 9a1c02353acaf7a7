package clustercmd

import (
	"errors"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/node"
)

// This file counts and lists the keys of a slot, both for clients and for cluster changes that
// require an empty slot.

func clusterKeySlot(c *command.Ctx) { c.Out.Int(int64(keys.Slot(c.Args[2]))) }

func clusterCountKeys(c *command.Ctx) {
	slot, ok := c.IntArg(2)
	if !ok {
		return
	}
	if slot < 0 || slot >= slotmap.Slots {
		c.Out.Error("ERR Invalid slot")
		return
	}
	c.Out.Int(c.Node.KeysServed(uint16(slot), c.DB))
}

func clusterGetKeys(c *command.Ctx) {
	slot, ok := c.IntArg(2)
	if !ok {
		return
	}
	limit, ok := c.IntArg(3)
	if !ok {
		return
	}
	if slot < 0 || slot >= slotmap.Slots || limit < 0 {
		c.Out.Error("ERR Invalid slot or number of keys")
		return
	}
	names, err := c.Node.KeysInSlot(uint16(slot), c.DB, limit, c.Txn != nil)
	if err != nil {
		c.Fail(err)
		return
	}
	c.Out.Array(len(names))
	for _, name := range names {
		c.Out.Bulk(name)
	}
}

// withKeyCount returns a function that calls fn with a nonzero number if the node has any keys, and
// with 0 otherwise. The keys are locked during the call, so the number remains valid while fn
// changes their owner.
func withKeyCount(n *node.Node) func(func(keys int64) error) error {
	return func(fn func(int64) error) error {
		n.PinStore()
		defer n.UnpinStore()
		txn := n.Store.NewTxn()
		defer txn.Discard()
		txn.LockWorld()
		return fn(int64(n.UsedDatabases()))
	}
}

// errBusy means that the slot is locked.
var errBusy = errors.New("the slot is in use")

// tryCountKeys counts the keys in a slot. It fails instead of waiting for the lock.
func tryCountKeys(n *node.Node, slot uint16) (int64, error) {
	txn := n.Store.NewTxn()
	defer txn.Discard()
	if !txn.TryLock(slot, true) {
		return 0, errBusy
	}
	return n.Store.SlotCounts(slot).Keys, nil
}

// withWorldLock runs fn while no command can access any key, so that fn's view of the keys remains
// valid while it changes their owner.
func withWorldLock(c *command.Ctx, fn func()) {
	txn := c.Node.Store.NewTxn()
	defer txn.Discard()
	txn.LockWorld()
	fn()
}
