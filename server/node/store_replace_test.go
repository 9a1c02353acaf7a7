package node

import (
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/poll"
)

// TestCurrentStoreDuringStoreSwap checks that a command can call CurrentStore while a full sync
// waits for that command.
func TestCurrentStoreDuringStoreSwap(t *testing.T) {
	t.Parallel()
	n, store := new(Node), new(engine.Store)
	n.current.Store(store)
	n.PinStore()
	swapped := make(chan struct{})
	go func() {
		n.storeMu.Lock()
		defer n.storeMu.Unlock()
		close(swapped)
	}()
	poll.Until(t, "the store swap blocks", func() bool {
		if n.storeMu.TryRLock() {
			n.storeMu.RUnlock()
			return false
		}
		return true
	})
	found := make(chan *engine.Store, 1)
	go func() { found <- n.CurrentStore() }()
	poll.Until(t, "CurrentStore returns", func() bool { return len(found) == 1 })
	if <-found != store {
		t.Error("CurrentStore returned a different store")
	}
	n.UnpinStore()
	<-swapped
}
