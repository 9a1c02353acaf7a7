package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine"
)

// A replica's store is replaced while the server runs: by another one after a full sync, or by
// itself with a shorter log. A goroutine that runs commands is inside the node meanwhile (Enter);
// Store changes only while none is inside. Between the closing of the old store and the opening of
// the new one, commands get LOADING (those of CLUSTER that need the store wait), and Store is the
// old one, closed: the state that it keeps in memory can still be read.

// Enter and Leave enclose any use of Store. Nobody waits between them for another node, or for a
// client.
func (n *Node) Enter() { n.inside.RLock() }

// Leave: see Enter.
func (n *Node) Leave() { n.inside.RUnlock() }

// Outside leaves the node while fn waits for another node. The caller is inside, and holds nothing
// of the store; same reports whether the store is still the one in use afterwards.
func (n *Node) Outside(fn func()) (same bool) {
	store := n.Store
	func() {
		n.Leave()
		defer n.Enter()
		fn()
	}()
	return n.Store == store && !n.Loading()
}

// Loading reports whether the store is being replaced. Called inside the node.
func (n *Node) Loading() bool { return n.opening != nil }

// Opened returns a channel that is closed when the store has been replaced. Called inside the node.
func (n *Node) Opened() <-chan struct{} { return n.opening }

// errNoExchange: nobody has said how the store is opened.
var errNoExchange = errors.New("this node's store can't be replaced")

// exchange closes the store, has swap change its folder, and opens it again as a follower:
// replication.Options.Replace.
func (n *Node) exchange(_ context.Context, swap func(dir string, o engine.Options) error) (*engine.Store, error) {
	if n.StoreOptions == nil {
		return nil, errNoExchange
	}
	done := n.clearWay()
	n.inside.Lock()
	n.opening = make(chan struct{})
	n.inside.Unlock()
	done()
	old := n.Store // only exchange changes it, and there is one at a time
	closeErr := old.CloseUnflushed()
	o := n.StoreOptions()
	o.Follow = true
	swapErr := swap(n.Config.Dir(), o)
	store, err := engine.Open(n.Config.Dir(), o)
	if err != nil {
		err = fmt.Errorf("the store can't be opened again: %w", err)
		n.StoreLost(err)
		return nil, errors.Join(swapErr, err, closeErr)
	}
	n.inside.Lock()
	n.adopt(store)
	n.Store = store
	n.current.Store(store)
	_ = n.Events.configure()
	close(n.opening)
	n.opening = nil
	n.Replication.mark.reset()
	n.inside.Unlock()
	return store, swapErr
}

// adopt prepares a store for the node's use.
func (n *Node) adopt(store *engine.Store) {
	n.Watches.replaced(store.DB)
	n.Waiters.wakeAll()
	store.OnModify(func(db uint8, name []byte) {
		n.Watches.modified(db, name)
		if n.Waiters.Any() && store.Following() { // a primary's writers serve by themselves
			n.Waiters.applied(name)
		}
	})
	store.OnSlotsChange(n.Watches.slotsChanged)
	store.OnExpire(n.Waiters.expired)
	n.Events.adopt(store)
	n.Import.adopt(store)
	if n.Backup != nil {
		n.Backup.Adopt(store)
	}
	if n.OnStore != nil {
		n.OnStore(store)
	}
}

// CurrentStore is Store, for callers outside the node, and for code that is called from inside as
// well as from outside. It does not enter, because a goroutine that entered twice would wait for an
// exchange that waits for that goroutine.
func (n *Node) CurrentStore() *engine.Store { return n.current.Load() }
