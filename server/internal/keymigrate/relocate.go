package keymigrate

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/wake"
)

// A migration that is ended early would hide the keys on one side, so the nodes first move those
// themselves, over the cluster bus. The slot's owner drives both directions, with the steps of
// MIGRATE: it puts a batch in flight, has it copied under a fence of the receiver, and treats every
// key that may then be on both sides as a duplicate.

const (
	// copyBytes is the size of the values at which a request is sent.
	copyBytes = 8 << 20
	// maxValueBytes keeps an encoded value within the size of a request.
	maxValueBytes = 512 << 20
	// listBytes limits the names in a batch, beyond the first.
	listBytes = 256 << 10
)

// copiedKey is a key of database 0 with its DUMP payload.
type copiedKey struct {
	Name, Payload []byte
	TTL           int64 `json:",omitempty"` // ms
}

const errKeysBusy = cluster.TryAgain("Keys of the slot are being migrated")

// returnBatch moves some keys of a MIGRATING slot back from its target, which stops accepting new
// ones. done is set if none were left.
func (m *Manager) returnBatch(slot uint16, target *cluster.Node) (done bool, err error) {
	term := m.o.Host.PrimaryTerm()
	var names [][]byte
	if err := m.ask(term, target, &request{Op: opClose, Slot: slot}, &names); err != nil || len(names) == 0 {
		return err == nil, err
	}
	b := NewBatch()
	defer m.InFlight.End(b)
	if err := m.putInFlight(b, slot, names); err != nil {
		return false, err
	}
	_, copyErr := m.call(term, target, &request{Op: opCopy, Slot: slot, Token: m.newFence(term, slot), Names: names})
	m.newFence(term, slot) // rejects late copies
	if copyErr != nil {    // the target has the only copy of the other keys
		if names, err = m.existing(slot, names); err != nil {
			return false, err
		}
	}
	m.AddDuplicates(term, asStrings(names))
	return false, copyErr
}

// sendBatch moves some keys of a MIGRATING slot to its target. done is set if none were left.
func (m *Manager) sendBatch(slot uint16, target *cluster.Node) (done bool, err error) {
	term := m.o.Host.PrimaryTerm()
	if err := m.Settle(slot, stepTimeout/2); err != nil {
		return false, err
	}
	names, err := m.list(slot)
	if err != nil || len(names) == 0 {
		return err == nil, err
	}
	b := NewBatch()
	defer m.InFlight.End(b)
	if err := m.putInFlight(b, slot, names); err != nil {
		return false, err
	}
	token, err := m.call(term, target, &request{Op: opFence, Slot: slot})
	if err != nil {
		return false, err
	}
	if err = m.copyKeys(term, target, &request{Slot: slot, Token: token, Names: names}); err == nil {
		err = m.deleteKeys(slot, names, func(*engine.Store) error { return term.Err() })
		if errors.Is(err, engine.ErrUncertain) { // the target may have the only copies
			return false, err
		}
	}
	if err != nil {
		m.AddDuplicates(term, asStrings(names))
	}
	return false, err
}

// list returns the names of a batch of keys, after the commands that are writing to the slot.
func (m *Manager) list(slot uint16) (names [][]byte, err error) {
	if _, _, err := m.slotOffset(slot); err != nil {
		return nil, err
	}
	for cursor, more := keys.Cursor(slot, 0), true; more && len(names) == 0 && err == nil; more = cursor != 0 {
		names, cursor, err = m.scan(slot, cursor)
	}
	size := 0
	for i, name := range names {
		if size += len(name); i > 0 && size > listBytes {
			return names[:i], err
		}
	}
	return names, err
}

// putInFlight adds keys to a batch, after which neither side changes them.
func (m *Manager) putInFlight(b *Batch, slot uint16, names [][]byte) error {
	return m.withSlot(slot, false, func(*engine.Store, *engine.Txn) error {
		for _, name := range names {
			if m.InFlight.Add(b, name) != nil {
				return errKeysBusy
			}
			if duplicated, _ := m.Duplicated(slot, name, true); duplicated {
				return errKeysBusy
			}
		}
		return nil
	})
}

// existing returns the names of the keys that may exist here.
func (m *Manager) existing(slot uint16, names [][]byte) (found [][]byte, err error) {
	err = m.withSlot(slot, true, func(store *engine.Store, txn *engine.Txn) error {
		for _, name := range names {
			_, ok, err := txn.Get(keyIn(store, slot, name))
			if err != nil {
				return err
			} else if ok {
				found = append(found, name)
			}
		}
		return nil
	})
	return found, err
}

// copyKeys stores the keys r.Names on another node, under its fence r.Token.
func (m *Manager) copyKeys(term context.Context, to *cluster.Node, r *request) error {
	for names := r.Names; len(names) > 0; {
		dumped, rest, err := m.dumpKeys(r.Slot, names)
		if err == nil {
			_, err = m.call(term, to, &request{Op: opStore, Slot: r.Slot, Token: r.Token, Keys: dumped})
		}
		if err != nil {
			return err
		}
		names = rest
	}
	return nil
}

// dumpKeys returns the keys for one request, and the names that it has not reached.
func (m *Manager) dumpKeys(slot uint16, names [][]byte) (dumped []copiedKey, rest [][]byte, err error) {
	err = m.withSlot(slot, false, func(s *engine.Store, txn *engine.Txn) error {
		for size := 0; len(names) > 0 && size < copyBytes; names = names[1:] {
			k, err := dumpKey(txn, keyIn(s, slot, names[0]))
			if err != nil {
				return err
			} else if k != nil {
				dumped, size = append(dumped, *k), size+len(k.Payload)
			}
		}
		return nil
	})
	return dumped, names, err
}

// dumpKey returns nil if the key does not exist.
func dumpKey(txn *engine.Txn, k engine.Key) (*copiedKey, error) {
	rec, found, err := txn.Get(k)
	if err != nil || !found {
		return nil, err
	}
	c := &copiedKey{Name: k.Name}
	if rec.ExpireAt != 0 {
		c.TTL = max(1, rec.ExpireAt-txn.Now())
	}
	if c.Payload, err = rdb.Dump(nil, txn, k, rec, maxValueBytes); errors.Is(err, rdb.ErrAllExpired) {
		return nil, nil
	}
	return c, err
}

// storeKeys stores copied keys. If both sides have a key, the owner's value counts. The target of a
// migration also syncs the keys, which the source is about to delete.
func (m *Manager) storeKeys(from slotmap.NodeID, r *request) error {
	ctx, cancel := context.WithTimeout(m.ctx, stepTimeout/2)
	defer cancel()
	if err := m.o.Host.WithStore(func(store *engine.Store) error { return store.AdmitWrite(ctx) }); err != nil {
		return err
	}
	var term context.Context
	var owns bool
	err := m.withSlot(r.Slot, true, func(store *engine.Store, txn *engine.Txn) (err error) {
		if term, err = m.checkToken(r.Slot, r.Token); err != nil {
			return err
		}
		view := m.o.Cluster.View()
		if owns = view.Owns(r.Slot); !owns && (m.checkSource(from, r.Slot) != nil || !view.Importing(r.Slot)) {
			return errNotOwner
		}
		if m.o.Host.WritesPaused() {
			return errPaused
		}
		for _, c := range r.Keys {
			if keys.Slot(c.Name) != r.Slot {
				return errRequest
			}
			if err := restoreKey(txn, keyIn(store, r.Slot, c.Name), c, !owns); err != nil {
				return err
			}
		}
		return txn.Commit()
	})
	if err != nil || owns {
		return err
	}
	return m.syncSlot(term, r.Slot, cluster.AllReplicas)
}

// syncSlot waits until the writes to a slot are synced in this node's shard.
func (m *Manager) syncSlot(term context.Context, slot uint16, scope cluster.ReplicaScope) error {
	_, end, err := m.slotOffset(slot)
	if err != nil {
		return err
	}
	return m.syncShard(term, end, scope, stepTimeout/2)
}

func restoreKey(txn *engine.Txn, k engine.Key, c copiedKey, replace bool) error {
	if _, found, err := txn.Get(k); err != nil || found && !replace {
		return err
	}
	value, err := rdb.LoadToStore(txn, c.Payload, maxValueBytes)
	if err != nil {
		return err
	}
	expireAt := int64(0)
	if c.TTL != 0 {
		expireAt = txn.Now() + c.TTL
	}
	return rdb.Store(txn, k, &value, expireAt)
}

// closeImport ends this node's import of a slot, and lists some of the keys that it has there.
func (m *Manager) closeImport(from slotmap.NodeID, slot uint16) ([][]byte, error) {
	if err := m.checkSource(from, slot); err != nil {
		return nil, err
	}
	if m.o.Cluster.View().Importing(slot) {
		if err := m.clearMarks(slot); err != nil {
			return nil, err
		}
	}
	if left, err := m.strayKeys(slot); err != nil || left == 0 {
		return nil, err
	}
	return m.list(slot)
}

// strayKeys counts the keys in a slot that this node does not own, except for the copies that
// CLUSTER MIGRATESLOTS is making or has left behind.
func (m *Manager) strayKeys(slot uint16) (left int64, err error) {
	err = m.withSlot(slot, true, func(store *engine.Store, _ *engine.Txn) (err error) {
		if !store.IsImporting(slot) && !m.o.Cluster.View().HasPendingDrop(slot) {
			left, err = m.o.Host.KeysLeft(slot)
		}
		return err
	})
	return left, err
}

// repeatBatches calls step until it is done, or has been busy for stepTimeout.
func (m *Manager) repeatBatches(step func() (done bool, err error)) error {
	for progress := time.Now(); ; {
		done, err := step()
		switch {
		case done:
			return nil
		case err == nil:
			progress = time.Now()
		case !isBusy(err) || time.Since(progress) > stepTimeout:
			return err
		default:
			if err := wake.Sleep(m.ctx, minEraseBackoff); err != nil {
				return err
			}
		}
	}
}

// isBusy reports whether an error, which another node may have sent as text, is temporary.
func isBusy(err error) bool {
	return slices.ContainsFunc([]error{errKeysBusy, errPaused, errRevoked, errNotPrimary, errNotOwner}, func(busy error) bool {
		return strings.HasSuffix(err.Error(), busy.Error())
	})
}

func asStrings(names [][]byte) []string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = string(name)
	}
	return all
}
