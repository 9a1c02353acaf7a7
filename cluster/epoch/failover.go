package epoch

import (
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Offer is a member's response when its shard needs a new primary.
type Offer struct {
	Node slotmap.NodeID
	// Willing is set if the node may be promoted and has promised to accept nothing more from a
	// primary of the old epoch or an earlier one.
	Willing bool
	// Unclean is set if the node's machine lost power, so its log may lack the most recent writes
	// that it acknowledged.
	Unclean bool
	// Term and Offset are the end of the node's log. Logs are compared by term first.
	Term, Offset uint64
	// Priority breaks ties between equal logs. The lower value wins (replica-priority).
	Priority uint64
}

// best returns the member to promote among those that responded, or "" if there is none.
func best(s *Shard, offers map[slotmap.NodeID]Offer) slotmap.NodeID {
	members := make([]policy.Member, len(s.Members))
	for i, id := range s.Members {
		o, offered := offers[id]
		members[i] = policy.Member{
			ID: string(id), Primary: id == s.Primary, Down: !offered, Behind: !s.Eligible(id), Unwilling: !o.Willing,
			Unclean: s.Strict && o.Unclean, Term: o.Term, Offset: o.Offset, Priority: o.Priority,
		}
	}
	id, _ := policy.Successor(members, policy.Election)
	return slotmap.NodeID(id)
}

// Step is an action requested by a Failover. Exactly one field is set.
type Step struct {
	// Agree is a voter to ask whether the old primary may be replaced.
	Agree slotmap.NodeID
	// Offer is a member to ask for its offer.
	Offer slotmap.NodeID
	// Grant is the member to propose as primary.
	Grant slotmap.NodeID
	// GiveUp is set if no member can currently be promoted.
	GiveUp bool
}

// Failover is the state machine that replaces one shard's primary. First a quorum of voters agrees
// that the lease has expired. Then the members report their log positions and promise to reject the
// old primary. Finally the best member is granted the role. Failover reads no clock and does no
// I/O.
type Failover struct {
	shard    *Shard
	voters   []slotmap.NodeID
	grace    time.Duration
	deadline time.Duration

	askAt   map[slotmap.NodeID]time.Duration // when to ask again
	agreed  map[slotmap.NodeID]bool
	offers  map[slotmap.NodeID]Offer
	offered time.Duration // when members were first asked
	phase   phase
}

type phase int

const (
	agreeing phase = iota
	offering
	done
)

// NewFailover starts replacing the shard's primary. grace is how long to wait for unresponsive
// members once others have responded, and is also the retry interval.
func NewFailover(t *Table, shard *Shard, grace, timeout, now time.Duration) *Failover {
	return &Failover{
		shard: shard, voters: t.Voters, grace: grace, deadline: now + timeout,
		askAt: make(map[slotmap.NodeID]time.Duration), agreed: make(map[slotmap.NodeID]bool), offers: make(map[slotmap.NodeID]Offer),
	}
}

// Agreed records a voter's response. wait is the time left on the old primary's lease at that
// voter, or 0 if the voter agrees.
func (f *Failover) Agreed(now time.Duration, voter slotmap.NodeID, wait time.Duration) {
	if f.phase != agreeing || !slices.Contains(f.voters, voter) {
		return
	}
	if wait > 0 {
		f.askAt[voter] = now + wait
		return
	}
	f.agreed[voter] = true
	if len(f.agreed) >= majority(len(f.voters)) {
		f.phase, f.offered = offering, now
		clear(f.askAt)
	}
}

// Offered records a member's offer, replacing any earlier one.
func (f *Failover) Offered(o Offer) {
	if f.phase == offering && f.shard.Has(o.Node) {
		f.offers[o.Node] = o
	}
}

// Steps returns the actions to take now. Call it after every response and at the time returned by
// Wake.
func (f *Failover) Steps(now time.Duration) []Step {
	var steps []Step
	switch {
	case f.phase == agreeing && now < f.deadline:
		for _, v := range f.due(now, f.voters) {
			steps = append(steps, Step{Agree: v})
		}
	case f.phase == offering && f.decided(now):
		f.phase = done
		if id := best(f.shard, f.offers); id != "" {
			return []Step{{Grant: id}}
		}
		return []Step{{GiveUp: true}}
	case f.phase == offering:
		for _, m := range f.due(now, f.shard.Members) {
			steps = append(steps, Step{Offer: m})
		}
	case f.phase == agreeing:
		f.phase = done
		return []Step{{GiveUp: true}}
	}
	return steps
}

// answered reports whether a node need not be asked again in this phase. An unwilling member may
// yet learn that its copy is recent enough.
func (f *Failover) answered(id slotmap.NodeID) bool {
	if f.phase == agreeing {
		return f.agreed[id]
	}
	return f.offers[id].Willing
}

// due returns the nodes that have not responded and are due to be asked or asked again.
func (f *Failover) due(now time.Duration, ids []slotmap.NodeID) []slotmap.NodeID {
	var out []slotmap.NodeID
	for _, id := range ids {
		if at, asked := f.askAt[id]; !f.answered(id) && (!asked || now >= at) {
			f.askAt[id] = now + f.grace
			out = append(out, id)
		}
	}
	return out
}

// decided reports whether to stop waiting, because no better offer can arrive or time is up.
func (f *Failover) decided(now time.Duration) bool {
	missing := 0
	for _, m := range f.shard.Members {
		if _, ok := f.offers[m]; !ok && f.shard.Eligible(m) && m != f.shard.Primary {
			missing++
		}
	}
	switch {
	case now >= f.deadline:
		return true
	case now < f.offered+f.grace:
		// A restarted primary has the longest log, but usually the primary is dead, so do not wait
		// if only the primary's offer is missing.
		return missing == 0 && best(f.shard, f.offers) != ""
	default:
		return best(f.shard, f.offers) != ""
	}
}

// Wake returns the time at which Steps must be called next if no response arrives.
func (f *Failover) Wake(now time.Duration) time.Duration {
	at := f.deadline
	for id, t := range f.askAt {
		if !f.answered(id) {
			at = min(at, t)
		}
	}
	if grace := f.offered + f.grace; f.phase == offering && now < grace {
		at = min(at, grace)
	}
	return at
}
