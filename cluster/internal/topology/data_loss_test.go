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
	own, other := Process{Terms: []string{"first", "named"}}, Process{Terms: []string{"first"}}
	for _, tc := range []struct {
		name          string
		p             Process
		was           *Saved
		lost, missing bool
	}{
		{"new node", Process{Fresh: true}, nil, false, false},
		{"store is intact", own, &Saved{records: two, logEpoch: 3, logTerm: "named"}, false, false},
		{"no term is named", other, &Saved{records: two, logEpoch: 3}, false, false},
		{"store is lost", Process{Fresh: true}, &Saved{records: two, logEpoch: 3}, true, true},
		{"store is an older one", other, &Saved{records: two, logEpoch: 3, logTerm: "named"}, true, true},
		{"node never had a store", Process{Fresh: true}, &Saved{records: two}, false, false},
		{"store is still missing", other, &Saved{records: two, lost: true, logTerm: "named", missingEpoch: 3}, true, true},
		{"store is back", own, &Saved{records: two, lost: true, logTerm: "named", missingEpoch: 3}, false, false},
		{"sync is incomplete", own, &Saved{records: two, lost: true, logTerm: "named"}, true, false},
		{"log was repaired", Process{Repaired: true, Terms: own.Terms}, &Saved{records: two, logEpoch: 3, logTerm: "named"}, true, false},
		{"single node", Process{Fresh: true}, &Saved{records: two[:1], logEpoch: 3}, true, true},
	} {
		tab := formedTable(t)
		tab.set.ValidityFactor, tab.me().Slots, tab.logEpoch = 10, ranges("0-9"), 3
		if tc.was != nil && tc.was.lost {
			tab.logEpoch = 0
		}
		tab.detectDataLoss(tc.was, tc.p)
		if tab.DataLost() != tc.lost || (tab.logEpoch == 0) != tc.lost || tab.StoreMissing() != tc.missing {
			t.Errorf("%s: lost %v, missing %v, log epoch %d", tc.name, tab.DataLost(), tab.StoreMissing(), tab.logEpoch)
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
	tab.detectDataLoss(&Saved{records: []Record{{ID: digitID("a")}, {ID: digitID("b")}}, logEpoch: 5}, Process{Fresh: true})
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

// TestMovedNodeAbandonsMissingStore checks that a store cannot return as a copy of another shard.
func TestMovedNodeAbandonsMissingStore(t *testing.T) {
	t.Parallel()
	tab := formedTable(t)
	tab.SetStoreOutdated()
	tab.me().Shard = digitID("9")
	tab.Learn(ownShard(t, digitID("b"), 2, 5), 0)
	if tab.StoreMissing() {
		t.Error("the node still waits for the store of its former shard")
	}
}
