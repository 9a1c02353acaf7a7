package node

import (
	"strconv"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// For client-side caching (pubsub.Tracking), the store reports changes to tracked keys. They take
// the same path as keyspace notifications; see Events.

// Track enables invalidation messages for a connection.
func (n *Node) Track(c *clients.Client, m *pubsub.Mode, user *acl.User) {
	o := c.Tracker.Load()
	if o == nil {
		o = pubsub.NewTracker(strconv.FormatUint(c.ID, 10), c.Inbox())
		n.Tracking.SetACLFilter(o, readerOf(user))
	}
	n.Tracking.On(o, m)
	n.Events.configure()
	c.Tracker.Store(o)
}

// TrackAs applies a new user's permissions to the invalidations of a tracking connection that has
// authenticated again.
func (n *Node) TrackAs(c *clients.Client, user *acl.User) {
	if o := c.Tracker.Load(); o != nil {
		n.Tracking.SetACLFilter(o, readerOf(user))
		n.Tracking.PermissionsChanged(o)
	}
}

func readerOf(user *acl.User) pubsub.ACLFilter {
	return func() func(string) bool { return user.Permissions().Unreadable() }
}

// Untrack undoes Track.
func (n *Node) Untrack(c *clients.Client) {
	if o := c.Tracker.Swap(nil); o != nil && n.Tracking.Off(o) {
		n.Events.configure()
		n.Tracking.Flush()
	}
}

// limitTracking applies tracking-table-max-keys, now and whenever it changes.
func (n *Node) limitTracking() {
	set := func() error {
		n.Tracking.MaxKeys.Store(n.Config.TrackingTableMaxKeys())
		n.Tracking.Trim()
		return nil
	}
	_ = set()
	n.Config.OnChange([]string{"tracking-table-max-keys"}, set)
}

// servingState records which slots the node served at the last call to InvalidateLostSlots.
type servingState struct {
	view   *cluster.View
	leased bool
}

// InvalidateLostSlots invalidates client-side caches for slots that the node no longer serves,
// because they may be written elsewhere without notice. A client that read such a key concurrently
// is notified when the store drops the slot. A single goroutine calls it a few times per second.
func (n *Node) InvalidateLostSlots() {
	if n.Cluster == nil {
		return
	}
	old := n.lastServing
	n.lastServing = servingState{n.View(), n.Cluster.Serving()}
	switch {
	case !n.Tracking.Any():
	case old.leased && !n.lastServing.leased:
		n.Tracking.Flush()
	case old.view != nil && old.view != n.lastServing.view:
		if lost := n.lastServing.view.LostSince(old.view); len(lost) > 0 {
			n.Tracking.Dropped(lost)
		}
	}
}

// invalidate forwards a store event about a changed key, a flush or dropped slots to the tracking
// clients.
func (e *Events) invalidate(class engine.EventClass, by string, key []byte) {
	t := e.node.Tracking
	switch class {
	case engine.EventChanged:
		t.Changed(key, by)
	case engine.EventFlushed:
		t.Flush()
	case engine.EventDropped:
		t.Dropped(engine.DroppedSlots(key))
	}
}
