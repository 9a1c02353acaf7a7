package keymigrate

import (
	"bytes"
	"context"
	"errors"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// An unassigned slot can have keys on several shards. The node that claims it first gathers them.
// No client can write to the slot meanwhile, so an interrupted move leaves only equal copies. A
// node never yields keys of a slot that it is claiming, or two rivals could delete both copies.

var errClaimed = errors.New("another node is claiming the slot")

// claim gathers the keys of some unassigned slots, and then calls assign.
func (m *Manager) claim(set *slotmap.Set, assign func() error) error {
	if !m.beginClaim(set) {
		return errKeysBusy
	}
	defer func() {
		m.slotsMu.Lock()
		defer m.slotsMu.Unlock()
		delete(m.claims, set)
	}()
	holders, err := m.findHolders(set, m.o.Cluster.View().Self().ID)
	if err != nil {
		return err
	}
	for _, h := range holders {
		if err := m.checkShare(h); err != nil {
			return err
		}
	}
	for _, h := range holders {
		if err := m.gather(h); err != nil {
			return refuse("Slot %d stays unassigned, because its keys could not be moved here: %v. %s", h.slot, err, acceptLoss)
		}
	}
	return assign()
}

// checkShare returns an error if another node should claim a slot. As in redis-cli --cluster fix,
// that is the one with the most keys. Keys outside database 0 cannot move, and take precedence.
func (m *Manager) checkShare(h holder) error {
	own, err := m.strayKeys(h.slot)
	if err != nil || own >= h.keys {
		return err
	}
	if movable := m.onlyDatabase0(h.slot) == nil; !movable && own > 0 {
		return nil
	}
	return refuse("Node %s has keys in slot %d (%d, and this node has %d): assign the slot to the node with the most keys, "+
		"which receives the others", h.node.Endpoint(h.node.Port == 0), h.slot, h.keys, own)
}

func (m *Manager) gather(h holder) error {
	cursor := keys.Cursor(h.slot, 0)
	return m.repeatBatches(func() (bool, error) {
		next, err := m.call(m.ctx, h.node, &request{Op: opYield, Slot: h.slot, Cursor: cursor})
		if err != nil {
			return false, err
		}
		cursor = next
		return next == 0, nil
	})
}

// yieldKeys moves a batch of keys to the node that claims their slot, and returns the next cursor.
func (m *Manager) yieldKeys(to slotmap.NodeID, slot uint16, cursor uint64) (next uint64, err error) {
	if err := m.beginYield(slot); err != nil {
		return 0, err
	}
	defer func() {
		m.slotsMu.Lock()
		defer m.slotsMu.Unlock()
		delete(m.yielding, slot)
	}()
	term, claimant := m.o.Host.PrimaryTerm(), m.o.Cluster.View().Node(to)
	if err := m.checkGathering(term, slot); err != nil {
		return 0, err
	} else if claimant == nil {
		return 0, errRequest
	}
	if m.onlyDatabase0(slot) != nil {
		return 0, errors.New("it has keys outside database 0, so the slot must be assigned to it")
	}
	names, next, err := m.scan(slot, cursor)
	for err == nil && len(names) > 0 {
		r := &request{Op: opGather, Slot: slot}
		var accepted [][]byte
		if r.Keys, names, err = m.dumpKeys(slot, names); err == nil {
			err = m.ask(term, claimant, r, &accepted)
		}
		if err == nil {
			err = m.deleteKeys(slot, accepted, func(*engine.Store) error { return m.checkGathering(term, slot) })
		}
	}
	if err != nil {
		return 0, err
	}
	return next, m.syncSlot(term, slot, cluster.PromotableReplicas)
}

// storeGathered stores and syncs yielded keys, and returns the names of those that the sender may
// delete. It keeps a key that has another value here, because neither is known to be the newer one.
func (m *Manager) storeGathered(r *request) (accepted [][]byte, err error) {
	ctx, cancel := context.WithTimeout(m.ctx, stepTimeout/2)
	defer cancel()
	if err := m.o.Host.WithStore(func(store *engine.Store) error { return store.AdmitWrite(ctx) }); err != nil {
		return nil, err
	}
	term := m.o.Host.PrimaryTerm()
	err = m.withSlot(r.Slot, true, func(store *engine.Store, txn *engine.Txn) error {
		switch err := m.checkGathering(term, r.Slot); {
		case err != nil:
			return err
		case !m.isClaiming(r.Slot):
			return errRevoked
		case m.o.Host.WritesPaused():
			return errPaused
		}
		for _, c := range r.Keys {
			if keys.Slot(c.Name) != r.Slot {
				return errRequest
			}
			k := keyIn(store, r.Slot, c.Name)
			own, err := dumpKey(txn, k)
			if err == nil && own == nil {
				err = restoreKey(txn, k, c, true)
			}
			if err != nil {
				return err
			}
			if own == nil || bytes.Equal(own.Payload, c.Payload) {
				accepted = append(accepted, c.Name)
			}
		}
		return txn.Commit()
	})
	if err != nil {
		return nil, err
	}
	if differing := len(r.Keys) - len(accepted); differing > 0 {
		m.o.Logger.Warn("another shard keeps other values of some keys of a slot that this node claims; "+
			"redis-cli --cluster fix --cluster-search-multiple-owners lists them", "slot", r.Slot, "keys", differing)
	}
	return accepted, m.syncSlot(term, r.Slot, cluster.AllReplicas)
}

// checkGathering returns an error unless this node is a primary, and a slot has no owner.
func (m *Manager) checkGathering(term context.Context, slot uint16) error {
	switch {
	case term.Err() != nil || !m.o.Cluster.Serving():
		return errNotPrimary
	case m.o.Cluster.View().Owner(slot) != nil:
		return errNotOwner
	}
	return nil
}

func (m *Manager) beginClaim(set *slotmap.Set) bool {
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	for slot := range m.yielding {
		if set.Has(slot) {
			return false
		}
	}
	m.claims[set] = struct{}{}
	return true
}

func (m *Manager) beginYield(slot uint16) error {
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	switch {
	case m.hasClaim(slot):
		return errClaimed
	case m.yielding[slot]:
		return errKeysBusy
	}
	m.yielding[slot] = true
	return nil
}

func (m *Manager) isClaiming(slot uint16) bool {
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	return m.hasClaim(slot)
}

// hasClaim is isClaiming for a caller that holds slotsMu.
func (m *Manager) hasClaim(slot uint16) bool {
	for set := range m.claims {
		if set.Has(slot) {
			return true
		}
	}
	return false
}
