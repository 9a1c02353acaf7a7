package topology

import (
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestDetectDataLoss checks that a node with a new store detects the loss if nodes.conf shows that
// it had data, and remembers it until it has data again.
func TestDetectDataLoss(t *testing.T) {
	t.Parallel()
	two := []Record{{ID: digitID("a")}, {ID: digitID("b")}}
	for _, tc := range []struct {
		name  string
		fresh bool
		was   *Saved
		want  bool
	}{
		{"new node", true, nil, false},
		{"store is intact", false, &Saved{records: two, logEpoch: 3}, false},
		{"store is lost", true, &Saved{records: two, logEpoch: 3}, true},
		{"node never had a store", true, &Saved{records: two}, false},
		{"store was lost earlier", false, &Saved{records: two, lost: true}, true},
		{"only node of its shard", true, &Saved{records: two[:1], logEpoch: 3}, false},
	} {
		tab := formedTable(t)
		tab.logEpoch = 3
		tab.detectDataLoss(tc.was, tc.fresh)
		if tab.DataLost() != tc.want || (tab.logEpoch == 0) != tc.want {
			t.Errorf("%s: lost %v, log epoch %d", tc.name, tab.DataLost(), tab.logEpoch)
		}
	}
}

// TestLostReplica checks that a replica that has lost its data is not a candidate until it has
// synced, regardless of nodes.conf.
func TestLostReplica(t *testing.T) {
	t.Parallel()
	tab := formedTable(t)
	tab.Learn(ownShard(t, digitID("b"), 2, 5), 0)
	tab.logEpoch = 5
	tab.detectDataLoss(&Saved{records: []Record{{ID: digitID("a")}, {ID: digitID("b")}}, logEpoch: 5}, true)
	if tab.MayLead(digitID("1"), nil) || tab.View().Synced() {
		t.Error("a replica without data is a candidate")
	}
	tab.SetLogEpoch(Role{Primary: digitID("b"), Epoch: 5})
	if !tab.MayLead(digitID("1"), nil) || tab.DataLost() {
		t.Error("a replica that has regained its data is not a candidate")
	}
	var noNode slotmap.NodeID
	tab.Learn(ownShard(t, digitID("a"), 3, 6), 0)
	if tab.me().Lost = true; tab.MayFailover(FailoverTakeover, false) != nil || tab.PrimaryOf(tab.self) != noNode {
		t.Error("an operator cannot force a primary to start without its data")
	}
}
