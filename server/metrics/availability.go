package metrics

import (
	"cmp"
	"net"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/resp"
)

// Service discovery drops the target of a node that is gone, so only the remaining nodes can report
// its loss. These metrics are states, so that an alert does not depend on client traffic.
var (
	clusterInfo     = gauge("cairn_cluster_info", "Always 1; absent until the cluster has a Raft group", "cluster_id")
	peerUnreachable = gauge("cairn_cluster_peer_unreachable", "1 for each of up to 16 members that do not respond on the cluster bus", "cluster_id", "peer_id", "peer")
	slotsOpen       = gauge("cairn_cluster_slots_open", "1 while a slot is open for a key-by-key migration")
	shardReplicas   = gauge("cairn_shard_replicas", "On a primary with slots: its replicas, in a cluster including those that are down", "cluster_id")
	liveReplicas    = gauge("cairn_shard_live_replicas", "On a primary with slots: in-sync replicas that have responded in the last 5 seconds", "cluster_id")
	tooFewReplicas  = gauge("cairn_shard_too_few_replicas", "On a primary with slots: 1 while replication-acks or min-replicas-to-write makes writes fail", "cluster_id")
)

const (
	// maxUnreachablePeers keeps a large outage from creating a quadratic number of series.
	maxUnreachablePeers = 16
	// maxLiveLag allows for late acknowledgements, which an idle replica sends twice a second.
	maxLiveLag = 5 * time.Second
)

func (s *scrape) membership() {
	id, view := s.text("cluster_id"), s.node.View()
	if id == "" || view.Exclusion() != "" { // an excluded node's list of members is obsolete
		return
	}
	s.add(clusterInfo, 1, id)
	importing, migrating := view.Open()
	s.add(slotsOpen, boolValue(importing || migrating))
	listed := 0
	for _, n := range view.Nodes() {
		// A node that is cut off suspects all others, but its view is then down.
		if (n.Fail || n.Suspected && view.Up()) && !n.Myself && listed < maxUnreachablePeers {
			listed++
			port := strconv.Itoa(cmp.Or(n.Port, n.TLSPort))
			s.add(peerUnreachable, 1, id, string(n.ID), net.JoinHostPort(cmp.Or(n.Hostname, n.IP), port))
		}
	}
}

func (s *scrape) redundancy() {
	n, view := s.node, s.node.View()
	if n.Store.Following() || view.Enabled() && len(view.Self().Slots) == 0 {
		return
	}
	id := s.text("cluster_id")
	known, live := s.countReplicas(view)
	s.add(shardReplicas, float64(known), id)
	s.add(liveReplicas, float64(live), id)
	s.add(tooFewReplicas, boolValue(live < n.Config.ReplicationAcks() || n.Replication.WriteRejection() == resp.ErrNoReplicas), id)
}

// countReplicas counts a primary's replicas. In a cluster, only members count: a forgotten node can
// still replicate, but neither acknowledges writes nor is promoted.
func (s *scrape) countReplicas(view *cluster.View) (known, live int) {
	links := s.node.Replication.Status().Replicas
	if !view.Enabled() {
		return len(links), s.node.Replication.GoodReplicas(maxLiveLag)
	}
	members := view.Replicas(view.Self().ID)
	for _, m := range members {
		if l := m.Link(links); l != nil && l.State == replication.Online && l.Lag <= maxLiveLag && s.node.Replication.Acks().Counts(l.NodeID) {
			live++
		}
	}
	return len(members), live
}
