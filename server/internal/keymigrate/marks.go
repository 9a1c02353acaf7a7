package keymigrate

import (
	"fmt"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
)

// This file opens and closes slots. Its methods block, and the store must not be pinned.

// MarkMigrating implements SETSLOT MIGRATING.
func (m *Manager) MarkMigrating(slot uint16, to slotmap.NodeID) error {
	before := m.o.Cluster.View().Migrating(slot)
	// An open slot must be able to close.
	if err := m.o.Host.MayMigrate(setOf(slot)); err != nil && before == nil {
		return err
	}
	if before != nil && before.ID != to {
		if err := m.leaveTarget(slot); err != nil {
			return err
		}
	}
	// The mark redirects new keys at once, so a replica that is down must be noticed first.
	if err := m.openSlot(slot); err != nil {
		return err
	}
	// Standard tools move only the keys of database 0. Others are looked for before the mark is set,
	// because it redirects clients, and afterwards, when routing no longer lets them be created.
	if err := m.onlyDatabase0(slot); err != nil {
		return err
	}
	if err := m.o.Cluster.Migrate(slot, string(to)); err != nil {
		return err
	}
	if rejected := m.onlyDatabase0(slot); rejected != nil {
		if err := m.MarkStable(slot); err != nil {
			return err
		}
		return rejected
	}
	return m.syncMarks(cluster.PromotableReplicas)
}

// onlyDatabase0 returns an error if the slot has keys outside database 0. It waits for any command
// that is writing such a key.
func (m *Manager) onlyDatabase0(slot uint16) error {
	return m.o.Host.WithStore(func(store *engine.Store) error {
		if store.Databases() == 1 {
			return nil
		}
		txn := store.NewTxn()
		defer txn.Discard()
		txn.Lock([]uint16{slot}, true)
		if used := store.UsedDatabases([]uint16{slot}); used > 1 {
			return refuse("Slot %d has keys in database %d, but key-by-key migration moves only database 0: "+
				"use CLUSTER MIGRATESLOTS (cairn cluster rebalance)", slot, used-1)
		}
		return nil
	})
}

// MarkImporting implements SETSLOT IMPORTING.
func (m *Manager) MarkImporting(slot uint16, from slotmap.NodeID) error {
	// Wait until the leftover keys of a migrated slot have been dropped, on this node or another.
	m.o.Cluster.AwaitDropped(slot)
	if err := m.o.Cluster.Import(slot, string(from)); err != nil {
		return err
	}
	return m.syncMarks(cluster.AllReplicas)
}

// MarkStable implements SETSLOT STABLE. On either side, it first returns the target's keys.
func (m *Manager) MarkStable(slot uint16) error {
	if err := m.leaveTarget(slot); err != nil {
		return err
	}
	if !m.o.Cluster.View().Importing(slot) {
		return m.clearMarks(slot)
	}
	if err := m.leaveSource(slot); err != nil {
		return err
	}
	if err := m.clearMarks(slot); err != nil {
		return err
	}
	return m.leaveSource(slot) // a key may have arrived before the mark was cleared
}

func (m *Manager) clearMarks(slot uint16) error {
	if err := m.o.Cluster.Stable(slot); err != nil {
		return err
	}
	return m.syncMarks(cluster.LiveReplicas)
}

// leaveTarget moves all keys of a MIGRATING slot back from its target, and ignores other slots.
func (m *Manager) leaveTarget(slot uint16) error {
	if err := m.repeatBatches(func() (bool, error) { return m.returnSome(slot) }); err != nil {
		return refuse("Slot %d stays open, because its target may have keys that it could not return: %v. %s", slot, err, acceptLoss)
	}
	return nil
}

// returnSome is one step of leaveTarget.
func (m *Manager) returnSome(slot uint16) (done bool, err error) {
	target := m.targetOf(slot)
	if target == nil {
		return true, nil
	}
	if done, err = m.returnBatch(slot, target); err == nil {
		err = m.AwaitNoDuplicates(slot, stepTimeout/2)
	}
	return done && err == nil, err
}

// leaveSource has the owner of a slot take back the keys that it has migrated to this node.
func (m *Manager) leaveSource(slot uint16) error {
	owner := m.o.Cluster.View().Owner(slot)
	if left, err := m.strayKeys(slot); err != nil || left == 0 || owner == nil || owner.Myself {
		return err
	}
	if err := m.repeatOn(owner, opReturn, slot); err != nil {
		return refuse("Slot %d stays open, because this node could not return its keys: %v. %s", slot, err, acceptLoss)
	}
	return nil
}

// repeatOn has the owner of a slot perform the steps of an operation.
func (m *Manager) repeatOn(owner *cluster.Node, op string, slot uint16) error {
	return m.repeatBatches(func() (done bool, err error) {
		err = m.ask(m.ctx, owner, &request{Op: op, Slot: slot}, &done)
		return done, err
	})
}

// serveReturn performs one step of leaveSource, and closes the slot after the last.
func (m *Manager) serveReturn(from slotmap.NodeID, slot uint16) (done bool, err error) {
	if !m.o.Cluster.Serving() {
		return false, errNotPrimary
	}
	if target := m.targetOf(slot); target == nil || target.ID != from {
		return true, nil // no client is redirected to the sender
	}
	if done, err = m.returnSome(slot); done {
		err = m.clearMarks(slot)
	}
	return done, err
}

// serveSend performs one step of takeOver.
func (m *Manager) serveSend(to slotmap.NodeID, slot uint16) (done bool, err error) {
	target := m.targetOf(slot)
	if target == nil || target.ID != to {
		return false, m.MarkMigrating(slot, to)
	}
	return m.sendBatch(slot, target)
}

// takeOver migrates all keys of a slot to this node, and has the owner release it.
func (m *Manager) takeOver(slot uint16, owner *cluster.Node) error {
	if err := m.MarkImporting(slot, owner.ID); err != nil {
		return err
	}
	if err := m.repeatOn(owner, opSend, slot); err != nil {
		return refuse("Slot %d stays with its owner, whose keys could not be moved: %v. %s", slot, err, acceptLoss)
	}
	return m.requestRelease(slot, owner, m.o.Cluster.View().Self().ID)
}

const acceptLoss = "If that node's shard is lost, CLUSTER FORGET its nodes to accept the loss of its keys"

// refusal is an error that, unlike a cluster.Rejection, no update from the Raft group resolves.
type refusal string

func (r refusal) Error() string { return string(r) }

func refuse(format string, args ...any) error { return refusal(fmt.Sprintf(format, args...)) }

func setOf(slot uint16) *slotmap.Set {
	return slotmap.SetOf([]slotmap.Range{{First: slot, Last: slot}})
}
