package keymigrate

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Transfer is one batch of a MIGRATE, as seen by its target. The source sends keys only after the
// target has confirmed that the transfer has begun.
type Transfer struct {
	term   context.Context
	number uint64
}

// fence orders the keys that arrive in a slot and the requests that erase them, both of which can
// be delayed indefinitely. A key of a transfer that began before the fence is rejected, so an erased
// duplicate stays erased. Any other key, or a later fence, revokes the token, so a key that is
// migrated again is never erased.
type fence struct {
	term  context.Context
	after uint64 // the number of the last rejected transfer
	token uint64 // 0 if revoked
}

var (
	errRevoked  = errors.New("a later request has superseded this one")
	errNotOwner = errors.New("the nodes disagree about the owner of the slot")
	errPaused   = errors.New("writes are paused")
)

// BeginTransfer starts a transfer to this node.
func (m *Manager) BeginTransfer() *Transfer {
	term := m.o.Host.PrimaryTerm()
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	m.transfers++
	return &Transfer{term, m.transfers}
}

// SyncTransfer waits until all members of this shard have synced the log up to off.
func (m *Manager) SyncTransfer(t *Transfer, off engine.Offset, timeout time.Duration) error {
	return m.syncShard(t.term, off, cluster.AllReplicas, timeout)
}

// AdmitKey reports whether a migrated key may be stored. t is nil if the source has not begun a
// transfer. The caller must hold the slot's lock.
func (m *Manager) AdmitKey(t *Transfer, slot uint16) bool {
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	f := m.fences[slot]
	if t != nil && (t.term.Err() != nil || f != nil && t.number <= f.after) {
		return false
	}
	if f != nil {
		f.token = 0
	}
	return true
}

// checkSource returns an error unless this node is a primary and from owns the slot.
func (m *Manager) checkSource(from slotmap.NodeID, slot uint16) error {
	if !m.o.Cluster.Serving() {
		return errNotPrimary
	}
	if owner := m.o.Cluster.View().Owner(slot); owner == nil || owner.ID != from || owner.Myself {
		return errNotOwner
	}
	return nil
}

func (m *Manager) raiseFence(from slotmap.NodeID, slot uint16) (token uint64, err error) {
	term := m.o.Host.PrimaryTerm()
	if err := m.checkSource(from, slot); err != nil {
		return 0, err
	}
	return m.newFence(term, slot), nil
}

func (m *Manager) newFence(term context.Context, slot uint16) (token uint64) {
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	f := &fence{term: term, after: m.transfers, token: rand.Uint64() | 1}
	m.fences[slot] = f
	return f.token
}

// checkToken returns the term in which a token was issued, or an error if it has been revoked.
func (m *Manager) checkToken(slot uint16, token uint64) (context.Context, error) {
	m.slotsMu.Lock()
	defer m.slotsMu.Unlock()
	f := m.fences[slot]
	if f == nil || token == 0 || f.token != token || f.term.Err() != nil {
		return nil, errRevoked
	}
	return f.term, nil
}

// erase deletes the local copies of keys that the slot's owner serves.
func (m *Manager) erase(from slotmap.NodeID, r *request) error {
	return m.deleteKeys(r.Slot, r.Names, func(store *engine.Store) error {
		if _, err := m.checkToken(r.Slot, r.Token); err != nil {
			return err
		}
		if err := m.checkSource(from, r.Slot); err != nil || !store.IsImporting(r.Slot) {
			return err
		}
		return errRevoked // by CLUSTER MIGRATESLOTS
	})
}

// deleteKeys deletes keys if check, which runs under the slot's lock, returns nil.
func (m *Manager) deleteKeys(slot uint16, names [][]byte, check func(*engine.Store) error) error {
	ctx, cancel := context.WithTimeout(m.ctx, stepTimeout/2)
	defer cancel()
	if err := m.o.Host.WithStore(func(store *engine.Store) error { return store.AdmitDelete(ctx) }); err != nil {
		return err
	}
	return m.withSlot(slot, true, func(store *engine.Store, txn *engine.Txn) error {
		if err := check(store); err != nil {
			return err
		}
		if m.o.Host.WritesPaused() {
			return errPaused
		}
		for _, name := range names {
			if keys.Slot(name) != slot {
				return errRequest
			}
			if _, err := txn.Delete(keyIn(store, slot, name)); err != nil {
				return err
			}
		}
		return txn.Commit()
	})
}

func (m *Manager) syncErased(from slotmap.NodeID, r *request) error {
	term, err := m.checkToken(r.Slot, r.Token)
	if err != nil {
		return err
	}
	_, end, err := m.slotOffset(r.Slot)
	if err == nil {
		err = m.syncShard(term, end, cluster.PromotableReplicas, stepTimeout/2)
	}
	if err != nil {
		return err
	}
	return m.checkSource(from, r.Slot)
}
