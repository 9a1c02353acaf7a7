package policy

import (
	"cmp"
	"slices"
)

// An election ignores the health of storage, because the most recent data matters more. An
// unhealthy winner hands over afterwards. The primary is a candidate too.

// electionRefusal returns the reason why m cannot win an election, or "".
//
// A member that has restarted uncleanly may have lost acknowledged writes, so the others are
// preferred regardless of log length. Among unclean members, the best one is known only after every
// member of the in-sync set has made an offer.
func electionRefusal(members []Member, m *Member) Reason {
	switch {
	case m.Behind:
		return Behind
	case m.Down:
		return Down
	case m.NoData:
		return NoData
	case m.NoFailover && !m.Primary:
		return NoFailover
	case m.Unwilling:
		return Unwilling
	case m.Unclean && slices.ContainsFunc(members, func(o Member) bool { return !o.Behind && (o.Down || o.Unwilling) }):
		return Unclean
	}
	return ""
}

func electionOrder(a, b *Member) int {
	return cmp.Or(falseFirst(a.Unclean, b.Unclean), longestLogFirst(a, b))
}
