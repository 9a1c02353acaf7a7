package topology

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// ErrForeign is returned for the state of a node in another cluster.
var ErrForeign = errors.New("the remote node belongs to another cluster")

// CheckCluster returns ErrForeign if merging a state would join two clusters. Both have assigned
// all slots, so one would lose its slots, or two primaries would serve each key.
//
// Nodes that already know each other are one cluster, even if they have formed two Raft groups, and
// must keep exchanging states so that one group yields. It is not enough that this node knows the
// sender, which may have been reset and added to another cluster.
func (t *Table) CheckCluster(s *State) error {
	if t.Knows(s.Sender) && slices.ContainsFunc(s.Records, func(r Record) bool { return r.ID == t.self }) {
		return nil
	}
	if theirs := s.cluster(); theirs != "" {
		if ours := t.State().cluster(); ours != "" && ours != theirs {
			return fmt.Errorf("%w: its cluster ID is %s, and this node's is %s", ErrForeign, theirs, ours)
		}
	}
	return nil
}

// cluster returns the ID of the sender's cluster, or "" if there is none. A node that has yet to
// receive the Raft group's table already belongs to the cluster of its peers.
func (s *State) cluster() (id slotmap.NodeID) {
	for i := range s.Records {
		if r := &s.Records[i]; r.Group != "" && (id == "" || r.ID == s.Sender) {
			id = r.Group
		}
	}
	return id
}
