package topology

import "github.com/cairndb/cairn/replication"

// Link returns the status of the replica's connection to this node, or nil if it has none. It
// ignores a previous connection, which may linger without acknowledged offsets.
func (n *Node) Link(links []replication.ReplicaStatus) (newest *replication.ReplicaStatus) {
	for i := range links {
		r := &links[i]
		if r.NodeID == string(n.ID) && (newest == nil || r.Written > newest.Written || r.Written == newest.Written && r.Lag < newest.Lag) {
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
