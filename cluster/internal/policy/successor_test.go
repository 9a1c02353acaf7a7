package policy

import (
	"slices"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

// Rank makes two decisions: whether a member is a candidate, and which candidate wins. The tests
// check properties of both that do not restate the rules.

var (
	offer    = []trait{behind, down, unwilling}
	logState = []trait{unclean, term, offset, priority}
)

// twoReplicas declares the same traits for both replicas. The states in which a has the better
// priority are mirror images of the others.
func twoReplicas(primary []trait, replica ...trait) reads {
	return reads{"p": primary, "a": append(slices.Clone(replica), priority.first(2)), "b": append(replica, priority.first(1))}
}

// purposes declares the traits that decide whether replica a is a candidate, and whether it wins.
var purposes = map[string]struct {
	purpose          Purpose
	candidacy, order reads
}{
	"Election": {
		Election,
		reads{"p": offer, "a": {behind, down, unwilling, noData, noFailover, unclean}, "b": offer},
		reads{"p": logState, "a": logState, "b": logState},
	},
	"Planned": {
		Planned,
		reads{"a": {down, leaving, noData, noFailover, unlinked, silent, repairing, storage, differs}},
		twoReplicas([]trait{offset}, storage, nearlyFull, offset, behind),
	},
	"Requested": {
		Requested,
		reads{"p": {storage}, "a": {down, leaving, repairing, storage}},
		twoReplicas([]trait{storage, offset}, storage, differs, silent, nearlyFull, offset, behind),
	},
	"Shutdown": {
		Shutdown,
		reads{"a": {down, leaving, noData, noFailover, unlinked}},
		twoReplicas([]trait{offset}, storage, differs, silent, repairing, nearlyFull, offset, behind),
	},
	"DiskFault": {
		DiskFault,
		reads{"p": {storage}, "a": {down, leaving, noData, noFailover, unlinked, silent, behind, storage, nearlyFull, differs}},
		twoReplicas([]trait{storage, offset}, storage, differs, repairing, nearlyFull, offset),
	},
	"HungDisk": {
		HungDisk,
		reads{"p": offer, "a": {down, leaving, noData, noFailover, silent, storage, behind, unwilling, unclean, lagging}, "b": offer},
		twoReplicas([]trait{offset}, storage, differs, repairing, nearlyFull, offset),
	},
	"Recovery": {
		Recovery,
		reads{"a": {down, leaving, noData}},
		twoReplicas(nil, term.first(2), offset.first(2), storage, differs, silent, repairing, nearlyFull, noFailover),
	},
}

// primaryCandidacy declares the traits that decide whether the primary is a candidate.
func primaryCandidacy(p Purpose) reads {
	if p != Election {
		return nil
	}
	return reads{"p": {behind, down, unwilling, noData, unclean}, "a": offer, "b": offer}
}

func TestCandidates(t *testing.T) {
	t.Parallel()
	for name, c := range purposes {
		isCandidate := func(shard []Member, m *Member) (bool, string) {
			ids, violation := checkedRank(shard, c.purpose)
			return slices.Contains(ids, m.ID), violation
		}
		decision{subject: "a", reads: c.candidacy, monotonic: true, decide: isCandidate}.run(t, name+"/replica")
		decision{subject: "p", reads: primaryCandidacy(c.purpose), monotonic: true, decide: isCandidate}.run(t, name+"/primary")
	}
}

func TestWinner(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for name, c := range purposes {
		wins := func(shard []Member, m *Member) (bool, string) {
			ids, violation := checkedRank(shard, c.purpose)
			return slices.Index(ids, m.ID) == 0, violation
		}
		// A member that is no candidate ranks like an absent one.
		fixed := reads{"p": primaryCandidacy(c.purpose)["p"], "a": c.candidacy["a"], "b": c.candidacy["a"]}
		decision{subject: "a", reads: c.order, fixed: fixed, monotonic: true, decide: wins}.run(t, name)
	}
}

func checkedRank(shard []Member, p Purpose) (ids []string, violation string) {
	ids, refusals := Rank(shard, p)
	primary := primaryOf(shard)
	for i := range shard {
		m := &shard[i]
		refused := slices.ContainsFunc(refusals, func(r Refusal) bool { return r.ID == m.ID })
		if refused == slices.Contains(ids, m.ID) && (!m.Primary || p == Election) {
			return nil, "a member must be either ranked or refused"
		}
		if refused && *m == flawless(m.ID) && (p != DiskFault || primary.Storage != StorageOK) {
			return nil, "a flawless member is refused"
		}
	}
	for i, id := range ids {
		m := memberByID(shard, id)
		violation += checkCandidate(primary, m, p)
		for _, better := range ids[:i] {
			violation += checkWinner(primary, memberByID(shard, better), m, p)
		}
	}
	return ids, violation
}

func checkCandidate(primary, m *Member, p Purpose) string {
	operatorDecides := p == Requested || p == Recovery
	switch {
	case m.Down, m.NoData && p != Requested:
		return "a member that cannot serve the data is a candidate"
	case m.NoFailover && !m.Primary && !operatorDecides:
		return "an excluded replica is a candidate"
	case p == Election && (m.Behind || m.Unwilling):
		return "an election can lose old writes"
	case p != Election && (m.Primary || m.Leaving):
		return "the role stays on a member that must give it up"
	case p != Election && p != HungDisk && !operatorDecides && m.Unlinked:
		return "a handover waits for a replica that receives nothing"
	case p == Planned && (!m.Storage.Usable() || m.Differs || m.Repairing):
		return "an optional failover makes the service worse"
	case p == Requested && m.Storage == StorageCorrupt && primary.Storage.Usable():
		return "readable keys become unreadable"
	case p == DiskFault && (m.Storage >= primary.Storage || !m.Storage.Usable() || m.Silent):
		return "the role can move back and forth"
	}
	return ""
}

// checkWinner compares w with a candidate that ranks after it.
func checkWinner(primary, w, m *Member, p Purpose) string {
	handover := p != Election && p != Recovery
	twin := *m
	if twin.ID, twin.Priority = w.ID, w.Priority; handover && min(m.Offset, w.Offset) >= primary.Offset {
		twin.Offset = w.Offset
	}
	switch {
	case twin == *w && m.Priority < w.Priority:
		return "the priority does not decide between equals"
	case handover && m.Storage.Usable() && !w.Storage.Usable():
		return "a handover prefers a broken disk"
	case handover && m.Storage.Usable() && w.Differs && !m.Differs:
		return "a handover changes the data needlessly"
	case p == Election && w.Unclean && !m.Unclean:
		return "a log that may have lost its tail wins"
	case handover, p == Election && m.Unclean && !w.Unclean:
	case m.Term > w.Term, m.Term == w.Term && m.Offset > w.Offset:
		return "a longer log is discarded"
	}
	return ""
}
