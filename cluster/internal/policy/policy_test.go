package policy

import (
	"slices"
	"testing"
)

// The tests enumerate shards, and check properties that do not restate the rules.

type trait func(*Member)

// flaws make a member worse. Each changes one field of the member that base returns.
var flaws = []trait{
	func(m *Member) { m.Down = true },
	func(m *Member) { m.Silent = true },
	func(m *Member) { m.NoData = true },
	func(m *Member) { m.Storage = max(m.Storage, StorageDegraded) },
	func(m *Member) { m.Storage = max(m.Storage, StorageCorrupt) },
	func(m *Member) { m.Storage = StorageUnwritable },
	func(m *Member) { m.Leaving = true },
	func(m *Member) { m.Unlinked = true },
	func(m *Member) { m.Behind = true },
	func(m *Member) { m.Unclean = true },
	func(m *Member) { m.Unwilling = true },
	func(m *Member) { m.NoFailover = true },
	func(m *Member) { m.NearlyFull = true },
	func(m *Member) { m.Repairing = true },
	func(m *Member) { m.Differs = true },
	func(m *Member) { m.Term = 1 },
	func(m *Member) { m.Offset = 1 },
	func(m *Member) { m.Priority = 3 },
}

var traits = append(slices.Clone(flaws),
	func(m *Member) { m.Ahead = true },
	func(m *Member) { m.Offset = 3 },
	func(m *Member) { m.Zone = "other" },
)

func base(id string) Member {
	return Member{ID: id, Primary: id == "p", Term: 2, Offset: 2, Priority: 2, Zone: "main"}
}

// states returns the distinct states of a member with at most limit traits.
func states(id string, limit int) []Member {
	all, seen := []Member{base(id)}, map[Member]bool{base(id): true}
	for from := 0; limit > 0; limit-- {
		level := all[from:]
		from = len(all)
		for _, parent := range level {
			for _, add := range traits {
				m := parent
				if add(&m); !seen[m] {
					all, seen[m] = append(all, m), true
				}
			}
		}
	}
	return all
}

// eachShard calls check with a primary and up to two replicas. Every combination of traits occurs,
// up to the given number for each member.
func eachShard(t *testing.T, check func(shard []Member) (violation string)) {
	for _, limits := range [][]int{{4}, {2, 2}, {1, 3}, {2, 1, 1}, {1, 2, 1}, {0, 2, 2}} {
		shard, choices := make([]Member, len(limits)), make([][]Member, len(limits))
		for i, limit := range limits {
			choices[i] = states("pab"[i:i+1], limit)
		}
		var fill func(i int)
		fill = func(i int) {
			if i < len(shard) {
				for _, shard[i] = range choices[i] {
					fill(i + 1)
				}
			} else if violation := check(shard); violation != "" {
				t.Fatalf("%s:\n%+v", violation, shard)
			}
		}
		fill(0)
	}
}

var purposes = map[string]Purpose{
	"Election": Election, "Planned": Planned, "Requested": Requested,
	"Shutdown": Shutdown, "DiskFault": DiskFault, "Recovery": Recovery,
}

func TestSuccessorProperties(t *testing.T) {
	t.Parallel()
	for name, p := range purposes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachShard(t, func(shard []Member) string { return checkRanking(shard, p) })
		})
	}
}

func checkRanking(shard []Member, p Purpose) string {
	ids, refusals := Rank(shard, p)
	reversed := slices.Clone(shard)
	slices.Reverse(reversed)
	if again, _ := Rank(reversed, p); !slices.Equal(ids, again) {
		return "the result depends on the order of the members"
	}
	var ranked []Member
	for _, id := range ids {
		ranked = append(ranked, shard[slices.IndexFunc(shard, func(m Member) bool { return m.ID == id })])
	}
	for _, m := range shard[1:] {
		refused := slices.ContainsFunc(refusals, func(r Refusal) bool { return r.ID == m.ID })
		if refused == slices.Contains(ids, m.ID) {
			return "a replica must be either ranked or refused"
		}
		if refused && m == base(m.ID) && (p != DiskFault || shard[0].Storage != StorageOK) {
			return "a flawless replica is refused"
		}
	}
	for _, m := range ranked {
		if violation := checkCandidate(shard[0], m, p) + checkWinner(shard[0], ranked[0], m, p); violation != "" {
			return violation
		}
	}
	return ""
}

func checkCandidate(primary, m Member, p Purpose) string {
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
	case p != Election && !operatorDecides && m.Unlinked:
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

// checkWinner compares the winner with another candidate.
func checkWinner(primary, w, m Member, p Purpose) string {
	handover := p != Election && p != Recovery
	twin := m
	if twin.ID, twin.Priority = w.ID, w.Priority; handover && min(m.Offset, w.Offset) >= primary.Offset {
		twin.Offset = w.Offset
	}
	switch {
	case twin == w && m.Priority < w.Priority:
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

// TestFlawsNeverHelp checks that a replica cannot win by becoming worse.
func TestFlawsNeverHelp(t *testing.T) {
	t.Parallel()
	rivals, losers := states("a", 1), states("b", 1)
	for name, p := range purposes {
		for _, primary := range states("p", 1)[:7] {
			for _, rival := range rivals {
				for _, loser := range losers {
					if id, _ := Successor([]Member{primary, rival, loser}, p); id == loser.ID {
						continue
					}
					for _, add := range flaws {
						shard := []Member{primary, rival, loser}
						// Corrupt and unwritable storage are different faults, of which neither is
						// worse.
						if add(&shard[2]); loser.Storage == StorageCorrupt {
							shard[2].Storage = StorageCorrupt
						}
						if id, _ := Successor(shard, p); id == loser.ID {
							t.Fatalf("%s: %+v loses, but wins in\n%+v", name, loser, shard)
						}
					}
				}
			}
		}
	}
}

func TestMayEraseProperties(t *testing.T) {
	t.Parallel()
	eachShard(t, func(shard []Member) string {
		if ok, _ := MayErase(shard, "p", Departure); ok {
			return "a primary erases its data"
		}
		if len(shard) == 1 {
			return ""
		}
		primary, m := shard[0], shard[1]
		departs, _ := MayErase(shard, m.ID, Departure)
		removed, _ := MayErase(shard, m.ID, Removal)
		migrates, _ := MayErase(shard, m.ID, Migration)
		readable := !primary.Down && !primary.Silent && !primary.NoData && primary.Storage != StorageCorrupt
		flawless := !slices.ContainsFunc(shard, func(o Member) bool { return o != base(o.ID) })
		switch {
		case (departs || removed) && (m.Ahead || m.Differs):
			return "data that no other member has is erased"
		case (departs || removed && !primary.Leaving) && !readable:
			return "no member is known to have all keys"
		case departs && m.Storage.Healthier(primary.Storage):
			return "the replica that should take over leaves"
		case removed && m == base(m.ID) && len(shard) == 3 && shard[2].Storage == StorageCorrupt && !shard[2].Down && !shard[2].Leaving:
			return "a corrupt replica stays instead of an intact one"
		case flawless && (!departs || !removed || migrates != (len(shard) == 3)):
			return "a spare copy is kept"
		case migrates && !departs:
			return "a node does what an operator may not"
		case migrates:
			return checkMigrated(primary, m, shard[2])
		}
		return ""
	})
}

func checkMigrated(primary, left, stays Member) string {
	if left.Zone != primary.Zone && stays.Zone == primary.Zone {
		return "the shard no longer survives the loss of a zone"
	}
	before, _ := Successor([]Member{primary, left}, Planned)
	if after, _ := Successor([]Member{primary, stays}, Planned); before != "" && after == "" || stays.Behind {
		return "the shard no longer survives the loss of its primary"
	}
	return ""
}
