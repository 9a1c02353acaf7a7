package policy

import (
	"cmp"
	"fmt"
	"slices"
)

// Purpose is the occasion for choosing a primary.
type Purpose int

const (
	// Election replaces a primary that has failed (election.go).
	Election Purpose = iota
	// Planned replaces a primary that could stay, so only a healthy replica qualifies.
	Planned
	// Requested is a planned failover to a replica that an operator has named. It overrides the
	// replica's configuration, and may be the choice between copies that differ.
	Requested
	// Shutdown replaces a primary that is stopping. An unhealthy replica is better than no primary.
	Shutdown
	// DiskFault replaces a primary with unhealthy storage by a strictly healthier replica.
	DiskFault
	// Recovery replaces a primary that an operator has declared lost. Any copy qualifies.
	Recovery
	// HungDisk replaces a primary that cannot hand over. It exits if a replica would be elected and
	// could serve, without waiting for that replica to catch up.
	HungDisk
)

// The reasons why a member is not promoted.
const (
	Down        Reason = "it is unreachable"
	Silent      Reason = "it did not report its health"
	Leaving     Reason = "it is to be removed or stopped"
	NoData      Reason = "it does not have its shard's data"
	Unlinked    Reason = "it is disconnected or still syncing"
	Behind      Reason = "it is not in the in-sync set"
	Lagging     Reason = "it lacks acknowledged writes"
	Unelectable Reason = "it is not in sync, or its data is too old"
	Unclean     Reason = "it may have lost writes in a power failure"
	NoFailover  Reason = "cluster-replica-no-failover or replica-priority 0 prevents its promotion"
	Unwilling   Reason = "it is not a candidate"
	Corrupt     Reason = "it reports corruption"
	Unwritable  Reason = "its disk is full or failing"
	NearlyFull  Reason = "its disk is nearly full"
	Repairing   Reason = "it is being repaired"
	Differs     Reason = "its data differs from another member's"
)

// Successor returns the ID of the best member to promote, or "" if there is none. See Rank.
func Successor(members []Member, p Purpose) (id string, refusals []Refusal) {
	ids, refusals := Rank(members, p)
	if len(ids) == 0 {
		return "", refusals
	}
	return ids[0], refusals
}

// Rank returns the IDs of the members that may be promoted, best first, and a refusal for each
// other candidate.
//
// A handover waits until its replica has caught up and has joined the in-sync set. Replicas that
// have reached the primary's Offset are therefore equally up to date. Read that offset before
// theirs, so that writes in flight do not override their priorities.
func Rank(members []Member, p Purpose) (ids []string, refusals []Refusal) {
	primary := primaryOf(members)
	var candidates []*Member
	for i := range members {
		m := &members[i]
		if m.Primary && p != Election {
			continue
		}
		if reason := p.refusal(members, primary, m); reason != "" {
			refusals = append(refusals, Refusal{m.ID, reason})
		} else {
			candidates = append(candidates, m)
		}
	}
	slices.SortFunc(candidates, func(a, b *Member) int {
		return cmp.Or(p.order(primary, a, b), cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.ID, b.ID))
	})
	for _, m := range candidates {
		ids = append(ids, m.ID)
	}
	return ids, refusals
}

// refusal returns the reason why m must not be promoted, or "".
func (p Purpose) refusal(members []Member, primary, m *Member) Reason {
	switch {
	case p == Election:
		return electionRefusal(members, m)
	case m.Down:
		return Down
	case m.Leaving:
		return Leaving
	case p == Requested: // the caller waits until the replica has synced
		return requestedRefusal(primary, m)
	case m.NoData:
		return NoData
	case p == Recovery:
		return ""
	case m.NoFailover:
		return NoFailover
	case p == HungDisk:
		return hungDiskRefusal(members, m)
	case m.Unlinked:
		return Unlinked
	case p == Shutdown:
		return ""
	case m.Silent:
		return Silent
	case p == DiskFault:
		return diskFaultRefusal(primary, m)
	}
	return healthRefusal(m)
}

// healthRefusal returns the reason why m could not serve its shard's data, or "".
func healthRefusal(m *Member) Reason {
	switch {
	case m.Repairing:
		return Repairing
	case m.Storage == StorageCorrupt:
		return Corrupt
	case m.Storage == StorageUnwritable:
		return Unwritable
	case m.Differs:
		return Differs
	}
	return ""
}

func requestedRefusal(primary, m *Member) Reason {
	switch {
	case m.Repairing:
		return Repairing
	case m.Storage == StorageCorrupt && primary.Storage != StorageCorrupt:
		return Corrupt
	}
	return ""
}

func diskFaultRefusal(primary, m *Member) Reason {
	switch {
	case m.Behind:
		return Behind
	case !m.Storage.Healthier(primary.Storage):
		return Reason(fmt.Sprintf("its storage is %s, and this node's is %s", m.Storage, primary.Storage))
	case m.NearlyFull && primary.Storage == StorageUnwritable:
		return NearlyFull
	case m.Differs && primary.Storage.Usable(): // clients would see other data, and gain nothing
		return Differs
	}
	return ""
}

func hungDiskRefusal(members []Member, m *Member) Reason {
	switch {
	case m.Silent:
		return Silent
	case !m.Storage.Usable():
		return Reason("its storage is " + m.Storage.String())
	case electionRefusal(members, m) != "":
		return Unelectable
	case m.Lagging:
		return Lagging
	}
	return ""
}

// order returns a negative number if a is the better candidate. Without the primary, the longest
// log comes first. A handover loses no writes, so health does.
func (p Purpose) order(primary, a, b *Member) int {
	switch p {
	case Election:
		return electionOrder(a, b)
	case Recovery:
		return cmp.Or(longestLogFirst(a, b), healthiestFirst(a, b), falseFirst(a.NoFailover, b.NoFailover))
	}
	return cmp.Or(
		healthiestFirst(a, b),
		cmp.Compare(min(b.Offset, primary.Offset), min(a.Offset, primary.Offset)),
		falseFirst(a.Behind, b.Behind),
	)
}

func longestLogFirst(a, b *Member) int {
	return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Offset, a.Offset))
}

func healthiestFirst(a, b *Member) int {
	return cmp.Or(
		falseFirst(!a.Storage.Usable(), !b.Storage.Usable()),
		falseFirst(a.Differs, b.Differs),
		falseFirst(a.Silent, b.Silent),
		cmp.Compare(a.Storage, b.Storage),
		falseFirst(a.Repairing, b.Repairing),
		falseFirst(a.NearlyFull, b.NearlyFull),
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
