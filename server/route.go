package server

import (
	"context"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

const moved = "MOVED "

// Routing decides whether this node serves a request; if not, it returns the text of the error that
// names the node that does (Redis: getNodeByQuery). It has two parts, each with its place in
// admitted: routeView looks at nobody's keys, and routeOpen at those of a slot that is on its way
// to or from another node. Standalone, every node serves everything.

// routeOpen routes by which keys of open slots are here. A request for several slots runs only
// where all its keys are.
func (x *executor) routeOpen(view *cluster.View, c *conn, n *need) (redirect string) {
	if !open(view, n) {
		return ""
	}
	slot := n.keys[0].slot
	existing, missing, other := x.present(view, c, n)
	switch {
	case other:
		return resp.ErrOtherDB
	case missing == 0:
		return ""
	case severalSlots(n.keys):
		return resp.ErrTryAgain
	case view.Migrating(slot) != nil && view.Owns(slot):
		if existing > 0 {
			return resp.ErrTryAgain
		}
		if x.doubtful(n, view.Migrating(slot)) {
			return resp.ErrSlotMoving
		}
		return "ASK " + endpoint(c, slot, view.Migrating(slot))
	case severalKeys(n.keys):
		return resp.ErrTryAgain
	}
	return ""
}

// doubtful reports whether the node that a request would be sent to may have an old copy of one of
// its keys: see node.Doubts.
func (x *executor) doubtful(n *need, on *cluster.Node) bool {
	doubts := &x.node.Migrations.Doubts
	return doubts.Any() && slices.ContainsFunc(n.keys, func(k keyAt) bool { return doubts.Has(k.name, on.ID) })
}

// open reports whether a slot of the request is marked by SETSLOT MIGRATING or IMPORTING on this
// node.
func open(view *cluster.View, n *need) bool {
	if importing, migrating := view.Open(); !importing && !migrating || n.flags&command.Placed != 0 {
		return false
	}
	return slices.ContainsFunc(n.keys, func(k keyAt) bool { return view.Migrating(k.slot) != nil || view.Importing(k.slot) })
}

// mayLack reports whether a key may be missing here only because its slot is moved key by key.
func (n *need) mayLack(view *cluster.View, c *conn, k *keyAt) bool {
	return view.Migrating(k.slot) != nil && view.Owns(k.slot) || n.asked(c) && view.Importing(k.slot)
}

// asked reports whether the client has been sent here by ASK.
func (n *need) asked(c *conn) bool { return c.Asking || n.flags&command.Asking != 0 }

// takesStrays reports whether the request is MIGRATE and there are keys here in another node's
// slot. These may go, too: this is how redis-cli --cluster fix gathers the keys of a slot that
// several nodes have, and nobody reaches them here. (Redis answers MOVED, and redis-cli gives up.)
// What is left of a slot that was handed over is old, and stays until it is dropped.
func (n *need) takesStrays(x *executor, slot uint16) bool {
	return n.flags&command.OwnLocks != 0 && !x.node.View().Left(slot) && x.store.SlotCounts(slot).Keys > 0
}

// routeQueued routes a request inside MULTI, which is only queued. For what passes EXEC waits,
// which routes once more.
func (x *executor) routeQueued(c *conn, cmd *command.Command, n *need) verdict {
	if v := x.cleared(c, cmd, n, askOwner); v != proceed || !open(x.node.View(), n) {
		return v
	}
	if !x.lock(n.slots, false) {
		return wouldBlock
	}
	defer x.txn.EndCommand()
	db := uint8(c.QueueDB())
	for i := range n.keys {
		n.keys[i].db = db
	}
	return x.cleared(c, cmd, n, askDisk|askPresence)
}

// fence looks once more whether writes are held back, because that may have begun before the locks
// were taken. It also lets a cluster's primary serve inside its lease only; commands wait a moment
// for one that is about to begin.
func (x *executor) fence(c *conn, cmd *command.Command, view *cluster.View, n *need) (redirect string, v verdict) {
	member := view.Enabled()
	if member && (view.Self().Primary != "" || len(n.keys) == 0 && !n.write && n.flags&command.Nests == 0) {
		return "", proceed
	}
	if n.write {
		if wait := c.PauseWait(x.node, cmd); wait != nil {
			return "", c.until(wait)
		}
	}
	if !member {
		return "", proceed
	}
	// Whether this is still the primary is asked under the locks: a primary that steps down takes them
	// all before another one begins (Store.Freeze).
	if !x.serving || !x.node.Cluster.Leads() {
		return x.atGate(c)
	}
	c.leased = true
	return "", proceed
}

// atGate has a command wait until this node serves its slots, or another one does; for a while.
func (x *executor) atGate(c *conn) (redirect string, v verdict) {
	if c.wait = x.node.Cluster.Wait(); c.wait != nil {
		return "", delayed
	}
	return resp.ErrClusterDown, proceed
}

// underWay returns the channel that a request has to wait for because MIGRATE is sending one of its
// keys: see node.UnderWay.
func (x *executor) underWay(c *conn, n *need) <-chan struct{} {
	sent := &x.node.Migrations.UnderWay
	if !sent.Any() {
		return nil
	}
	for i := range n.keys {
		wait := sent.On(n.keys[i].name)
		if wait == nil {
			continue
		}
		if n.write || !x.has(&n.keys[i]) {
			return untilReplaced(wait, x.node.Replication.Reign())
		}
	}
	return nil
}

// untilReplaced ends a wait also when the node takes no more writes: the request is then sent on to
// the node that does, and not held until MIGRATE times out.
func untilReplaced(wait <-chan struct{}, reign context.Context) <-chan struct{} {
	if reign.Err() != nil {
		return wait
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-wait:
		case <-reign.Done():
		}
	}()
	return ended
}

// routeView is the part of routing that needs no look at the keys' records.
func (x *executor) routeView(view *cluster.View, c *conn, n *need) (redirect string) {
	if !view.Enabled() || len(n.keys) == 0 || n.flags&command.Here != 0 {
		return ""
	}
	slot := n.keys[0].slot
	owner := view.Owner(slot)
	if owner == nil {
		return resp.ErrSlotUnserved
	}
	several := severalSlots(n.keys)
	if several && (!view.CrossSlot() || n.flags&command.Pubsub != 0 || !oneOwner(view, n.keys)) {
		return resp.ErrCrossSlot
	}
	if !view.Up() {
		switch {
		case !view.ReadsWhenDown():
			return resp.ErrClusterDown
		case n.flags&command.Write != 0:
			return resp.ErrReadsOnly
		}
	}
	switch {
	case n.flags&command.Pubsub != 0 && view.Replicates(slot):
		// A shard channel lives on all nodes of its shard.
		return ""
	case view.Owns(slot) || !several && (n.asked(c) && view.Importing(slot) || n.takesStrays(x, slot)):
		return ""
	case c.ReadOnlyMode && n.flags&command.Write == 0 && view.Replicates(slot) && !x.node.Replication.Filling() && !slices.ContainsFunc(n.slots, x.store.IsImporting):
		// The primary has fresh data.
		if text := x.node.Replication.RefuseReads(); text != resp.ErrStale {
			return text
		}
	}
	return moved + endpoint(c, slot, owner)
}

// present counts which of a request's keys are here, and which may be on another node. Key by key
// only database 0 is moved (see SETSLOT MIGRATING): a key of another one is here or nowhere, and
// other reports whether the request may make one.
func (x *executor) present(view *cluster.View, c *conn, n *need) (existing, missing int, other bool) {
	for i := range n.keys {
		switch k := &n.keys[i]; {
		case !n.mayLack(view, c, k) || x.has(k):
			existing++
		case k.db == 0:
			missing++
		case n.flags&command.Write != 0:
			other = true
		}
	}
	return existing, missing, other
}

// has reports whether a key exists here. A record that cannot be read does: the handler reports the
// error.
func (x *executor) has(k *keyAt) bool {
	_, ok, err := x.txn.Get(k.in(x.store))
	return ok || err != nil
}

// severalKeys reports whether the keys are not all the same.
func severalKeys(keys []keyAt) bool {
	return slices.ContainsFunc(keys[1:], func(k keyAt) bool { return !k.is(&keys[0]) })
}

func severalSlots(keys []keyAt) bool {
	for i := range keys[1:] {
		if keys[i+1].slot != keys[0].slot {
			return true
		}
	}
	return false
}

// oneOwner reports whether one node has the slots of all keys.
func oneOwner(view *cluster.View, keys []keyAt) bool {
	owner := view.Owner(keys[0].slot)
	return !slices.ContainsFunc(keys[1:], func(k keyAt) bool { return view.Owner(k.slot) != owner })
}

func endpoint(c *conn, slot uint16, n *cluster.Node) string {
	return strconv.Itoa(int(slot)) + " " + n.Endpoint(c.Secure)
}

// redirect answers with what route returned.
func (x *executor) redirect(c *conn, cmd *command.Command, text string) verdict {
	c.Redirect(x.node, cmd, text)
	c.endAsking()
	return ran
}
