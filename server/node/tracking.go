package node

import (
	"strconv"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/pubsub"
)

// What happens to keys of which clients keep copies (pubsub.Tracking) is told by the store, and
// goes the way of keyspace events: see Events.

// Track has a connection told of changes to what it reads.
func (n *Node) Track(c *Client, m *pubsub.Mode, user *acl.User) {
	o := c.Tracker.Load()
	if o == nil {
		o = pubsub.NewTracker(strconv.FormatUint(c.ID, 10), c.Inbox())
		n.Tracking.SetReader(o, readerOf(user))
	}
	n.Tracking.On(o, m)
	n.Events.configure()
	c.Tracker.Store(o)
}

// TrackAs has a connection that tracks, and has logged in as another user, hear by that user's
// rights.
func (n *Node) TrackAs(c *Client, user *acl.User) {
	if o := c.Tracker.Load(); o != nil {
		n.Tracking.SetReader(o, readerOf(user))
		n.Tracking.RightsChanged(o)
	}
}

func readerOf(user *acl.User) pubsub.Reader {
	return func() func(string) bool { return user.Rights().Unreadable() }
}

// Untrack undoes Track.
func (n *Node) Untrack(c *Client) {
	if o := c.Tracker.Swap(nil); o != nil && n.Tracking.Off(o) {
		n.Events.configure()
		n.Tracking.Flush()
	}
}

// limitTracking does what tracking-table-max-keys asks for, now and later.
func (n *Node) limitTracking() {
	set := func() error {
		n.Tracking.Most.Store(n.Config.TrackingTableMaxKeys())
		n.Tracking.Trim()
		return nil
	}
	_ = set()
	n.Config.OnChange([]string{"tracking-table-max-keys"}, set)
}

// spokenFor is for which slots the node has spoken to clients, as WatchCopies has seen last.
type spokenFor struct {
	view   *cluster.View
	leased bool
}

// WatchCopies is called a few times a second by one goroutine. Slots for which the node no longer
// speaks may be written elsewhere, unseen: so no client may keep copies of their keys. A client
// that has read such a key in the same moment is told when the store drops the slot.
func (n *Node) WatchCopies() {
	if n.Cluster == nil {
		return
	}
	old := n.spoken
	n.spoken = spokenFor{n.View(), n.Cluster.Serving()}
	switch {
	case !n.Tracking.Any():
	case old.leased && !n.spoken.leased:
		n.Tracking.Flush()
	case old.view != nil && old.view != n.spoken.view:
		if gone := n.spoken.view.LostSince(old.view); len(gone) > 0 {
			n.Tracking.Dropped(gone)
		}
	}
}

// changed passes the store's event about a key, a flush or dropped slots on to the tracking
// clients.
func (e *Events) changed(class engine.EventClass, by string, key []byte) {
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
