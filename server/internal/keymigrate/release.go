package keymigrate

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

var errKeysLeft = errors.New("it still holds keys for this hash slot; migrate them first")

// A slot changes owner only if no other shard has keys in it. The methods in this file block, and
// the store must not be pinned.

// Assign implements SETSLOT NODE.
func (m *Manager) Assign(slot uint16, to slotmap.NodeID) error {
	view := m.o.Cluster.View()
	if self := view.Self(); view.Owner(slot) == nil && to == self.ID && self.Primary == "" {
		return m.claim(setOf(slot), func() error { return m.assign(slot, to) })
	}
	if err := m.checkAssign(view, slot, to); err != nil {
		return err
	}
	// Naming the current owner cancels a migration. No grant follows that would clear the marks on
	// the replicas.
	owner := view.Owner(slot)
	cancels := (view.Migrating(slot) != nil || view.Importing(slot)) && owner != nil && owner.ID == to
	if err := m.assign(slot, to); err != nil || !cancels {
		return err
	}
	return m.syncMarks(cluster.LiveReplicas)
}

func (m *Manager) assign(slot uint16, to slotmap.NodeID) error {
	return m.o.Cluster.Assign(slot, string(to), func(fn func(keys int64) error) error {
		return m.withSlot(slot, true, func(*engine.Store, *engine.Txn) error {
			left, err := m.o.Host.KeysLeft(slot)
			if err != nil {
				return err
			}
			return fn(left)
		})
	})
}

// checkAssign returns an error if assigning a slot would hide keys on another node.
func (m *Manager) checkAssign(view *cluster.View, slot uint16, to slotmap.NodeID) error {
	owner, next, target := view.Owner(slot), view.Node(to), m.targetOf(slot)
	switch {
	case next == nil || next.Primary != "": // Cluster.Assign rejects it
	case owner == nil:
		return m.checkUnassigned(slot, next)
	case target != nil && target.ID != to:
		return m.leaveTarget(slot)
	case target != nil:
		// Cluster.Assign rejects a slot that has keys, and accepts one that has just been granted.
		if err := m.release(slot); !errors.Is(err, errKeysLeft) && m.o.Cluster.View().Owns(slot) {
			return err
		}
	case !owner.Myself && owner.ID != to && (next.Myself || view.Importing(slot)):
		return m.requestRelease(slot, owner, to)
	}
	return nil
}

// AddSlots implements ADDSLOTS.
func (m *Manager) AddSlots(set *slotmap.Set) error {
	add := func() error { return m.o.Cluster.AddSlots(set) }
	if m.o.Cluster.View().Self().Primary != "" { // Cluster.AddSlots decides
		return add()
	}
	return m.claim(set, add)
}

// DelSlots implements DELSLOTS. If taking is set, this node is about to add the slots, as in the
// transaction of redis-cli --cluster fix, and first receives their keys.
func (m *Manager) DelSlots(set *slotmap.Set, taking bool) error {
	mayTake := taking && m.o.Cluster.Formed() && m.o.Cluster.View().Self().Primary == ""
	for slot := range eachSlot(set.Ranges()) {
		err := m.leaveTarget(slot)
		if owner := m.o.Cluster.View().Owner(slot); err == nil && mayTake && owner != nil && !owner.Myself {
			err = m.takeOver(slot, owner)
		}
		if err != nil {
			return err
		}
	}
	return m.o.Cluster.DelSlots(set, taking)
}

// checkUnassigned returns an error if a primary other than next has keys in an unassigned slot.
func (m *Manager) checkUnassigned(slot uint16, next *cluster.Node) error {
	holders, err := m.findHolders(setOf(slot), next.ID)
	if err != nil || len(holders) == 0 {
		return err
	}
	n := holders[0].node // a Rejection, because next may already own the slot
	return cluster.Rejection(fmt.Sprintf("Node %s has keys in slot %d: run CLUSTER ADDSLOTS on the node with the most keys, "+
		"which receives the others", n.Endpoint(n.Port == 0), slot))
}

// holder is a primary's share of an unassigned slot.
type holder struct {
	node *cluster.Node
	slot uint16
	keys int64
}

// findHolders returns the shares of all primaries but one. Before the Raft group has formed, nodes
// claim their slots without knowing each other.
func (m *Manager) findHolders(set *slotmap.Set, except slotmap.NodeID) (holders []holder, err error) {
	if !m.o.Cluster.Formed() {
		return nil, nil
	}
	for _, n := range m.o.Cluster.View().Nodes() {
		if n.ID == except || n.Primary != "" {
			continue
		}
		found, err := m.keysOn(n, set)
		if err != nil {
			return nil, err
		}
		for _, slot := range slices.Sorted(maps.Keys(found)) {
			holders = append(holders, holder{n, slot, found[slot]})
		}
	}
	return holders, nil
}

// keysOn returns a primary's number of keys in each slot of a set. It retries while the node may
// only be starting or joining.
func (m *Manager) keysOn(n *cluster.Node, set *slotmap.Set) (found map[uint16]int64, err error) {
	if n.Myself {
		return m.findKeys(set.Ranges())
	}
	ctx, cancel := context.WithTimeout(m.ctx, stepTimeout/2)
	defer cancel()
	for {
		if err = m.ask(ctx, n, &request{Op: opFind, Slots: set.Ranges()}, &found); err == nil {
			return found, nil
		}
		if n.Fail || wake.Sleep(ctx, minEraseBackoff) != nil {
			return nil, refuse("Nothing was changed, because another primary may have keys in the slots: %v. %s", err, acceptLoss)
		}
	}
}

// findKeys counts this node's keys in some unassigned slots, and omits the empty ones.
func (m *Manager) findKeys(ranges []slotmap.Range) (map[uint16]int64, error) {
	found := make(map[uint16]int64)
	for slot := range eachSlot(ranges) {
		if left, err := m.strayKeys(slot); err != nil {
			return nil, err
		} else if left > 0 {
			found[slot] = left
		}
	}
	return found, nil
}

func eachSlot(ranges []slotmap.Range) iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for _, r := range ranges {
			for slot := r.First; slot <= r.Last && slot < slotmap.Slots; slot++ {
				if !yield(slot) {
					return
				}
			}
		}
	}
}

func (m *Manager) requestRelease(slot uint16, owner *cluster.Node, to slotmap.NodeID) error {
	_, err := m.call(m.ctx, owner, &request{Op: opRelease, Slot: slot, To: to})
	switch {
	case err == nil:
		return nil
	case owner.Fail:
		return refuse("The source has not released slot %d: %v. %s", slot, err, acceptLoss)
	case errors.Is(err, context.DeadlineExceeded): // not a Rejection, which would be retried
		return fmt.Errorf("the source has not released slot %d: %w", slot, err)
	}
	return cluster.Rejection(fmt.Sprintf("The source has not released slot %d: %v", slot, err))
}

// serveRelease returns nil if a slot of this node may be granted to another.
func (m *Manager) serveRelease(slot uint16, to slotmap.NodeID) error {
	if err := m.release(slot); err != nil {
		return err
	}
	switch target := m.targetOf(slot); {
	case target == nil: // a client could still create a key, so this node must request the grant
		return m.assign(slot, to)
	case target.ID != to:
		return fmt.Errorf("it is migrating the slot to node %s", target.ID)
	}
	return nil
}

// release returns nil if this node has no keys in a slot, and no failover can bring any back.
func (m *Manager) release(slot uint16) error {
	term := m.o.Host.PrimaryTerm()
	if !m.o.Cluster.Serving() {
		if wait := m.o.Cluster.Wait(); wait != nil { // the lease may be about to start
			<-wait
		}
		term = m.o.Host.PrimaryTerm()
	}
	switch {
	case !m.o.Cluster.Serving():
		return errNotPrimary
	case !m.o.Cluster.View().Owns(slot):
		return errNotOwner
	}
	err := m.withSlot(slot, true, func(*engine.Store, *engine.Txn) error {
		left, err := m.o.Host.KeysLeft(slot)
		if err == nil && left > 0 {
			return errKeysLeft
		}
		return err
	})
	if err == nil {
		err = m.settle(slot, true, stepTimeout/2)
	}
	if term.Err() != nil {
		return errNotPrimary
	}
	return err
}
