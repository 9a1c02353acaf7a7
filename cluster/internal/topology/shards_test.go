package topology

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// covered returns the table of node a, which shares all slots with b. c replicates b. All nodes are
// responsive.
func covered(t *testing.T) *Table {
	t.Helper()
	tab := New(Record{ID: digitID("a"), Epoch: 1, Shard: digitID("1"), Slots: ranges("0-8191")}, Settings{NodeTimeout: short}, 0)
	tab.grouped = true
	for _, r := range []Record{
		{ID: digitID("b"), Epoch: 2, Shard: digitID("2"), Slots: ranges("8192-16383"), Version: 1, BusPort: 1, ClaimsFrozen: true},
		{ID: digitID("c"), Shard: digitID("2"), Primary: digitID("b"), Version: 1, BusPort: 1, ClaimsFrozen: true},
	} {
		if !tab.accept(&r, 0) {
			t.Fatal("record was not accepted")
		}
		tab.answered(r.ID, 0)
	}
	tab.Recompute(0)
	return tab
}

// formedTable is like covered, after the Raft group has adopted the claims.
func formedTable(t *testing.T) *Table {
	t.Helper()
	tab := covered(t)
	founders, ok := tab.Founders()
	if !ok {
		t.Fatal("no founders")
	}
	g, err := epoch.Form(digitID("f"), founders)
	if err != nil {
		t.Fatal(err)
	}
	tab.Learn(g, 0)
	return tab
}

func TestFreezeClaims(t *testing.T) {
	t.Parallel()
	tab := covered(t)
	if !tab.me().ClaimsFrozen || !tab.FormationPending() {
		t.Error("all slots are covered, but the node may still change its claims")
	}
	if err := UnlessFrozen(func(*Table, int64) error { return nil })(tab, 0); err != ErrClaimsFrozen {
		t.Error(err)
	}
	version := tab.me().Version
	tab.Recompute(0)
	if tab.me().Version != version {
		t.Error("a repeated Recompute changed the record version")
	}
	tab.ban(digitID("b"), 0)
	if tab.me().ClaimsFrozen || tab.FormationPending() {
		t.Error("slots are unassigned, but the node may not claim them")
	}

	lone := New(Record{ID: digitID("a"), Slots: ranges("0-16383")}, Settings{NodeTimeout: short}, 0)
	lone.grouped = true
	if lone.Recompute(0); lone.me().ClaimsFrozen {
		t.Error("a single node froze its claims")
	}
	without := covered(t)
	without.grouped = false
	if without.Recompute(0); without.me().ClaimsFrozen {
		t.Error("a node without Raft support froze its claims")
	}
	if tab := formedTable(t); tab.me().ClaimsFrozen || tab.FormationPending() {
		t.Error("claims remain frozen after the Raft group formed")
	}
}

func TestFounders(t *testing.T) {
	t.Parallel()
	all, ok := covered(t).Founders()
	if !ok || len(all) != 2 || all[0].Primary != digitID("a") || all[1].Primary != digitID("b") ||
		!slices.Equal(all[1].Replicas, []slotmap.NodeID{digitID("c")}) || !slices.Equal(all[1].Slots, ranges("8192-16383")) {
		t.Errorf("%v %+v", ok, all)
	}
	for name, invalidate := range map[string]func(*Table){
		"no shard":                 func(t *Table) { t.peers[digitID("b")].Shard = "" },
		"shard with two primaries": func(t *Table) { t.peers[digitID("b")].Shard = digitID("1") },
		"uncovered":                func(t *Table) { t.peers[digitID("b")].Slots = nil; t.Recompute(0) },
	} {
		tab := covered(t)
		if invalidate(tab); func() bool { _, ok := tab.Founders(); return ok }() {
			t.Errorf("%s: got founders, want none", name)
		}
	}
}

// A new table from the Raft group overrides all records.
func TestLearn(t *testing.T) {
	t.Parallel()
	tab := formedTable(t)
	a, b, c := digitID("a"), digitID("b"), digitID("c")
	if me := tab.me(); me.Group != digitID("f") || me.ClaimsFrozen {
		t.Errorf("%+v", me.Record)
	}
	tab.peers[b].Slots, tab.peers[b].Epoch = ranges("0-16383"), 99
	tab.Recompute(0)
	if tab.owners.Owner(0) != a || !slices.Equal(tab.me().Slots, ranges("0-8191")) || tab.epochOf(tab.peers[b]) != 2 {
		t.Error("a gossip record overrode the Raft group's table")
	}
	if tab.PrimaryOf(c) != b || tab.isReplica(b) || tab.shardID(tab.peers[c]) != digitID("2") {
		t.Error("unexpected roles")
	}
	if err := UnlessFrozen(func(*Table, int64) error { return nil })(tab, 0); err != ErrClaimsFrozen {
		t.Error("claim while frozen returned an unexpected result:", err)
	}
}

// TestGrantEndsImport checks that a grant clears a slot's marks, even if the node learns of it only
// after a restart.
func TestGrantEndsImport(t *testing.T) {
	t.Parallel()
	tab := covered(t)
	founders, _ := tab.Founders()
	g, err := epoch.Form(digitID("f"), founders)
	if err != nil {
		t.Fatal(err)
	}
	// This is the nodes.conf of a node that has since been granted slot 5 and is importing another
	// slot.
	tab.importing[5], tab.importing[9000] = digitID("b"), digitID("b")
	tab.Learn(g, 0)
	if len(tab.importing) != 1 || tab.importing[9000] == "" {
		t.Errorf("importing %v", tab.importing)
	}
	// A replica imports no slots, because it would reply READONLY to clients redirected by ASK.
	g, err = epoch.Form(digitID("f"), []epoch.Founder{
		{Shard: digitID("2"), Primary: digitID("b"), Replicas: []slotmap.NodeID{digitID("a"), digitID("c")}, Epoch: 3, Slots: ranges("0-16383")},
	})
	if err != nil {
		t.Fatal(err)
	}
	g.Version = 2
	if tab.Learn(g, 0); len(tab.importing) != 0 {
		t.Errorf("a replica imports %v", tab.importing)
	}
}

func TestMayReplicate(t *testing.T) {
	t.Parallel()
	tab := covered(t)
	for node, want := range map[string]string{
		"d": "Unknown node", "a": "Can't replicate myself", "c": "I can only replicate a master", "b": "To set a master the node must be empty",
	} {
		if err := tab.MayReplicate(digitID(node)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v", node, err)
		}
	}
	tab.FlushSlots()
	tab.Recompute(0)
	if err := tab.Replicate(digitID("b")); err != nil || tab.PrimaryOf(tab.self) != digitID("b") || tab.me().Shard != digitID("2") {
		t.Error(err)
	}
}

func TestGroupView(t *testing.T) {
	t.Parallel()
	tab := covered(t)
	tab.peers[digitID("b")].connRefused, tab.peers[digitID("b")].silentSince = true, 400
	v := tab.GroupView(1000)
	alive := func(i int, id string, primary, want bool) {
		if n := v.Nodes[i]; n.ID != digitID(id) || n.Primary != primary || n.Alive != want {
			t.Errorf("%+v", n)
		}
	}
	alive(0, "a", true, true)
	alive(1, "b", true, false)
	alive(2, "c", false, true)
	if v.Nodes[1].Dead != millis(600) {
		t.Error(v.Nodes[1].Dead)
	}
}

// A replica that was down while its former primary moved to another shard stays in the shard that
// the Raft group has assigned.
func TestLearnKeepsShard(t *testing.T) {
	t.Parallel()
	a, b, d := digitID("a"), digitID("b"), digitID("d")
	form := func(founders ...epoch.Founder) *epoch.Table {
		t.Helper()
		founders = append(founders, epoch.Founder{Shard: digitID("2"), Primary: b, Epoch: 2, Slots: ranges("8192-16383")})
		g, err := epoch.Form(digitID("f"), founders)
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	follower := func() *Table {
		tab := New(Record{ID: a, Shard: digitID("1"), Primary: b}, Settings{NodeTimeout: short}, 0)
		tab.accept(&Record{ID: b, Shard: digitID("2"), Version: 1, BusPort: 1}, 0)
		return tab
	}
	for _, c := range []struct {
		name string
		g    *epoch.Table
		want slotmap.NodeID
	}{
		{"now a replica of another primary", form(epoch.Founder{Shard: digitID("1"), Primary: d, Replicas: []slotmap.NodeID{a}, Epoch: 1, Slots: ranges("0-8191")}), ""},
		{"now a primary", form(epoch.Founder{Shard: digitID("1"), Primary: a, Epoch: 1, Slots: ranges("0-8191")}), ""},
		{"not in the table", form(), b},
		{"mistaken for an independent primary", form(epoch.Founder{Shard: digitID("1"), Primary: a, Epoch: 1}), b},
	} {
		tab := follower()
		if tab.Learn(c.g, 0); tab.desiredPrimary != c.want {
			t.Errorf("%s: node wants to replicate %q", c.name, tab.desiredPrimary)
		}
	}
}

// A promise about one shard's primary does not apply to another shard, whose epoch may be smaller.
func TestPromiseEndsWithShard(t *testing.T) {
	t.Parallel()
	tab := formedTable(t)
	tab.promised, tab.logEpoch = 7, 7
	tab.Recompute(0)
	if tab.promised != 7 {
		t.Error("the promise was lost")
	}
	moved, err := epoch.Form(digitID("f"), []epoch.Founder{
		{Shard: digitID("2"), Primary: digitID("b"), Replicas: []slotmap.NodeID{digitID("a"), digitID("c")}, Epoch: 2, Slots: ranges("0-16383")},
	})
	if err != nil {
		t.Fatal(err)
	}
	tab.Learn(moved, 0)
	if tab.promised != 0 || tab.logEpoch != 0 || tab.PrimaryOf(tab.self) != digitID("b") {
		t.Errorf("promised %d, log epoch %d", tab.promised, tab.logEpoch)
	}
}

func TestMayGrant(t *testing.T) {
	t.Parallel()
	a, b, c := digitID("a"), digitID("b"), digitID("c")
	for _, tc := range []struct {
		name       string
		slot       uint16
		to, from   slotmap.NodeID
		keys       int64
		needsGrant bool
		err        string
	}{
		{"assigned to another node, empty", 1, b, "", 0, true, ""},
		{"assigned to another node, with keys", 1, b, "", 1, false, "Can't assign hashslot 1"},
		{"to an unknown node", 1, digitID("e"), "", 0, false, "Unknown node"},
		{"already owned", 1, a, "", 5, false, ""},
		{"imported from its owner", 9000, a, b, 5, true, ""},
		{"imported from a former owner", 9000, a, c, 5, false, "Slot 9000 is imported from"},
		{"claimed without an importing mark", 9000, a, "", 0, true, ""},
		{"to its owner", 9000, b, "", 0, false, ""},
		{"to a replica", 1, c, "", 0, false, "Target node is not a master"},
	} {
		tab := formedTable(t)
		if tc.from != "" {
			tab.importing[tc.slot] = tc.from
		}
		needsGrant, err := tab.MayGrant(tc.slot, tc.to, tc.keys)
		if needsGrant != tc.needsGrant || (err == nil) != (tc.err == "") || err != nil && !strings.HasPrefix(err.Error(), tc.err) {
			t.Errorf("%s: %v %v", tc.name, needsGrant, err)
		}
	}
}

// TestSideOf checks that the reply precedes the grant only for slots marked as the SETSLOT protocol
// requires.
func TestSideOf(t *testing.T) {
	t.Parallel()
	a, b, c := digitID("a"), digitID("b"), digitID("c")
	tab := formedTable(t) // a (this node) owns slot 1, b owns slot 9000, c is a replica
	tab.migrating[1], tab.importing[9000] = b, b
	for _, tc := range []struct {
		slot uint16
		to   slotmap.NodeID
		want Side
	}{
		{1, b, OldOwner}, {2, b, NoSide}, {1, c, NoSide}, {1, a, NoSide}, {1, digitID("e"), NoSide}, {9000, a, NewOwner}, {9001, a, NoSide}, {9000, b, NoSide},
	} {
		if got := tab.SideOf(tc.slot, tc.to); got != tc.want {
			t.Errorf("sideOf(%d, %s) = %d", tc.slot, tc.to, got)
		}
	}
	tab.importing[9000] = c // c owned the slot when the migration started
	if got := tab.SideOf(9000, a); got != NoSide {
		t.Errorf("import from a former owner: got side %d, want NoSide", got)
	}
}

// TestResetShard checks that a replica leaves its primary's shard on reset, whether or not the Raft
// group has removed it yet.
func TestResetShard(t *testing.T) {
	t.Parallel()
	for _, known := range []bool{true, false} {
		tab := formedTable(t)
		tab.me().Primary = digitID("b")
		if !known {
			tab.grants = nil
		}
		before := tab.me().Shard
		if tab.Reset(false, 0); tab.me().Shard == before || tab.me().Shard == "" {
			t.Errorf("Raft group known = %v: node stayed in shard %s", known, before)
		}
	}
}

// TestRecordSlotUpdatesAreRateLimited checks that copying slots from the Raft group's table into
// the record is rate-limited while slots move one at a time, except for the last slot. The limit
// matters because every record version is sent to all nodes.
func TestRecordSlotUpdatesAreRateLimited(t *testing.T) {
	t.Parallel()
	tab := formedTable(t)
	before, at, version := tab.me().Version, int64(slotCopyInterval), uint64(1)
	move := func(first int) {
		t.Helper()
		own := epoch.Founder{Shard: digitID("1"), Primary: digitID("a"), Epoch: 1}
		if first < 8192 {
			own.Slots = ranges(strconv.Itoa(first) + "-8191")
		}
		g, err := epoch.Form(digitID("f"), []epoch.Founder{own, {
			Shard: digitID("2"), Primary: digitID("b"), Replicas: []slotmap.NodeID{digitID("c")}, Epoch: 2, Slots: ranges("0-" + strconv.Itoa(first-1) + ",8192-16383"),
		}})
		if err != nil {
			t.Fatal(err)
		}
		version++
		g.Version = version
		tab.Learn(g, at)
	}
	for first := 1; first <= 100; first++ {
		move(first)
		at++
	}
	if published := tab.me().Version - before; published != 1 || tab.owners.Owner(99) != digitID("b") {
		t.Errorf("got %d record versions for 100 tables, want 1", published)
	}
	tab.Tick(at + slotCopyInterval)
	if !slices.Equal(tab.me().Slots, ranges("100-8191")) || tab.me().Version != before+2 {
		t.Errorf("version %d has unexpected slots %v", tab.me().Version-before, tab.me().Slots)
	}
	if move(8192); len(tab.me().Slots) > 0 || tab.successorShard != digitID("2") {
		t.Errorf("got slots %v and successor shard %q", tab.me().Slots, tab.successorShard)
	}
}
