package keymigrate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
)

var errKeysLeft = errors.New("it still holds keys for this hash slot; migrate them first")

// CheckAssign returns an error if SETSLOT NODE would complete a migration too early. The store must
// not be pinned.
func (m *Manager) CheckAssign(slot uint16, to slotmap.NodeID) error {
	view := m.o.Cluster.View()
	owner := view.Owner(slot)
	switch {
	case owner == nil || owner.ID == to:
	case owner.Myself && view.Migrating(slot) != nil:
		// Cluster.Assign rejects a slot that has keys, and accepts one that has just been granted.
		if err := m.release(slot); !errors.Is(err, errKeysLeft) && m.o.Cluster.View().Owns(slot) {
			return err
		}
	case to == view.Self().ID && view.Importing(slot) && !shardFailed(view, owner):
		return m.requestRelease(slot, owner)
	}
	return nil
}

// shardFailed reports whether a primary and all its replicas have failed. An operator may take
// slots from such a shard.
func shardFailed(view *cluster.View, primary *cluster.Node) bool {
	return primary.Fail && !slices.ContainsFunc(view.Replicas(primary.ID), func(n *cluster.Node) bool { return !n.Fail })
}

func (m *Manager) requestRelease(slot uint16, owner *cluster.Node) error {
	_, err := m.call(m.ctx, owner, &request{Op: opRelease, Slot: slot})
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded): // not a Rejection, which would be retried
		return fmt.Errorf("the source has not released slot %d: %w", slot, err)
	}
	return cluster.Rejection(fmt.Sprintf("The source has not released slot %d: %v", slot, err))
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
	err := m.o.Host.WithStore(func(store *engine.Store) error {
		txn := store.NewTxn()
		defer txn.Discard()
		txn.Lock([]uint16{slot}, true)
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
