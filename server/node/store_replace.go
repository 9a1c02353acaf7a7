package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

// A replica's store can be replaced while the server runs: by a new store after a full sync, or by
// the same store with a truncated log. Store changes only while no goroutine has it pinned. Between
// closing the old store and opening the new one, commands get a LOADING error (CLUSTER subcommands
// that need the store wait instead). During that time Store is the old, closed store, whose
// in-memory state can still be read.

// PinStore prevents Store from being replaced until UnpinStore is called. Every use of Store must
// be between the two. The caller must not wait for another node or for a client in between.
func (n *Node) PinStore() { n.storeMu.RLock() }

// UnpinStore undoes PinStore.
func (n *Node) UnpinStore() { n.storeMu.RUnlock() }

// WithoutStore unpins the store while fn waits for another node. The caller must have pinned the
// store and hold none of its resources. same reports whether the store is still in use afterwards.
func (n *Node) WithoutStore(fn func()) (same bool) {
	store := n.Store
	func() {
		n.UnpinStore()
		defer n.PinStore()
		fn()
	}()
	return n.Store == store && !n.Loading()
}

// Loading reports whether the store is being replaced. The store must be pinned.
func (n *Node) Loading() bool { return n.opening != nil }

// Opened returns a channel that is closed when the store has been replaced. The store must be
// pinned.
func (n *Node) Opened() <-chan struct{} { return n.opening }

// errCannotReplaceStore indicates that Node.StoreOptions is not set.
var errCannotReplaceStore = errors.New("this node's store cannot be replaced")

// replaceStore closes the store, calls swap to modify its directory, and reopens it as a follower.
// It implements replication.Options.Replace.
func (n *Node) replaceStore(_ context.Context, swap func(dir string, o engine.Options) error) (*engine.Store, error) {
	if n.StoreOptions == nil {
		return nil, errCannotReplaceStore
	}
	done := n.killSlowScripts()
	n.storeMu.Lock()
	n.opening = make(chan struct{})
	n.storeMu.Unlock()
	done()
	old := n.Store // only replaceStore changes it, and calls do not overlap
	n.Search.Detach()
	closeErr := old.CloseUnflushed()
	o := n.StoreOptions()
	o.Follow = true
	swapErr := swap(n.Config.Dir(), o)
	release := HoldRecoveredLog(&o)
	defer release()
	store, err := engine.Open(n.Config.Dir(), o)
	if err != nil {
		err = fmt.Errorf("failed to reopen the store: %w", err)
		n.StoreLost(err)
		return nil, errors.Join(swapErr, err, closeErr)
	}
	n.storeMu.Lock()
	n.adopt(store)
	n.Store = store
	n.current.Store(store)
	n.Events.configure()
	close(n.opening)
	n.opening = nil
	n.Replication.Acks().ForgetReleases()
	n.storeMu.Unlock()
	return store, swapErr
}

// HoldRecoveredLog makes a store that is opened with o keep its entire log until release is called.
// The node must adopt the store first, so that the log's readers have taken their own holds.
func HoldRecoveredLog(o *engine.Options) (release func()) {
	var hold *wal.Hold
	o.OnRecovered = func(s *engine.Store) { hold, _ = s.Log().Hold(s.Log().Start()) } // nothing drops log yet
	return func() {
		if hold != nil {
			hold.Release()
		}
	}
}

// adopt prepares a store for the node's use.
func (n *Node) adopt(store *engine.Store) {
	n.Watches.StoreReplaced(store.DB)
	n.Waiters.WakeAll()
	store.OnModify(func(db uint8, name []byte) {
		n.Watches.KeyModified(db, name)
		if n.Waiters.Any() && store.Following() { // on a primary, writers serve the waiters themselves
			n.Waiters.KeyReplicated(name)
		}
	})
	store.OnSlotsChange(func(slots []uint16) {
		n.Watches.SlotsChanged(slots)
		n.Search.SlotsChanged(slots)
	})
	store.OnFormatRaise(n.checkPeersSupportFormat)
	store.OnExpire(n.Waiters.KeyExpired)
	n.Events.adopt(store)
	n.Import.adopt(store)
	n.Rollbacks.Adopt(store)
	if err := n.applyLimit(store); err != nil {
		n.Logger.Error("failed to apply maxdisk; the data is not bounded", "err", err)
	}
	n.Search.Attach(store)
	if n.Backup != nil {
		n.Backup.Adopt(store)
	}
	if n.OnStore != nil {
		n.OnStore(store)
	}
}

// checkPeersSupportFormat returns an error that names a node or replica that does not read a data
// format. Any node of a cluster may later receive this node's data, by slot migration or as a
// replica.
func (n *Node) checkPeersSupportFormat(format int) error {
	if n.Cluster != nil {
		if err := n.Cluster.View().CheckNodesRead(format); err != nil {
			return err
		}
	}
	return n.Replication.CheckReplicasRead(format)
}

// CurrentStore returns Store. The caller need not have pinned it. CurrentStore does not pin it
// either, because pinning twice could deadlock with a pending store replacement.
func (n *Node) CurrentStore() *engine.Store { return n.current.Load() }
