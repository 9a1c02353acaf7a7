package epoch

import (
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// StandbyRole is a cluster's role in a pair of an active cluster and its standby. Its values are
// persisted and must not change.
type StandbyRole byte

// The roles.
const (
	// RoleNone is the role of a cluster that has never been part of a pair.
	RoleNone StandbyRole = iota
	// RoleActive accepts the writes of clients.
	RoleActive
	// RoleFenced is an active cluster that has stopped accepting them, to become a standby.
	RoleFenced
	// RoleStandby accepts only the writes that copy its peer.
	RoleStandby
)

var standbyRoles = []string{RoleNone: "none", RoleActive: "active", RoleFenced: "fenced", RoleStandby: "standby"}

func (r StandbyRole) String() string { return standbyRoles[r] }

// ParseStandbyRole is the inverse of StandbyRole.String.
func ParseStandbyRole(name string) (StandbyRole, bool) {
	i := slices.Index(standbyRoles, name)
	return StandbyRole(max(i, 0)), i >= 0
}

// RejectsClients reports whether a cluster with the role rejects the writes of clients.
func (r StandbyRole) RejectsClients() bool { return r >= RoleFenced }

// Standby is a cluster's standby record. It is part of the table, so a primary has applied it
// before its next lease. Release 1.0.0-rc.1 reads only tables whose record is the zero value.
type Standby struct {
	Role StandbyRole
	// Peer is the ID of the other cluster.
	Peer slotmap.NodeID
	// Term orders the two clusters' records: it rises whenever the pair's active cluster changes.
	Term uint64
	// Generation counts the changes of this record. Each change fences the earlier writers.
	Generation uint64
}

func (t *Table) setStandby(r *Request) Result {
	switch s := r.Standby; {
	case s.Role == RoleNone || s.Peer == "" || s.Peer == t.Cluster:
		return Result{Outcome: Malformed}
	case s.Generation != t.Standby.Generation+1:
		return Result{Outcome: Stale}
	}
	t.Standby = r.Standby
	return Result{}
}

// append appends role(1) peer(20) term generation (uvarints).
func (s Standby) append(b []byte) []byte {
	b = s.Peer.Append(append(b, byte(s.Role)))
	return binary.AppendUvarint(binary.AppendUvarint(b, s.Term), s.Generation)
}

func (d *decoder) standby() Standby {
	s := Standby{Role: StandbyRole(d.Byte()), Peer: d.id(), Term: d.Uvarint(), Generation: d.Uvarint()}
	if s.Role == RoleNone || s.Role > RoleStandby {
		d.Fail()
	}
	return s
}
