package keymigrate

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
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
	// settled is set once the writes that preceded the mark are synced.
	settled atomic.Bool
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

// openSlot must be called before a slot is marked MIGRATING. It fails if a replica is down.
func (m *Manager) openSlot(slot uint16) error {
	if m.targetOf(slot) != nil || !m.o.Cluster.View().Owns(slot) {
		return nil
	}
	ctx, cancel := context.WithTimeout(m.ctx, stepTimeout/2)
	defer cancel()
	if err := m.o.Host.WaitSynced(ctx, 0, cluster.AllReplicas); err != nil {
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

// Settle prepares a MIGRATING slot for a batch, and ignores other slots. It waits until the
// target has no duplicates, and this shard has synced the mark and the writes that preceded it. The
// deletions of earlier batches need no sync: if they are lost, their keys are duplicates. The store
// must not be pinned.
func (m *Manager) Settle(slot uint16, timeout time.Duration) error {
	return m.settle(slot, false, timeout)
}

// settle implements Settle. If final is set, it syncs all writes to the slot.
func (m *Manager) settle(slot uint16, final bool, timeout time.Duration) error {
	if m.targetOf(slot) == nil {
		return nil
	}
	if err := m.AwaitNoDuplicates(slot, min(timeout, stepTimeout)); err != nil {
		return err
	}
	s := m.lockSlot(slot)
	m.slotsMu.Unlock()
	var off engine.Offset
	if final || !s.settled.Load() {
		last, end, err := m.slotOffset(slot)
		if err != nil {
			return err
		}
		if off = last; s.inherited {
			off = end
		}
	}
	if err := m.syncShard(s.term, off, cluster.PromotableReplicas, timeout); err != nil {
		return err
	}
	s.settled.Store(true)
	return nil
}
