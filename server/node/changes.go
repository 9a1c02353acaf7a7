package node

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/internal/feed"
)

const (
	// maxFeedReads limits the batches that are in memory, but not yet charged to a client.
	maxFeedReads = 4
	// feedSyncTimeout limits the wait for the in-sync set. A replica that lags leaves much earlier.
	feedSyncTimeout = 10 * time.Second
)

// The errors with which a node declines to serve the change feed, apart from cluster.TryAgain.
var (
	ErrFeedOnReplica = errors.New("the change feed is served only by primaries")
	ErrNotServing    = errors.New("the node does not serve reads")
)

// ServesReads reports whether the node's data is current: a cluster node must hold its lease.
func (n *Node) ServesReads(view *cluster.View) bool {
	return !view.Enabled() || (view.Up() || view.ReadsWhenDown()) && n.Serving() && n.Cluster.Leads()
}

// ReadChanges calls read with the store and the slots that this node covers. It returns once the
// batch is final: no failover within the in-sync set can discard what it shows. The batch is valid
// only for the returned slots, which the node has covered throughout the read.
func (n *Node) ReadChanges(ctx context.Context, read func(*engine.Store, *slotmap.Set) (*feed.Batch, error)) (*feed.Batch, *slotmap.Set, error) {
	select {
	case n.feedReads <- struct{}{}:
		defer func() { <-n.feedReads }()
	case <-ctx.Done():
		return nil, nil, cluster.TryAgain("The read was interrupted")
	}
	primaryTerm := n.Replication.PrimaryTerm()
	store, b, covered, err := n.readChangesPinned(read)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, feedSyncTimeout)
	defer cancel()
	final := n.waitInSync(ctx, primaryTerm, store, b.Position.Reach)
	// A node that has stepped down awaits no replicas.
	if err := n.checkServesFeed(store); err != nil {
		return nil, nil, err
	}
	if !final {
		return nil, nil, cluster.TryAgain("The changes are not yet stored by the primary and its in-sync replicas")
	}
	return b, covered, nil
}

// waitInSync reports whether the primary and its in-sync set have stored the log up to offset,
// within one primary term.
func (n *Node) waitInSync(ctx, primaryTerm context.Context, store *engine.Store, offset engine.Offset) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(primaryTerm, cancel)()
	return n.waitFinal(ctx, store, offset) && n.Replication.Acks().WaitInSync(ctx, offset, replication.Stable) == nil && primaryTerm.Err() == nil
}

func (n *Node) readChangesPinned(read func(*engine.Store, *slotmap.Set) (*feed.Batch, error)) (*engine.Store, *feed.Batch, *slotmap.Set, error) {
	n.PinStore()
	defer n.UnpinStore()
	store := n.Store
	if n.Loading() {
		return nil, nil, nil, ErrFeedOnReplica
	}
	if err := n.checkServesFeed(store); err != nil {
		return nil, nil, nil, err
	}
	store.NoteReplication()
	before := coveredSlots(n.View(), store)
	b, err := read(store, before)
	return store, b, slotmap.Intersect(before, coveredSlots(n.View(), store)), err
}

func (n *Node) checkServesFeed(store *engine.Store) error {
	switch view := n.View(); {
	case store.Following() || view.Self().Primary != "":
		return ErrFeedOnReplica
	case !n.ServesReads(view):
		return ErrNotServing
	}
	return nil
}

// coveredSlots returns the slots whose keys are all in the store, and change nowhere else. A node
// gains a slot only after its keys, and drops the keys only after the slot.
func coveredSlots(view *cluster.View, store *engine.Store) *slotmap.Set {
	if !view.Enabled() {
		return slotmap.SetOf([]slotmap.Range{{Last: keys.Slots - 1}})
	}
	covered := slotmap.SetOf(view.Self().Slots)
	for slot := range view.MigratingSlots() {
		covered.Del(slot)
	}
	for _, slot := range store.Importing() {
		covered.Del(slot)
	}
	if _, some := view.Suspended(nil, true); some {
		for slot := range uint16(keys.Slots) {
			if _, suspended := view.Suspended([]uint16{slot}, false); suspended {
				covered.Del(slot)
			}
		}
	}
	return covered
}

// FeedOrigin identifies the data that the change feed reports: the cluster or, without a cluster ID,
// the oldest term of the log.
func (n *Node) FeedOrigin(store *engine.Store) string {
	if n.Cluster != nil {
		if group, _, _ := n.Cluster.GroupStatus(); group.Cluster != "" {
			return string(group.Cluster)
		}
	}
	return store.Log().Terms()[0].ID
}
