package keymigrate

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cluster"
)

// outgoingSlot is the state of a MIGRATING slot during one term as primary. Manager.slotsMu guards
// duplicates and redirects.
type outgoingSlot struct {
	slot uint16
	term context.Context
	// inherited is set if the slot was marked in an earlier term or by another node.
	inherited  bool
	duplicates duplicates
	redirects  redirects
}

// targetOf returns the node that a slot is migrating to from this node, or nil.
func (m *Manager) targetOf(slot uint16) *cluster.Node {
	if view := m.o.Cluster.View(); view.Owns(slot) {
		return view.Migrating(slot)
	}
	return nil
}

// lockSlot acquires slotsMu and returns the state of a MIGRATING slot.
func (m *Manager) lockSlot(slot uint16) *outgoingSlot {
	term := m.o.Host.PrimaryTerm()
	m.slotsMu.Lock()
	s := m.outgoing[slot]
	if s == nil || s.term != term && s.term.Err() != nil {
		s = &outgoingSlot{slot: slot, term: term, inherited: true, duplicates: duplicates{all: true}}
		m.outgoing[slot] = s
	}
	return s
}

// OpenSlot must be called before a slot is marked MIGRATING. It fails if a replica is down.
func (m *Manager) OpenSlot(slot uint16) error {
	if m.targetOf(slot) != nil || !m.o.Cluster.View().Owns(slot) {
		return nil
	}
	ctx, cancel := context.WithTimeout(m.ctx, stepTimeout/2)
	defer cancel()
	if err := m.o.Host.WaitSynced(ctx, 0, true); err != nil {
		return err
	}
	term := m.o.Host.PrimaryTerm()
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	if m.targetOf(slot) != nil {
		return nil
	}
	s := &outgoingSlot{slot: slot, term: term}
	if old := m.outgoing[slot]; old != nil && old.term == term { // an abandoned migration is resumed
		s.duplicates.all, s.duplicates.names = old.duplicates.all, old.duplicates.names
		old.duplicates.all, old.duplicates.names = false, nil
	}
	m.outgoing[slot] = s
	return nil
}

// Settle waits until the target of a MIGRATING slot has no duplicates, and all members of this
// shard have synced the slot's mark and writes. It does nothing for other slots. Calling it before
// each batch keeps MIGRATE from running ahead of a replica. The store must not be pinned.
func (m *Manager) Settle(slot uint16, timeout time.Duration) error {
	if m.targetOf(slot) == nil {
		return nil
	}
	if err := m.AwaitNoDuplicates(slot, min(timeout, stepTimeout)); err != nil {
		return err
	}
	s := m.lockSlot(slot)
	m.slotsMu.Unlock()
	off, end, err := m.slotOffset(slot)
	if err != nil {
		return err
	}
	if s.inherited {
		off = end
	}
	return m.syncShard(s.term, off, true, timeout)
}
