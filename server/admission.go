package server

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// Whether a request may run here and now is decided under the locks of its slots, by the list in
// admitted. Commands and transactions go through all of the list. Others name those of its
// questions that concern them: MIGRATE (ownLocks), what is only queued (routeQueued), what is about
// channels (channels), and a script's commands, which run inside an admitted request (unasked). An
// obstacle that passes is waited for (delayed, wouldBlock); for any other one the request is
// refused.

// questions is a set of those that admitted asks, in their order there.
type questions uint8

const (
	askOwner questions = 1 << iota
	askDecided
	askFence
	askDisk
	askOthers
	askPresence
	askStore

	// aboutSlots look at no key. They are asked before there are locks, too.
	aboutSlots = askOwner | askDecided | askFence
	askAll     = aboutSlots | askDisk | askOthers | askPresence | askStore
)

// admitted returns proceed, and no redirect, when nothing stands against a request. Each question
// is asked in its place because the ones before it give it its meaning.
func (x *executor) admitted(c *conn, cmd *command.Command, n *need, ask questions) (redirect string, v verdict) {
	view := x.node.View()
	// Which node serves the slots.
	if ask&askOwner != 0 {
		if redirect = x.routeView(view, c, n); redirect != "" {
			return x.sentAway(view, c, n, redirect)
		}
	}
	// This node does, but another one may be about to. The view tells both in one piece: see the
	// cluster's board.
	if ask&askDecided != 0 {
		if redirect, v = x.undecided(view, c, n); redirect != "" || v != proceed {
			return redirect, v
		}
	}
	// No writes are taken while they are held back, and a cluster's primary serves inside its lease
	// only.
	if ask&askFence != 0 {
		if redirect, v = x.fence(c, cmd, view, n); redirect != "" || v != proceed {
			return redirect, v
		}
	}
	// What follows looks at the keys' records, which may have to come from the disk first.
	if ask&askDisk != 0 && !x.ready(n) {
		x.uncached = true
		return "", wouldBlock
	}
	// No request changes a key that MIGRATE is sending, or passes the waiters that came before it.
	if ask&askOthers != 0 {
		if c.wait = x.spokenFor(c, n); c.wait != nil {
			return "", delayed
		}
	}
	// Of a slot that stock tools move key by key, each key is here or there. One that has expired
	// while it is being sent is neither, hence the wait before.
	if ask&askPresence != 0 {
		if redirect = x.routeOpen(view, c, n); redirect != "" {
			return redirect, proceed
		}
	}
	// The store was asked before the locks were taken; it may follow another node by now.
	if ask&askStore != 0 && n.write {
		switch text := x.node.Replication.RefuseWrite(); text {
		case "":
		case resp.ErrReadOnly:
			return "", x.replaced(c, cmd, n)
		default:
			return "", x.reject(c, cmd, text)
		}
	}
	return "", proceed
}

// cleared is admitted for a request that is answered if it is sent elsewhere.
func (x *executor) cleared(c *conn, cmd *command.Command, n *need, ask questions) verdict {
	redirect, v := x.admitted(c, cmd, n, ask)
	if redirect != "" {
		return x.redirect(c, cmd, redirect)
	}
	return v
}

// undecided has a request wait, but not for ever, while the owner of its slots is being decided.
func (x *executor) undecided(view *cluster.View, c *conn, n *need) (redirect string, v verdict) {
	if !view.Enabled() || view.Self().Primary != "" || !n.world && len(n.keys) == 0 {
		return "", proceed
	}
	wait, undecided := view.Suspended(n.slots, n.world && n.write || n.undeclared)
	switch {
	case wait != nil:
		return "", x.untilDecided(c, wait)
	case undecided || x.node.Arriving(n.slots):
		return resp.ErrSlotMoving, proceed
	case n.flags&command.OwnLocks != 0 && slices.ContainsFunc(n.slots, x.node.Moving):
		// MIGRATE takes no key out of a slot that moves as a whole.
		return resp.ErrSlotMoving, proceed
	}
	return "", proceed
}

// sentAway goes on with a request that another node serves. If one of its slots is just being
// granted to this one, it waits instead: the former owner may know of the grant already, and would
// send it back.
func (x *executor) sentAway(view *cluster.View, c *conn, n *need, redirect string) (string, verdict) {
	if !strings.HasPrefix(redirect, moved) && (redirect != resp.ErrCrossSlot || !view.CrossSlot()) {
		return redirect, proceed
	}
	wait := view.Expected(n.slots...)
	if wait == nil {
		wait, _ = view.Suspended(n.slots, false)
	}
	if wait != nil {
		return "", x.untilDecided(c, wait)
	}
	return redirect, proceed
}

// untilDecided has a request wait until it is known which node serves its slots.
func (x *executor) untilDecided(c *conn, wait <-chan struct{}) verdict {
	x.node.Cluster.Hurry()
	return c.until(wait)
}

// spokenFor returns the channel that a request has to wait for because others have a right to its
// keys.
func (x *executor) spokenFor(c *conn, n *need) <-chan struct{} {
	if wait := x.underWay(c, n); wait != nil {
		return wait
	}
	return x.reserved(c, n)
}
