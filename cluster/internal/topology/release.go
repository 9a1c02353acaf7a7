package topology

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// A node of a release before 1.0.0-rc.1 follows other rules for formation, elections and migration.
// It cannot join, and its states are not merged. If it is a member already, it stays in the table,
// so that operators can see and remove it, but it gets no streams.

// ErrOldRelease is returned for a node that cannot be in a cluster with this one.
var ErrOldRelease = errors.New("runs a release before 1.0.0-rc.1, which cannot be in a cluster with this one")

// oldestMaxFormat is the MaxFormat of release 1.0.0-rc.1. All earlier releases have a lower one.
const oldestMaxFormat = 4

// oldRelease reports whether a release before 1.0.0-rc.1 has created the record. A record from
// nodes.conf has no version, and its node may have been upgraded since.
func (r *Record) oldRelease() bool { return r.Version != 0 && r.MaxFormat < oldestMaxFormat }

func oldReleaseError(id slotmap.NodeID, ip string, port int) error {
	return fmt.Errorf("node %s (%s) %w", id, net.JoinHostPort(ip, strconv.Itoa(port)), ErrOldRelease)
}

// CheckRelease returns ErrOldRelease, with the node's ID and address, if the node is too old.
func (n *Node) CheckRelease() error {
	if n.oldRelease {
		return oldReleaseError(n.ID, n.IP, cmp.Or(n.Port, n.TLSPort))
	}
	return nil
}

// CheckRelease is like Node.CheckRelease for the sender.
func (s *State) CheckRelease() error {
	if r := s.senderRecord(); r != nil && r.oldRelease() {
		return oldReleaseError(r.ID, r.IP, cmp.Or(r.Port, r.TLSPort))
	}
	return nil
}

func (s *State) senderRecord() *Record {
	for i := range s.Records {
		if s.Records[i].ID == s.Sender {
			return &s.Records[i]
		}
	}
	return nil
}

// MergeSender merges only the sender's record of a state that has failed CheckRelease, and only if
// the sender is a member. It returns the IDs of the updated records.
func (t *Table) MergeSender(s *State, now int64) (updated []slotmap.NodeID) {
	return t.MergeRelayed([]RelayedRecord{{Record: *s.senderRecord(), By: s.Sender}}, now)
}
