package node

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// Redis Sentinel publishes an event for each change that it observes, and clients refresh their
// topology on them. A node derives the same events by comparing successive states of the sole
// shard. Each node publishes only to its own subscribers, as each Sentinel does.

// ReplicaHealth is the state of a replica in Sentinel's terms.
type ReplicaHealth struct {
	// Linked reports whether it receives the primary's log.
	Linked bool
	// Down reports whether clients must not read from it: it is unreachable, or has no data yet.
	Down bool
}

// ReplicaHealth returns the health of a replica in the view v. The replica itself and its primary
// know the state of the link directly; other nodes rely on gossip, which lags by about a second.
func (n *Node) ReplicaHealth(v *cluster.View, replica *cluster.Node) ReplicaHealth {
	linked, synced := !replica.Unlinked, !replica.Unsynced
	switch {
	case replica.Myself:
		link := n.Replication.Status().Link
		synced = v.Synced()
		linked = synced && link != nil && link.Up
	case replica.Primary == v.Self().ID:
		link := replica.Link(n.Replication.Status().Replicas)
		linked = link != nil && link.State == replication.Online
		synced = synced || linked
	}
	return ReplicaHealth{
		Linked: linked && replica.Connected && !replica.Fail,
		Down:   !synced || replica.Fail || replica.Suspected,
	}
}

// LinkDownTime returns how long ago this node first saw the replica without a link, or 0.
func (n *Node) LinkDownTime(replica slotmap.NodeID) time.Duration {
	if since := n.sentinel.Load().member(replica).unlinkedSince; !since.IsZero() {
		return time.Since(since)
	}
	return 0
}

// shardState is an immutable observation of a single-shard cluster.
type shardState struct {
	primary *cluster.Node
	quorum  int
	members []memberState // all nodes, in the order of the view
}

type memberState struct {
	node          *cluster.Node // nil in the state of an unknown node
	replica       bool
	down          bool // as a replica
	unlinkedSince time.Time
}

// member returns the state of a node. s may be nil.
func (s *shardState) member(id slotmap.NodeID) memberState {
	if s != nil {
		if i := slices.IndexFunc(s.members, func(m memberState) bool { return m.node.ID == id }); i >= 0 {
			return s.members[i]
		}
	}
	return memberState{}
}

// observeShard returns the state that follows last, or nil if no node owns all slots.
func (n *Node) observeShard(last *shardState) *shardState {
	v := n.View()
	primary := SolePrimary(v)
	if primary == nil {
		return nil
	}
	group, _, _ := n.Cluster.GroupStatus()
	s := &shardState{primary: primary, quorum: len(group.Voters)/2 + 1}
	for _, o := range v.Nodes() {
		m := memberState{node: o, replica: o.Primary == primary.ID}
		if m.replica {
			health := n.ReplicaHealth(v, o)
			m.down = health.Down
			if !health.Linked {
				if m.unlinkedSince = last.member(o.ID).unlinkedSince; m.unlinkedSince.IsZero() {
					m.unlinkedSince = time.Now()
				}
			}
		}
		s.members = append(s.members, m)
	}
	return s
}

// sentinelEvents formats the events of one service name.
type sentinelEvents struct {
	name    string
	publish func(channel, payload string)
}

// announce publishes the changes from one state to the next to this node's subscribers.
func (n *Node) announce(name string, from, to *shardState) {
	sentinelEvents{name, func(channel, payload string) {
		n.Hub.Deliver(pubsub.Publication{Channel: []byte(channel), Payload: []byte(payload)})
	}}.changes(from, to)
}

// changes publishes the events between two states, in Sentinel's order.
func (e sentinelEvents) changes(from, to *shardState) {
	primary := "master " + e.name + " " + sentinelAddress(from.primary)
	// The failure of the old primary and its replacement may arrive in the same view.
	if now := to.member(from.primary.ID).node; now != nil {
		e.toggle("sdown", isDown(from.primary), isDown(now), primary)
		if now.Fail {
			e.toggle("odown", from.primary.Fail, true, fmt.Sprintf("%s #quorum %d/%[2]d", primary, to.quorum))
		} else {
			e.toggle("odown", from.primary.Fail, false, primary)
		}
	}
	switched := sentinelAddress(from.primary) != sentinelAddress(to.primary)
	if switched {
		e.publish("+new-epoch", strconv.FormatUint(to.primary.Epoch, 10))
		e.publish("+failover-end", primary)
		e.publish(SwitchChannel, e.name+" "+sentinelAddress(from.primary)+" "+sentinelAddress(to.primary))
	}
	for _, m := range to.members {
		was := from.member(m.node.ID)
		if was.node != nil && sentinelAddress(was.node) != sentinelAddress(m.node) {
			was = memberState{}
		}
		if m.replica {
			address := net.JoinHostPort(DirectHost(m.node), strconv.Itoa(sentinelPort(m.node)))
			replica := e.instance("slave", address, m.node, to.primary)
			added := switched || !was.replica
			if added {
				e.publish("+slave", replica)
			}
			e.toggle("sdown", !added && was.down, m.down, replica)
		}
		if !m.node.Myself {
			sentinel := e.instance("sentinel", string(m.node.ID), m.node, to.primary)
			if was.node == nil {
				e.publish("+sentinel", sentinel)
			}
			e.toggle("sdown", was.node != nil && isDown(was.node), isDown(m.node), sentinel)
		}
	}
}

// toggle publishes +event when a condition starts to hold and -event when it stops.
func (e sentinelEvents) toggle(event string, before, after bool, payload string) {
	switch {
	case after && !before:
		e.publish("+"+event, payload)
	case before && !after:
		e.publish("-"+event, payload)
	}
}

// instance describes a replica or a Sentinel in an event.
func (e sentinelEvents) instance(kind, name string, n, primary *cluster.Node) string {
	return fmt.Sprintf("%s %s %s @ %s %s", kind, name, sentinelAddress(n), e.name, sentinelAddress(primary))
}

func isDown(n *cluster.Node) bool { return n.Fail || n.Suspected }
