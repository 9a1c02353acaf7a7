package topology

import (
	"testing"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestRetire checks that a primary that has lost its last slot moves its replicas to the successor
// shard and then follows them. It stays if it has data left or is not allowed to move.
func TestRetire(t *testing.T) {
	t.Parallel()
	a, b, c := digitID("a"), digitID("b"), digitID("c")
	// Node a is the primary of shard 1 with replica c, and b is the primary of shard 2. Node a owns
	// the given slots. The other slots belong to b if rest is set, and are unassigned otherwise.
	form := func(version uint64, own string, rest bool, replicas ...slotmap.NodeID) *epoch.Table {
		t.Helper()
		founders := []epoch.Founder{{Shard: digitID("1"), Primary: a, Epoch: 1, Replicas: replicas}, {Shard: digitID("2"), Primary: b, Epoch: 2}}
		if own != "" {
			founders[0].Slots = ranges(own)
		}
		if rest {
			founders[1].Slots = ranges("100-16383")
			if own == "" {
				founders[1].Slots = ranges("0-16383")
			}
		}
		g, err := epoch.Form(digitID("f"), founders)
		if err != nil {
			t.Fatal(err)
		}
		g.Version = version
		return g
	}
	begin := func(set Settings) *Table {
		tab := New(Record{ID: a, Shard: digitID("1")}, set, 0)
		tab.grouped = true
		for _, id := range []slotmap.NodeID{b, c} {
			tab.accept(&Record{ID: id, Version: 1, BusPort: 1}, 0)
			tab.answered(id, 0)
		}
		tab.Learn(form(1, "0-99", true, c), 0)
		return tab
	}
	allowed := Settings{NodeTimeout: short, ReplicaMigration: true}

	tab := begin(allowed)
	if tab.MayRetire() {
		t.Error("a shard that owns slots may retire")
	}
	if tab.Learn(form(2, "", true, c), 0); tab.MayRetire() {
		t.Error("the shard may retire although a live member does not follow its primary yet")
	}
	tab.peers[c].Primary = a
	if r := tab.NextRetirement(); r == nil || r.Node != c || r.Shard != digitID("2") || !r.Released {
		t.Errorf("got %+v, want the replica to retire first", r)
	}
	if tab.peers[c].Unlinked = true; tab.MayRetire() {
		t.Error("the shard may retire although a live replica is disconnected")
	}
	tab.Learn(form(3, "", true), 0)
	if r := tab.NextRetirement(); r == nil || r.Node != a || r.Shard != digitID("2") {
		t.Errorf("got %+v, want the primary to retire last", r)
	}
	for name, p := range map[string]*peer{"this node": tab.peers[a], "the successor": tab.peers[b]} {
		if p.Lost = true; tab.MayRetire() {
			t.Errorf("the shard may retire although %s has lost its data", name)
		}
		p.Lost = false
	}
	tab.importing[7] = b
	if tab.MayRetire() {
		t.Error("a shard that is importing a slot may retire")
	}
	delete(tab.importing, 7)
	if tab.retiring = true; tab.Import(7, b) != errRetiring {
		t.Error("a retiring shard accepted an import")
	}
	tab.Learn(form(4, "0-99", true), 0)
	if tab.MayRetire() {
		t.Error("a shard that regained a slot may retire")
	}

	for name, tab := range map[string]*Table{"not allowed": begin(Settings{NodeTimeout: short}), "slots released without a successor": begin(allowed)} {
		tab.Learn(form(2, "", name == "not allowed", c), 0)
		if tab.peers[c].Primary = a; tab.MayRetire() {
			t.Error(name)
		}
	}

	again := New(Record{ID: a, Shard: digitID("1")}, allowed, 0)
	again.grouped = true
	again.accept(&Record{ID: b, Version: 1, BusPort: 1}, 0)
	again.answered(b, 0)
	if again.Learn(form(1, "", true), 0); again.MayRetire() {
		t.Error("a shard that never owned a slot may retire")
	}
	again.leaving = *slotmap.SetOf(ranges("0-99"))
	if again.Learn(form(2, "", true), 0); !again.MayRetire() {
		t.Error("a shard whose last slots were migrated before a restart may not retire")
	}
}
