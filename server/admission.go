package server

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// Admission control decides, under a request's slot locks, whether it may run on this node now.
// Commands and transactions go through all the checks in admit. Other callers select the checks
// that apply to them: MIGRATE (ownLocks), commands queued by MULTI (routeQueued), pub/sub commands
// (channels), and the commands of a script, which run inside an already admitted request
// (scriptChecks). A request waits for a transient condition to clear (delayed, wouldBlock) and is
// rejected for any other.

// checks is a set of admission checks. The constants are in the order in which admit runs them.
type checks uint8

const (
	checkOwner checks = 1 << iota
	checkDecided
	checkFence
	checkDisk
	checkKeyConflicts
	checkPresence
	checkStore

	// slotChecks read no keys, so they can also run before locks are taken.
	slotChecks = checkOwner | checkDecided | checkFence
	allChecks  = slotChecks | checkDisk | checkKeyConflicts | checkPresence | checkStore
)

// admit runs the selected checks. It returns proceed and no redirect if the request may run. The
// order matters: each check is meaningful only if the earlier ones have passed.
func (x *executor) admit(c *conn, cmd *command.Command, n *footprint, enabled checks) (redirect string, v verdict) {
	view := x.node.View()
	if !view.Enabled() { // saves two calls per command
		enabled &^= checkOwner | checkDecided
	}
	// Does this node serve the slots?
	if enabled&checkOwner != 0 {
		if redirect = x.routeView(view, c, n); redirect != "" {
			return x.redirectOrWait(view, c, n, redirect)
		}
	}
	// This node serves the slots, but their ownership may be about to change. Both checks use the
	// same cluster view, so they are atomic.
	if enabled&checkDecided != 0 {
		if redirect, v = x.waitIfSuspended(view, c, n); redirect != "" || v != proceed {
			return redirect, v
		}
	}
	// Writes may be paused, and a cluster primary serves requests only while it holds its lease.
	if enabled&checkFence != 0 {
		if redirect, v = x.fence(c, cmd, view, n); redirect != "" || v != proceed {
			return redirect, v
		}
	}
	// The remaining checks read the keys' records, which may have to be fetched from disk first.
	if enabled&checkDisk != 0 && !x.ready(n) {
		if n.attempt = n.alone && x.missing == noRead && x.mayAttempt(c, n); !n.attempt {
			x.missing = max(x.missing, recordRead)
			return "", wouldBlock
		}
	}
	open := view.Enabled() && hasOpenSlot(view, n)
	// A request must not modify a key that MIGRATE is sending, or overtake clients that blocked on
	// its keys earlier.
	if enabled&checkKeyConflicts != 0 {
		if v = x.awaitKeys(c, n); v != proceed {
			return "", v
		}
		if open {
			if redirect, v = x.awaitNoDuplicates(view, c, n); redirect != "" || v != proceed {
				return redirect, v
			}
		}
	}
	// While Redis tools migrate a slot key by key, each key is on either the source or the target.
	// A key that expires in transit is on neither, hence the wait above.
	if enabled&checkPresence != 0 && open {
		if redirect = x.routeOpen(view, c, n); redirect != "" {
			if strings.HasPrefix(redirect, "ASK ") {
				if redirect, v = x.awaitRedirect(c, n, redirect); v != proceed {
					return "", v
				}
			}
			// The redirect reveals that a key is missing, so it waits like a read.
			x.touch(c, n)
			return redirect, proceed
		}
	}
	// The store was checked before the locks were taken and may have become a replica since.
	if enabled&checkStore != 0 && n.write {
		switch text := x.node.Replication.WriteRejection(); text {
		case "":
		case resp.ErrReadOnly:
			return "", x.rerouteWrite(c, cmd, n)
		default:
			return "", x.reject(c, cmd, text)
		}
	}
	return "", proceed
}

// admitOrRedirect is like admit, but also writes the redirect reply.
func (x *executor) admitOrRedirect(c *conn, cmd *command.Command, n *footprint, enabled checks) verdict {
	redirect, v := x.admit(c, cmd, n, enabled)
	if redirect != "" {
		return x.redirect(c, cmd, redirect)
	}
	return v
}

// waitIfSuspended delays a request, for a limited time, while the owner of its slots is being
// decided.
func (x *executor) waitIfSuspended(view *cluster.View, c *conn, n *footprint) (redirect string, v verdict) {
	if !view.Enabled() || view.Self().Primary != "" || !n.world && len(n.keys) == 0 {
		return "", proceed
	}
	wait, undecided := view.Suspended(n.slots, n.world && n.write || n.undeclared)
	switch {
	case wait != nil:
		return "", x.waitForOwner(c, wait)
	case undecided || x.node.Importing(n.slots):
		return resp.ErrSlotMoving, proceed
	case n.flags&command.OwnLocks != 0 && slices.ContainsFunc(n.slots, x.node.Moving):
		// MIGRATE must not remove keys from a slot that is being migrated as a whole.
		return resp.ErrSlotMoving, proceed
	}
	return "", proceed
}

// redirectOrWait handles a request for slots that another node serves. If one of them is being
// granted to this node, the request waits instead: the previous owner may already know of the grant
// and would redirect the client back.
func (x *executor) redirectOrWait(view *cluster.View, c *conn, n *footprint, redirect string) (string, verdict) {
	if !strings.HasPrefix(redirect, moved) && (redirect != resp.ErrCrossSlot || !view.CrossSlot()) {
		return redirect, proceed
	}
	wait := view.Expected(n.slots...)
	if wait == nil {
		wait, _ = view.Suspended(n.slots, false)
	}
	if wait != nil {
		return "", x.waitForOwner(c, wait)
	}
	return redirect, proceed
}

// waitForOwner delays a request until the owner of its slots is known.
func (x *executor) waitForOwner(c *conn, wait <-chan struct{}) verdict {
	x.node.Cluster.ExpediteGrants()
	return c.suspend(wait, gateGrace)
}

// awaitKeys delays a request while MIGRATE or earlier blocked clients have priority on its keys.
func (x *executor) awaitKeys(c *conn, n *footprint) verdict {
	if wait := x.inFlightConflict(c, n); wait != nil {
		return c.suspend(wait, gateGrace)
	}
	if c.wait = x.reserved(c, n); c.wait != nil {
		return delayed
	}
	return proceed
}
