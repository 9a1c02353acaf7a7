package node

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
)

// replicaStallTimeout is how long a key migration waits for a replica that makes no progress.
const replicaStallTimeout = 5 * time.Second

// keyMigrationHost implements keymigrate.Host.
type keyMigrationHost struct{ *Node }

func (h keyMigrationHost) PrimaryTerm() context.Context { return h.Replication.PrimaryTerm() }

func (h keyMigrationHost) WithStore(fn func(*engine.Store) error) error {
	h.PinStore()
	defer h.UnpinStore()
	if h.Loading() {
		return engine.ErrReplica
	}
	return fn(h.Store)
}

func (h keyMigrationHost) WritesPaused() bool {
	paused, _ := h.Clients.Paused()
	return paused || h.Clients.Cutting() != nil
}

func (h keyMigrationHost) WaitSynced(ctx context.Context, off engine.Offset, scope cluster.ReplicaScope) error {
	return h.waitSynced(ctx, off, scope, replicaStallTimeout)
}

// KeysLeft returns the number of keys in the slot. A database whose keys have all expired counts as
// empty, even if they have not been deleted yet. The store must be pinned.
func (n *Node) KeysLeft(slot uint16) (int64, error) {
	left := n.Store.SlotCounts(slot).Keys
	for db := range n.Store.UsedDatabases([]uint16{slot}) {
		live, err := n.Store.DBKeysInSlot(slot, n.Store.DB(db), 1)
		if err != nil {
			return left, err
		}
		if len(live) == 0 {
			left -= n.Store.SlotDBCounts(slot, n.Store.DB(db)).Keys
		}
	}
	return left, nil
}
