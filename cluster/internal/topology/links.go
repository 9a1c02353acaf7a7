package topology

import "github.com/cairndb/cairn/replication"

// Link returns the status of the replica's connection to this node, or nil if it has none.
func (n *Node) Link(links []replication.ReplicaStatus) *replication.ReplicaStatus {
	if link := newestLink(links, func(r *replication.ReplicaStatus) bool { return r.NodeID == string(n.ID) }); link != nil {
		return link
	}
	// After CLUSTER RESET HARD, an earlier release connects under its former ID until it restarts.
	return newestLink(links, func(r *replication.ReplicaStatus) bool {
		return r.Address == n.IP && r.Port != 0 && (r.Port == n.Port || r.Port == n.TLSPort)
	})
}

// newestLink ignores a previous connection, which may linger without acknowledged offsets.
func newestLink(links []replication.ReplicaStatus, match func(*replication.ReplicaStatus) bool) (newest *replication.ReplicaStatus) {
	for i := range links {
		r := &links[i]
		if match(r) && (newest == nil || r.Written > newest.Written || r.Written == newest.Written && r.Lag < newest.Lag) {
			newest = r
		}
	}
	return newest
}

// ReplicaStatus is like Node.Link, but returns nil unless the replica is streaming. n may be nil.
func ReplicaStatus(st replication.Status, n *Node) *replication.ReplicaStatus {
	if n == nil {
		return nil
	}
	if link := n.Link(st.Replicas); link != nil && link.State == replication.Online {
		return link
	}
	return nil
}

// Absent reports whether a replica has failed, or needs a full copy before it can stream the log.
func Absent(st replication.Status, n *Node) bool {
	return n == nil || n.Fail || ReplicaStatus(st, n) == nil && (n.Unsynced || n.Link(st.Replicas) != nil)
}
