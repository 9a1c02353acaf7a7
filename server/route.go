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

// Routing decides whether this node serves a request. If not, it returns the error reply that names
// the node that does (Redis: getNodeByQuery). It has two parts, both called by admit: routeView
// reads no keys, and routeOpen reads the keys of a slot that is being imported or migrated. A
// standalone node serves every request.

// routeOpen routes a request based on which of its keys in open slots exist locally. A multi-slot
// request runs only on a node that has all of its keys. hasOpenSlot must be true.
func (x *executor) routeOpen(view *cluster.View, c *conn, n *footprint) (redirect string) {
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
		return "ASK " + endpoint(c, slot, view.Migrating(slot))
	case severalKeys(n.keys):
		return resp.ErrTryAgain
	}
	return ""
}

// hasOpenSlot reports whether any slot of the request is marked with SETSLOT MIGRATING or IMPORTING
// on this node.
func hasOpenSlot(view *cluster.View, n *footprint) bool {
	if importing, migrating := view.Open(); !importing && !migrating || n.flags&command.RouteByFirstArg != 0 {
		return false
	}
	return slices.ContainsFunc(n.keys, func(k keyAt) bool { return view.Migrating(k.slot) != nil || view.Importing(k.slot) })
}

// mayBeMigrating reports whether k may be missing locally only because its slot is being migrated
// key by key.
func (n *footprint) mayBeMigrating(view *cluster.View, c *conn, k *keyAt) bool {
	return view.Migrating(k.slot) != nil && view.Owns(k.slot) || n.isAsking(c) && view.Importing(k.slot)
}

// isAsking reports whether the client is following an ASK redirect.
func (n *footprint) isAsking(c *conn) bool { return c.Asking || n.flags&command.Asking != 0 }

// migratesStrayKeys reports whether the request is MIGRATE and this node holds keys in a slot that
// another node owns. Such keys are unreachable here, and may be migrated: this is how redis-cli
// --cluster fix consolidates a slot whose keys are spread over several nodes. (Redis replies MOVED,
// and redis-cli gives up.) Keys left behind by a completed slot migration are excluded: they are
// stale and remain until they are dropped.
func (n *footprint) migratesStrayKeys(x *executor, slot uint16) bool {
	return n.flags&command.OwnLocks != 0 && !x.node.View().HasPendingDrop(slot) && x.store.SlotCounts(slot).Keys > 0
}

// routeQueued routes a request that is being queued by MULTI. It ignores transient conditions,
// because EXEC routes again and waits for them to clear.
func (x *executor) routeQueued(c *conn, cmd *command.Command, n *footprint) verdict {
	if v := x.admitOrRedirect(c, cmd, n, checkOwner); v != proceed || !hasOpenSlot(x.node.View(), n) {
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
	return x.admitOrRedirect(c, cmd, n, checkDisk|checkPresence)
}

// fence checks again whether writes are paused, because a pause may have started before the locks
// were taken. It also ensures that a cluster primary serves requests only while it holds its lease.
// Commands wait briefly for a lease that is about to start. A standby cluster rejects writes here.
func (x *executor) fence(c *conn, cmd *command.Command, view *cluster.View, n *footprint) (redirect string, v verdict) {
	member := view.Enabled()
	if view.StoreMissing() && view.Self().Primary == "" && (n.keyspace || n.write || len(n.keys) > 0) && !x.serving {
		return resp.ErrStoreMissing, proceed
	}
	if member && (view.Self().Primary != "" || len(n.keys) == 0 && !n.write && n.flags&(command.RunsCommands|command.UsesIndexes) == 0) {
		return "", proceed
	}
	if n.write {
		if wait := c.PauseWait(x.node, cmd); wait != nil {
			return "", x.pause(c, wait)
		}
	}
	if !member {
		return "", proceed
	}
	// Before its successor starts, a primary either waits for the slot locks that this command holds
	// (Store.Freeze) or, if it cannot write, withholds the replies of leased commands (mayReply).
	if !x.serving || !x.node.Cluster.Leads() {
		return x.waitAtGate(c)
	}
	if n.write {
		switch text := x.node.StandbyRejection(c.StandbyWriter); {
		case text == "":
		case n.inScript: // it is rolled back, and runs again without the permission to write
			return "", wouldBlock
		default:
			return "", x.reject(c, cmd, text)
		}
	}
	c.leased = true
	return "", proceed
}

// waitAtGate delays a command, for a limited time, until this or another node serves its slots.
func (x *executor) waitAtGate(c *conn) (redirect string, v verdict) {
	if wait := x.node.Cluster.Wait(); wait != nil {
		return "", c.suspend(wait, gateGrace)
	}
	return resp.ErrClusterDown, proceed
}

// inFlightConflict returns a channel to wait on if MIGRATE is sending one of the request's keys;
// see keymigrate.InFlightKeys.
func (x *executor) inFlightConflict(c *conn, n *footprint) <-chan struct{} {
	sent := &x.node.Migrations.InFlight
	if !sent.Any() {
		return nil
	}
	for i := range n.keys {
		wait := sent.WaitChan(n.keys[i].name)
		if wait == nil {
			continue
		}
		if n.write || !x.has(&n.keys[i]) {
			return untilDemoted(x.node.Replication.PrimaryTerm(), wait)
		}
	}
	return nil
}

// untilDemoted returns a channel that is closed when wait is, or when the node stops accepting
// writes. The request is then redirected to the new primary instead of blocking until MIGRATE times
// out.
func untilDemoted(term context.Context, wait <-chan struct{}) <-chan struct{} {
	if term.Err() != nil {
		return wait
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-wait:
		case <-term.Done():
		}
	}()
	return ended
}

// routeView is the part of routing that does not read the keys' records.
func (x *executor) routeView(view *cluster.View, c *conn, n *footprint) (redirect string) {
	if !view.Enabled() || len(n.keys) == 0 || n.flags&command.NoRedirect != 0 {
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
		case view.Exclusion() == cluster.Superseded:
			return resp.ErrSuperseded
		case !view.ReadsWhenDown():
			return resp.ErrClusterDown
		case n.flags&command.Write != 0:
			return resp.ErrReadsOnly
		}
	}
	switch {
	case n.flags&command.Pubsub != 0 && view.Replicates(slot):
		// All nodes of a shard serve its shard channels.
		return ""
	case view.Owns(slot) || !several && (n.isAsking(c) && view.Importing(slot) || n.migratesStrayKeys(x, slot)):
		return ""
	case c.ReadOnlyMode && n.flags&command.Write == 0 && view.Replicates(slot) && !x.node.Replication.Filling() && !slices.ContainsFunc(n.slots, x.store.IsImporting):
		// If this replica is stale, redirect to the primary.
		if text := x.node.Replication.ReadRejection(); text != resp.ErrStale {
			return text
		}
	}
	return moved + endpoint(c, slot, owner)
}

// present counts the request's keys that exist locally and those that may be on another node.
// Key-by-key migration moves only database 0 (see SETSLOT MIGRATING), so a key in another database
// exists either here or nowhere. other reports whether the request may create a key in another
// database.
func (x *executor) present(view *cluster.View, c *conn, n *footprint) (existing, missing int, other bool) {
	for i := range n.keys {
		switch k := &n.keys[i]; {
		case !n.mayBeMigrating(view, c, k) || x.has(k):
			existing++
		case k.db == 0:
			missing++
		case n.flags&command.Write != 0:
			other = true
		}
	}
	return existing, missing, other
}

// has reports whether a key exists locally. An unreadable record counts as existing, so that the
// handler reports the error.
func (x *executor) has(k *keyAt) bool {
	_, ok, err := x.txn.Stat(k.in(x.store), k.need)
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

// oneOwner reports whether a single node owns the slots of all keys.
func oneOwner(view *cluster.View, keys []keyAt) bool {
	owner := view.Owner(keys[0].slot)
	return !slices.ContainsFunc(keys[1:], func(k keyAt) bool { return view.Owner(k.slot) != owner })
}

func endpoint(c *conn, slot uint16, n *cluster.Node) string {
	return strconv.Itoa(int(slot)) + " " + n.Endpoint(c.Secure)
}

// redirect replies with the error text produced by routing.
func (x *executor) redirect(c *conn, cmd *command.Command, text string) verdict {
	c.Redirect(x.node, cmd, text)
	c.endAsking()
	return ran
}
