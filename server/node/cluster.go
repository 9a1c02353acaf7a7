package node

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication"
)

// Serving reports whether the node may serve the slots that it owns.
func (n *Node) Serving() bool { return n.Cluster == nil || n.Cluster.Serving() }

// shardData implements replication.Options.Shard.
func (n *Node) shardData() (id string, hasData bool) {
	if n.Cluster == nil {
		return "", false
	}
	v := n.Cluster.View()
	return string(v.Self().ShardID), v.Self().Primary == "" || v.Synced()
}

// ClusterRole returns the interface through which the cluster controls the node's replication.
func (n *Node) ClusterRole() cluster.Replicator { return clusterRole{n.Replication, n} }

type clusterRole struct {
	*Replication
	node *Node
}

func (r clusterRole) End() uint64 {
	r.node.PinStore()
	defer r.node.UnpinStore()
	return r.node.Store.End()
}

func (r clusterRole) HasKeys() bool {
	r.node.PinStore()
	defer r.node.UnpinStore()
	return r.node.HasKeys() || len(r.node.Store.Importing()) > 0 || r.node.Store.Resyncing() != nil
}

func (r clusterRole) Push() (done func(), err error) {
	_, err = r.node.CurrentStore().Log().Flush()
	return r.Acks().Request(replication.Written), err
}

func (r clusterRole) Terms() []wal.Term { return r.Store().Log().Terms() }

func (r clusterRole) SyncLog() error { return r.node.CurrentStore().Log().Sync() }

func (r clusterRole) Synced() uint64 { return r.node.CurrentStore().Log().Synced() }

func (r clusterRole) Progress(id string) replication.Progress { return r.Acks().Progress(id) }

func (r clusterRole) AwaitScripts() { r.node.AwaitScripts() }

func (r clusterRole) AwaitIndexes(ctx context.Context) error { return r.node.Search.CatchUp(ctx) }

func (r clusterRole) Quiesce(until time.Time) (end uint64, pauseAll, resume func()) {
	pauses := &r.node.Clients.Pauses
	pauses.PauseForFailover(until, true)
	return r.node.endOfWrites(), func() { pauses.PauseForFailover(until, false) }, pauses.EndFailoverPause
}

func (r clusterRole) Stopping() bool {
	_, stops := r.node.Clients.StopsIn()
	return stops
}

// PauseClients and the following methods let the cluster replace a primary whose disk is failing.
func (r clusterRole) PauseClients(until time.Time) (resume func()) {
	pauses := &r.node.Clients.Pauses
	pauses.PauseForFailover(until, false)
	return pauses.EndFailoverPause
}

func (r clusterRole) Written() uint64 { return r.node.CurrentStore().Log().Written() }

func (r clusterRole) RejectsWrites() bool {
	_, err := r.node.CurrentStore().TryAdmitWrite()
	return errors.Is(err, engine.ErrReadOnly)
}

func (r clusterRole) CanReplicate() bool {
	_, err := r.node.CurrentStore().TryAdmitDelete()
	return !errors.Is(err, engine.ErrReadOnly)
}

func (r clusterRole) ApplyBlocked() bool {
	r.node.PinStore()
	defer r.node.UnpinStore()
	paused, _ := r.node.Clients.Pauses.Paused()
	return paused || r.node.Loading() || r.node.Store.Stats().Stalled
}

// HasKeys reports whether there is a key in any database.
func (n *Node) HasKeys() bool { return n.Store.UsedDatabases(allSlots) > 0 }

var allSlots = func() []uint16 {
	all := make([]uint16, keys.Slots)
	for slot := range all {
		all[slot] = uint16(slot)
	}
	return all
}()

// UsedDatabases returns the highest index of a non-empty database, plus one.
func (n *Node) UsedDatabases() int { return n.Store.UsedDatabases(allSlots) }

// SweepBlocked retries the blocked requests that this node may no longer serve, because their slot
// has moved, the node has changed role or lost its lease, or the cluster is down. It is called a
// few times per second, with the store pinned.
func (n *Node) SweepBlocked() {
	if n.Cluster != nil && n.Waiters.Any() {
		n.Waiters.Sweep(n.View(), n.Serving())
	}
}
