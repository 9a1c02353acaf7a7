package topology

import (
	"iter"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// When a large cluster forms or restarts, contacting every node from every other would take
// quadratic work. Instead, one responsive node introduces all nodes to each other at once. Nodes
// that are still unresponsive after the introduction period are then contacted one at a time.
const (
	// SmallClusterSize is the largest cluster in which every node contacts all others directly.
	SmallClusterSize = 16
	// maxIntroduction limits the introduction period, in milliseconds.
	maxIntroduction = 5000
)

// SizeFactor returns the cluster size in multiples of SmallClusterSize, but at least 1. The
// intervals of periodic all-to-all work are multiplied by it.
func (v *View) SizeFactor() int64 { return max(1, int64(len(v.nodes)/SmallClusterSize)) }

// Contact specifies how this node should get in contact with a peer.
type Contact uint8

const (
	// InContact means that the peer responds and has confirmed its record.
	InContact Contact = iota
	// ContactByIntroduction means that a responsive node should introduce the peer.
	ContactByIntroduction
	// ContactNow means that this node should contact the peer directly.
	ContactNow
	// ContactInTurn is like ContactNow, but for one peer at a time.
	ContactInTurn
)

// Contacts yields all other nodes, in random order, and how to contact each.
func (t *Table) Contacts(now int64) iter.Seq2[slotmap.NodeID, Contact] {
	return func(yield func(slotmap.NodeID, Contact) bool) {
		large := len(t.peers) > SmallClusterSize && t.RandomResponsive() != ""
		introduction := min(maxIntroduction, t.set.NodeTimeout.Milliseconds()/4)
		for id, p := range t.peers {
			method := ContactInTurn
			switch {
			case id == t.self:
				continue
			case p.gossipAlive && !p.stored:
				method = InContact
			case large && (!p.stored || t.Formed()) && now < p.created+introduction:
				method = ContactByIntroduction
			case !large || !t.Formed():
				method = ContactNow
			}
			if !yield(id, method) {
				return
			}
		}
	}
}

// Responds reports whether gossip reaches a peer.
func (t *Table) Responds(id slotmap.NodeID) bool {
	p := t.peers[id]
	return p != nil && p.gossipAlive
}

// RandomResponsive returns a random peer that gossip reaches, or "" if there is none.
func (t *Table) RandomResponsive() slotmap.NodeID {
	for id, p := range t.peers { // in random order
		if id != t.self && p.gossipAlive {
			return id
		}
	}
	return ""
}

// InMinority reports whether this node reaches at most half of the known nodes.
func (t *Table) InMinority() bool {
	reached := 1
	for id, p := range t.peers {
		if id != t.self && p.gossipAlive {
			reached++
		}
	}
	return len(t.peers) > 1 && 2*reached <= len(t.peers)
}

// Watched returns the peers whose exit this node must detect immediately. In a large cluster,
// voters watch all nodes because they decide on failovers, and other nodes watch their own shard. A
// peer that refuses connections is watched until it accepts them again.
func (t *Table) Watched() map[slotmap.NodeID]bool {
	all := len(t.peers) <= SmallClusterSize || t.Formed() && slices.Contains(t.grants.Voters, t.self)
	shard, watched := t.ShardOf(t.self), make(map[slotmap.NodeID]bool)
	for id, p := range t.peers {
		if id != t.self && (all || p.connRefused || shard != nil && shard.Has(id)) {
			watched[id] = true
		}
	}
	return watched
}
