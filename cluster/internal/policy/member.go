// Package policy decides which member of a shard becomes its primary, and whether a member's copy
// of the data may be erased. Elections, shutdown, self-healing and the command-line tools all call
// it, so that they cannot disagree. Their intended differences are named by Purpose and Erasure.
//
// The package is pure: it reads no clock and does no I/O. Callers describe the members from the
// source that they have: offers, gossip, direct reports or INFO.
package policy

import "slices"

// Member describes a member of a shard. The zero value is a healthy replica that is in sync.
type Member struct {
	// ID is unique within the shard. The smallest one wins a tie.
	ID      string
	Primary bool
	// Down is set if the member is unreachable. Silent is set if it seems to be reachable, but has
	// not answered a request for its health.
	Down, Silent bool
	// Leaving is set if the member is about to be removed, or is shutting down.
	Leaving bool

	// NoData is set if the member has lost its data, or has not completed its first sync.
	NoData bool
	// Unlinked is set for a replica that does not stream its primary's log.
	Unlinked bool
	// Behind is set for a replica outside the in-sync set.
	Behind bool
	// Ahead is set for a replica with writes that its primary has lost.
	Ahead bool
	// Diverged is set for a replica with writes of an earlier primary that the current one may lack.
	// It saves them in a rollback file when it connects.
	Diverged bool
	// Lagging is set for a replica that lacks acknowledged writes which its primary can still send.
	Lagging bool
	// Unclean is set if a power failure may have removed acknowledged writes from the member's log.
	Unclean bool
	// Term and Offset are the end of the member's log.
	Term, Offset uint64

	Storage    Storage
	NearlyFull bool
	// Repairing is set while the member replaces its store.
	Repairing bool
	// Differs is set if a scrub has found that the member's data differs from another member's.
	// Either copy may be the correct one.
	Differs bool

	// NoFailover is set by cluster-replica-no-failover and by replica-priority 0.
	NoFailover bool
	// Unwilling is set if the member has declined to be a candidate in an election.
	Unwilling bool
	// Priority is replica-priority. The lowest value wins among equally up-to-date members.
	Priority uint64
	// Zone is availability-zone, or empty.
	Zone string
	// Host is cluster-host-label or else the IP address. It is empty if unknown.
	Host string
}

// DefaultPriority is assumed for a member that does not report its priority.
const DefaultPriority = 100

// primaryOf returns the primary, which is down if it is not among the members.
func primaryOf(members []Member) *Member {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.Primary }); i >= 0 {
		return &members[i]
	}
	return &Member{Primary: true, Down: true}
}

// A Reason describes the state of a member that prevents a promotion or an erasure.
type Reason string

func (r Reason) Error() string { return string(r) }

// A Refusal is a Reason and the member that it describes.
type Refusal struct {
	ID     string
	Reason Reason
}
