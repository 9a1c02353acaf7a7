package policy

import (
	"slices"
	"testing"
)

func TestMayEraseProperties(t *testing.T) {
	t.Parallel()
	departure := reads{"p": {down, silent, noData, storage}, "a": {ahead, diverged, differs, storage}}
	stays := []trait{down, leaving, storage}
	for name, c := range map[string]struct {
		erasure          Erasure
		replica, primary reads
	}{
		"Departure": {Departure, departure, nil},
		"Migration": {Migration, departure, nil},
		"Retirement": {
			Retirement,
			reads{"p": {down, silent, noData}, "a": {ahead, diverged, differs, unlinked, down, noData}},
			reads{"p": {down, silent, noData, ahead, diverged, differs, unlinked}},
		},
		"Removal": {
			Removal,
			reads{"p": {down, silent, noData, storage, leaving}, "a": {ahead, diverged, differs, storage, down}, "b": stays},
			reads{"p": {ahead, diverged, differs, storage, down, leaving}, "a": stays, "b": stays},
		},
	} {
		hasSubstitute := func(shard []Member, m *Member) (bool, string) {
			ok, refusals := MayErase(shard, m.ID, c.erasure)
			if ok != (len(refusals) == 0) {
				return ok, "an erasure must be either allowed or refused"
			}
			if c.erasure == Migration { // TestMigrationKeepsRedundancy covers the other reasons
				ok = len(slices.DeleteFunc(refusals, losesRedundancy)) == 0
			}
			return ok, checkErasure(shard, m, c.erasure, ok)
		}
		decision{subject: "a", reads: c.replica, decide: hasSubstitute}.run(t, name+"/replica")
		decision{subject: "p", reads: c.primary, decide: hasSubstitute}.run(t, name+"/primary")
	}
}

func losesRedundancy(r Refusal) bool {
	return r.Reason == LastReplica || r.Reason == LastZone || r.Reason == LastHost
}

func allFlawless(shard []Member) bool {
	return !slices.ContainsFunc(shard, func(m Member) bool { return m != flawless(m.ID) })
}

func checkErasure(shard []Member, m *Member, e Erasure, erased bool) string {
	primary := primaryOf(shard)
	replaced := e == Removal && primary.Leaving
	readable := !primary.Down && !primary.Silent && !primary.NoData && (primary.Storage != StorageCorrupt || e == Retirement)
	staysCorrupt := func(o Member) bool { return o.Storage == StorageCorrupt && !o.Down && !o.Leaving }
	departs, _ := MayErase(shard, m.ID, Departure)
	switch {
	case !erased && !m.Primary && readable && allFlawless(shard):
		return "a spare copy is kept"
	case !erased:
	case m.Primary && !replaced && e != Retirement:
		return "a primary erases its data"
	case m.Ahead || m.Diverged || m.Differs:
		return "data that no other member has is erased"
	case !readable && !replaced:
		return "no member is known to have all keys"
	case (e == Departure || e == Migration) && m.Storage.Healthier(primary.Storage):
		return "the replica that should take over leaves"
	case e == Removal && !m.Down && m.Storage != StorageCorrupt && slices.ContainsFunc(shard, staysCorrupt):
		return "a corrupt member stays instead of an intact one"
	case e == Migration && !departs:
		return "a node does what an operator may not"
	}
	return ""
}

func TestMigrationKeepsRedundancy(t *testing.T) {
	t.Parallel()
	migrationAcross(zone, replicaFlaws...).run(t, "zones")
	migrationAcross(host, down).run(t, "hosts")
}

var replicaFlaws = []trait{down, leaving, silent, noData, unlinked, behind, repairing, storage, differs}

func migrationAcross(domain trait, flaws ...trait) decision {
	return decision{
		fixed:   reads{"a": {zone, host}, "p": {zone, host}, "b": append([]trait{zone, host}, replicaFlaws...)},
		subject: "a",
		reads: reads{
			"a": {noFailover, domain.first(2)},
			"p": {down, leaving, domain.first(3)},
			"b": append([]trait{noFailover, domain}, flaws...),
		},
		decide: func(shard []Member, m *Member) (bool, string) {
			switch _, refusals := MayErase(shard, m.ID, Migration); {
			case !slices.ContainsFunc(refusals, losesRedundancy):
				return true, checkMigrated(primaryOf(shard), m, memberByID(shard, "b"))
			case len(shard) == 3 && allFlawless(shard):
				return false, "a spare replica stays"
			}
			return false, ""
		},
	}
}

func checkMigrated(primary, left, stays *Member) string {
	if stays == nil {
		return "the last replica leaves"
	}
	apart := func(a, b *Member) bool {
		x, y := a.Zone+a.Host, b.Zone+b.Host // only one kind of domain is set
		return x != y && x != "" && y != ""
	}
	if (apart(left, primary) || apart(left, stays)) && !apart(primary, stays) {
		return "the shard no longer survives the loss of a zone or host"
	}
	before, _ := Successor([]Member{*primary, *left}, Planned)
	if after, _ := Successor([]Member{*primary, *stays}, Planned); before != "" && after == "" || stays.Behind {
		return "the shard no longer survives the loss of its primary"
	}
	return ""
}
