package policy

import "slices"

// Erasure is the occasion for erasing a member's copy of its shard's data.
type Erasure int

const (
	// Departure is CLUSTER RESET SOFT or CLUSTER REPLICATE on a replica.
	Departure Erasure = iota
	// Removal is the removal of a member by a tool, which first replaces a primary that is Leaving,
	// and then waits until the remaining members have synced their logs.
	Removal
	// Migration is a replica's automatic move to another shard. No operator has asked for it, so
	// the shard must still survive the loss of its primary, a zone or a host.
	Migration
	// Retirement is the automatic move of a whole shard, whose primary has no slots or keys left.
	Retirement
)

// The reasons against an erasure, besides Down, NoData, Corrupt, Unwritable, Unlinked and Differs.
const (
	Ahead       Reason = "it has data that its primary has lost"
	Diverged    Reason = "it may have writes that a failover has left behind"
	IsPrimary   Reason = "it is the primary"
	LastReplica Reason = "no other replica could be promoted"
	LastZone    Reason = "the other copies are all in one availability zone"
	LastHost    Reason = "the other copies are all on one host"
)

// MayErase reports whether the copy of the member with an ID, which must exist, may be erased. Each
// refusal describes either that member or one that stays.
//
// Only the primary counts as a substitute. Without it, the other replicas may be far behind, or be
// leaving at the same time.
func MayErase(members []Member, id string, e Erasure) (ok bool, refusals []Refusal) {
	m := &members[slices.IndexFunc(members, func(m Member) bool { return m.ID == id })]
	refuse := func(of *Member, reason Reason) {
		if reason != "" {
			refusals = append(refusals, Refusal{of.ID, reason})
		}
	}
	switch {
	case m.Primary && e != Retirement && (e != Removal || !m.Leaving):
		refuse(m, IsPrimary)
	case m.Ahead:
		refuse(m, Ahead)
	case m.Diverged:
		refuse(m, Diverged)
	case m.Differs:
		refuse(m, Differs)
	case e == Retirement && m.Unlinked && !m.Down && !m.NoData: // it may turn out to be Ahead
		refuse(m, Unlinked)
	}
	if primary := primaryOf(members); e != Removal || !primary.Leaving {
		refuse(primary, e.substituteRefusal(primary, m))
	}
	staying := slices.DeleteFunc(slices.Clone(members), func(o Member) bool { return o.ID == id || o.Leaving || o.Down })
	switch e {
	case Removal:
		for _, o := range staying {
			if !o.Primary && o.Storage == StorageCorrupt && !m.Down && m.Storage != StorageCorrupt {
				refuse(&o, Corrupt)
			}
		}
	case Migration:
		refuse(m, migrationRefusal(staying, m))
	}
	return len(refusals) == 0, refusals
}

// substituteRefusal returns the reason why the primary's copy is no substitute for m's, or "".
func (e Erasure) substituteRefusal(primary, m *Member) Reason {
	switch {
	case primary.Down || primary.Silent:
		return Down
	case primary.NoData:
		return NoData
	case e == Retirement: // the primary has no keys to read
	case primary.Storage == StorageCorrupt:
		return Corrupt
	case e == Removal: // the tool verifies that the primary's log is on disk
	case primary.Storage == StorageDegraded && m.Storage == StorageOK: // the primary is to be repaired from m
		return Corrupt
	case primary.Storage == StorageUnwritable:
		return Unwritable
	}
	return ""
}

// migrationRefusal returns the reason why the staying members need m, or "".
func migrationRefusal(staying []Member, m *Member) Reason {
	current := slices.DeleteFunc(staying, func(o Member) bool {
		return !o.Primary && (o.Silent || o.NoData || o.Unlinked || o.Behind || healthRefusal(&o) != "")
	})
	if !slices.ContainsFunc(current, func(o Member) bool { return !o.Primary && (!o.NoFailover || m.NoFailover) }) {
		return LastReplica
	}
	switch {
	case confines(current, m, func(o *Member) string { return o.Zone }):
		return LastZone
	case confines(current, m, func(o *Member) string { return o.Host }):
		return LastHost
	}
	return ""
}

// confines reports whether m's departure takes a failure domain from its shard, and leaves fewer
// than two. The empty domain is unknown, and does not count.
func confines(staying []Member, m *Member, domainOf func(*Member) string) bool {
	domains := map[string]bool{}
	for i := range staying {
		domains[domainOf(&staying[i])] = true
	}
	delete(domains, "")
	return domainOf(m) != "" && !domains[domainOf(m)] && len(domains) < 2
}
