package topology

import (
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Failure detection has two steps, as in Redis (Redis Cluster spec, "Failure detection"):
//
//   - A node locally suspects a peer (fail?) that has not responded for the node timeout.
//   - The peer has failed (fail) when this node suspects it and a majority of the slot owners have
//     reported it as suspect within two node timeouts.
//
// A node whose port refuses connections is suspected immediately, because its process is gone. It
// may be restarting, so it is still marked as failed only after the node timeout.
//
// Suspicions are gossiped in the suspecting node's record and repeated while they last, so the
// reports of a node that has itself failed expire. Both flags are cleared when the peer responds.
// Only slot owners, whose reports count, publish their suspicions. Every record is sent to all
// nodes, so in a large cluster one dead node would otherwise cause excessive traffic.

// liveness is this node's view of a peer's health.
type liveness struct {
	// disowns is set if the node has responded that it does not know this one, and has answered no
	// probe since.
	disowns bool
	// gossipAlive is set if gossip reaches the peer. Otherwise silentSince is when it last did.
	gossipAlive bool
	silentSince int64
	lastAnswer  int64
	suspected   bool // unresponsive for the node timeout
	connRefused bool // its port refuses connections
	failed      bool
	// reports maps each node that suspects this peer to the time of its report.
	reports map[slotmap.NodeID]int64
}

func newLiveness(now int64) liveness {
	return liveness{silentSince: now, reports: make(map[slotmap.NodeID]int64)}
}

const reportWindow = 2 // node timeouts

// recordReports records which nodes the author of a new record suspects.
func (t *Table) recordReports(sender *peer, now int64) {
	for id, p := range t.peers {
		if id == t.self || id == sender.ID {
			continue
		}
		if slices.Contains(sender.Suspects, id) {
			p.reports[sender.ID] = now
		} else {
			delete(p.reports, sender.ID)
		}
	}
}

// Observe applies the list of peers that gossip reaches. All other peers have been silent since the
// given time. reached is set if some peer has just become reachable.
func (t *Table) Observe(alive map[slotmap.NodeID]bool, silentSince, now int64) (changed, reached bool) {
	for id, p := range t.peers {
		switch {
		case alive[id] && !p.connRefused && (!p.gossipAlive || p.stored && t.Formed()):
			t.answered(id, now)
			changed, reached = true, true
		case !alive[id] && p.gossipAlive:
			t.silent(id, silentSince)
			changed = true
		}
	}
	return changed, reached
}

// ProbeAnswered records that a peer has responded to a probe.
func (t *Table) ProbeAnswered(id slotmap.NodeID, now int64) {
	if p := t.peers[id]; p != nil {
		p.lastAnswer, p.disowns = now, false
	}
}

// Down reports whether a node is unknown, has failed, or refuses connections.
func (t *Table) Down(id slotmap.NodeID) bool {
	p := t.peers[id]
	return p == nil || p.failed || p.connRefused
}

// FailureReports returns the number of other nodes that report a node as unreachable. ok is false
// if the node is unknown.
func (t *Table) FailureReports(id slotmap.NodeID) (n int, ok bool) {
	if p := t.peers[id]; p != nil {
		return len(p.reports), true
	}
	return 0, false
}

// answered records that gossip reaches a peer. With a Raft group, nothing depends on the peer's
// claims, so this also confirms its record. Without one, confirmation requires a state exchange.
func (t *Table) answered(id slotmap.NodeID, now int64) {
	if p := t.peers[id]; p != nil && id != t.self {
		p.gossipAlive, p.lastAnswer = true, now
		p.stored = p.stored && !t.Formed()
	}
}

// silent records that gossip has not reached a peer since the given time.
func (t *Table) silent(id slotmap.NodeID, since int64) {
	if p := t.peers[id]; p != nil && p.gossipAlive {
		p.gossipAlive, p.silentSince = false, max(since, p.lastAnswer)
	}
}

// Refused records whether a peer's port refuses connections, and reports whether that changed.
func (t *Table) Refused(id slotmap.NodeID, refused bool, now int64) bool {
	p := t.peers[id]
	if p == nil || id == t.self || p.connRefused == refused {
		return false
	}
	p.connRefused = refused
	if refused {
		t.silent(id, now)
	}
	return true
}

// detect updates every peer's failure state and reports whether anything changed.
func (t *Table) detect(now int64) (changed bool) {
	timeout := t.set.NodeTimeout.Milliseconds()
	counts := t.slotOwners()[t.self]
	var suspects []slotmap.NodeID
	// Once all suspects are marked as failed, the report is repeated rarely, because only newly
	// started nodes need it.
	reportInterval := 3 * timeout / 2
	for _, id := range t.ids() {
		p := t.peers[id]
		if id == t.self {
			continue
		}
		suspected := !p.gossipAlive && now-p.silentSince >= timeout
		if counts && (suspected || p.connRefused) {
			suspects = append(suspects, id)
			if !p.failed {
				reportInterval = timeout / 2
			}
		}
		changed = changed || suspected != p.suspected
		p.suspected = suspected
	}
	me := t.me()
	if !slices.Equal(me.Suspects, suspects) || len(suspects) > 0 && now-t.up.reported >= reportInterval {
		me.Suspects, t.up.reported, changed = suspects, now, true
		t.touch()
	}
	return t.agree() || changed
}

// agree decides which peers have failed.
func (t *Table) agree() (changed bool) {
	owners := t.slotOwners()
	for _, p := range t.peers {
		failed := p.suspected && (p.failed || t.countReports(p, owners) > len(owners)/2)
		if failed != p.failed {
			p.failed, changed = failed, true
		}
	}
	return changed
}

// countReports returns the number of slot owners that suspect p, including this node.
func (t *Table) countReports(p *peer, owners map[slotmap.NodeID]bool) int {
	n := 0
	if owners[t.self] && p.suspected {
		n++
	}
	for id := range p.reports {
		if owners[id] {
			n++
		}
	}
	return n
}

// expireReports removes reports that are older than the window or come from unknown nodes.
func (t *Table) expireReports(now int64) {
	window := reportWindow * t.set.NodeTimeout.Milliseconds()
	for _, p := range t.peers {
		for id, at := range p.reports {
			if now-at > window || t.peers[id] == nil {
				delete(p.reports, id)
			}
		}
	}
}

// slotOwners returns the nodes that own slots. Only their failure reports count.
func (t *Table) slotOwners() map[slotmap.NodeID]bool { return t.owners.Owners() }
