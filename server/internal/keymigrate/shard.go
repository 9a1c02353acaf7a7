package keymigrate

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
)

// Host is the node on which a Manager runs.
type Host interface {
	// PrimaryTerm returns a context that is canceled when the node stops being a primary.
	PrimaryTerm() context.Context
	// WithStore calls fn with the store pinned. The caller must not have pinned it.
	WithStore(fn func(*engine.Store) error) error
	// WaitSynced waits until the log up to off is on the disks of the node and its replicas.
	WaitSynced(ctx context.Context, off engine.Offset, scope cluster.ReplicaScope) error
	// WritesPaused reports whether a failover, a backup or a client has paused writes.
	WritesPaused() bool
	// KeysLeft counts the keys that keep a slot from being given up. The slot must be locked.
	KeysLeft(slot uint16) (int64, error)
	// MayMigrate returns an error if the slots must not leave this node.
	MayMigrate(set *slotmap.Set) error
}

const (
	// stepTimeout limits a step that waits for other nodes and has no timeout of its own.
	stepTimeout = 10 * time.Second
	// clientWait is how long a client's request is delayed before it gets TRYAGAIN.
	clientWait = 2 * time.Second
)

const errNotPrimary = cluster.TryAgain("This node is not serving as a primary")

// during returns a context that ends with term, with the Manager, or after timeout.
func (m *Manager) during(term context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(term, timeout)
	stop := context.AfterFunc(m.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}

// syncShard waits until the log up to off and the SETSLOT marks are synced in this node's shard. It
// fails if term has ended, because the log may have been truncated since.
func (m *Manager) syncShard(term context.Context, off engine.Offset, scope cluster.ReplicaScope, timeout time.Duration) error {
	ctx, cancel := m.during(term, timeout)
	defer cancel()
	err := m.o.Host.WaitSynced(ctx, off, scope)
	if err == nil && m.o.Cluster != nil {
		err = m.o.Cluster.SyncMarks(ctx, scope)
	}
	// The view shows a demotion first, and then lists no replicas to wait for.
	if term.Err() != nil || m.o.Cluster != nil && m.o.Cluster.View().Self().Primary != "" {
		return errNotPrimary
	}
	return err
}

// syncMarks waits until the SETSLOT marks are synced in this node's shard.
func (m *Manager) syncMarks(scope cluster.ReplicaScope) error {
	ctx, cancel := context.WithTimeout(m.ctx, stepTimeout/2)
	defer cancel()
	err := m.o.Cluster.SyncMarks(ctx, scope)
	if err == nil && m.o.Cluster.View().Self().Primary != "" {
		return errNotPrimary
	}
	return err
}

// slotOffset waits for the commands that are writing to a slot. It returns the log offset that
// covers this term's writes to the slot, and the end of the log.
func (m *Manager) slotOffset(slot uint16) (last, end engine.Offset, err error) {
	err = m.withSlot(slot, false, func(store *engine.Store, txn *engine.Txn) error {
		end = store.End()
		last = min(txn.Barrier(), end)
		return nil
	})
	return last, end, err
}

// withSlot calls fn with the store pinned, in a transaction that has locked a slot.
func (m *Manager) withSlot(slot uint16, write bool, fn func(*engine.Store, *engine.Txn) error) error {
	return m.o.Host.WithStore(func(store *engine.Store) error {
		txn := store.NewTxn()
		defer txn.Discard()
		txn.Lock([]uint16{slot}, write)
		return fn(store, txn)
	})
}

// keyIn returns a key of database 0, the only one that migrates key by key.
func keyIn(store *engine.Store, slot uint16, name []byte) engine.Key {
	return engine.Key{Slot: slot, DB: store.DB(0), Name: name}
}
