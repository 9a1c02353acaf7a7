package topology

import (
	"testing"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestOpenSlots checks that a backup sees every slot that was open, even if only between two polls.
func TestOpenSlots(t *testing.T) {
	t.Parallel()
	me, other, third := slotmap.NewNodeID(), slotmap.NewNodeID(), slotmap.NewNodeID()
	grants, err := epoch.Form(slotmap.NewNodeID(), []epoch.Founder{{Shard: me, Primary: me}, {Shard: other, Primary: other}, {Shard: third, Primary: third}})
	if err != nil {
		t.Fatal(err)
	}
	tab := New(Record{ID: me}, Settings{}, 0)
	var o SlotHistory
	counts := func(open, closed int) {
		t.Helper()
		o.Update(tab, 1000)
		isOpen, wasOpen := o.OpenSlots(grants)
		if len(isOpen) != open || len(wasOpen) != closed {
			t.Fatalf("got %d open and %d closed slots, want %d and %d", len(isOpen), len(wasOpen), open, closed)
		}
		for _, s := range isOpen {
			if s.Since == 0 || s.Until != 0 {
				t.Errorf("open slot has wrong times: %+v", s)
			}
		}
		for _, s := range wasOpen {
			if s.Since == 0 || s.Until <= s.Since {
				t.Errorf("closed slot has wrong times: %+v", s)
			}
		}
	}
	counts(0, 0)
	tab.migrating[7] = other
	tab.importing[8] = other
	counts(2, 0)
	delete(tab.migrating, 7)
	counts(1, 1)
	tab.importing[8] = third // closed, then reopened to another node
	counts(1, 2)
	tab.importing[7] = other
	counts(2, 2)
	clear(tab.importing)
	counts(0, 4)
}

// TestSnapshotNode checks that the replica with the lowest ID that has the data takes snapshots.
func TestSnapshotNode(t *testing.T) {
	t.Parallel()
	const a, b, c = "a", "b", "c"
	grants, err := epoch.Form(slotmap.NewNodeID(), []epoch.Founder{{Shard: a, Primary: b, Replicas: []slotmap.NodeID{a, c}}})
	if err != nil {
		t.Fatal(err)
	}
	tab := New(Record{ID: b, Offset: 5 << 30}, Settings{}, 0)
	for _, id := range []slotmap.NodeID{a, c} {
		tab.peers[id] = &peer{ID: id, Offset: 5<<30 - 1000}
	}
	expect := func(want slotmap.NodeID) {
		t.Helper()
		if got := tab.SnapshotNode(grants.Shards[0]); got != want {
			t.Errorf("got snapshot node %s, want %s", got, want)
		}
	}
	expect(a)
	tab.peers[a].Storage = StorageCorrupt
	expect(c)
	tab.peers[c].Storage = StorageDegraded
	expect(b)
	tab.SetStorage(StorageCorrupt)
	expect(c)
	tab.peers[a].Storage = StorageOK
	tab.peers[a].Offset = 80
	expect(c)
	tab.peers[c].failed = true
	expect(b)
}
