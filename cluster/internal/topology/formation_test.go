package topology

import (
	"slices"
	"testing"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestReadsWaitForTheFirstSync checks that a replica serves no reads until its log continues that
// of its current shard.
func TestReadsWaitForTheFirstSync(t *testing.T) {
	t.Parallel()
	node := func(i byte) slotmap.NodeID {
		return slotmap.NodeID([]byte("000000000000000000000000000000000000000" + string('a'+rune(i))))
	}
	self, one, two := node(0), node(1), node(2)
	tab := New(Record{ID: self, Shard: node(10), BusPort: 1}, Settings{}, 0)
	half := slotmap.Range{First: 0, Last: 8191}
	rest := slotmap.Range{First: 8192, Last: slotmap.Slots - 1}
	tab.peers[one] = &peer{ID: one, Shard: node(11), BusPort: 1, Epoch: 1}
	tab.peers[two] = &peer{ID: two, Shard: node(12), BusPort: 1, Epoch: 2}
	tab.logEpoch = 3 // the epoch of its own term as a primary
	group := func(version uint64, replicas ...slotmap.NodeID) *epoch.Table {
		founders := []epoch.Founder{
			{Shard: node(11), Primary: one, Epoch: 1, Slots: []slotmap.Range{half}},
			{Shard: node(12), Primary: two, Epoch: 2, Slots: []slotmap.Range{rest}},
		}
		for i, r := range replicas {
			if r != "" {
				founders[i].Replicas = []slotmap.NodeID{r}
			}
		}
		g, err := epoch.Form(node(20), founders)
		if err != nil {
			t.Fatal(err)
		}
		g.Version = version
		return g
	}
	want := func(slot uint16, replicates bool) {
		t.Helper()
		if got := tab.View().Replicates(slot); got != replicates {
			t.Errorf("slot %d: Replicates() = %v, want the opposite", slot, got)
		}
	}
	tab.Learn(group(1, self), 1)
	want(0, false)
	tab.logEpoch = 1
	want(0, true)
	want(9000, false)
	tab.Learn(group(2, "", self), 2)
	want(0, false)
	want(9000, false)
	stale := Role{Primary: one, Epoch: 1}
	tab.SetLogEpoch(stale) // arrives late
	want(9000, false)
}

func TestFounderRank(t *testing.T) {
	t.Parallel()
	a, b, c := digitID("a"), digitID("b"), digitID("c")
	// As c sees it, a owns slot 0 and b the other half.
	for name, tc := range map[string]struct {
		change func(*Table)
		rank   int
		ok     bool
	}{
		"all nodes up":                      {func(*Table) {}, 2, true},
		"first node killed":                 {func(t *Table) { t.Refused(a, true, 0) }, 1, true},
		"both nodes killed":                 {func(t *Table) { t.Refused(a, true, 0); t.Refused(b, true, 0) }, 0, true},
		"killed before freezing its claims": {func(t *Table) { t.Refused(a, true, 0); t.peers[a].ClaimsFrozen = false }, 1, true},
		"unresponsive for the node timeout": {func(t *Table) { t.silent(a, 0); t.detect(short.Milliseconds()) }, 1, true},
		"briefly unresponsive":              {func(t *Table) { t.silent(a, 0) }, 0, false},
		"claims may change":                 {func(t *Table) { t.peers[b].ClaimsFrozen = false }, 0, false},
		"known from nodes.conf only":        {func(t *Table) { t.peers[b].stored = true }, 0, false},
		"another node has a group":          {func(t *Table) { t.peers[b].Group = digitID("f") }, 0, false},
		"killed before this node restarted": {func(t *Table) { t.peers[a].stored = true; t.Refused(a, true, 0) }, 1, true},
	} {
		tab := covered(t)
		tab.self = c
		tab.answered(a, 0)
		tc.change(tab)
		if rank, ok := tab.FounderRank(0); ok != tc.ok || ok && rank != tc.rank {
			t.Errorf("%s: rank %d, ok %v", name, rank, ok)
		}
	}
}

func TestElectorate(t *testing.T) {
	t.Parallel()
	a, b, c, d := digitID("a"), digitID("b"), digitID("c"), digitID("d")
	tab := covered(t)
	expect := func(name string, quorum int, abstain bool, nodes ...slotmap.NodeID) {
		t.Helper()
		if e := tab.electorate(); !slices.Equal(e.Nodes, nodes) || e.Quorum != quorum || e.Abstain != abstain {
			t.Errorf("%s: %+v", name, e)
		}
	}
	tab.answered(b, 1)
	expect("no contact with c yet", 2, true, a, b, c)
	tab.answered(c, 1)
	expect("two owners", 2, false, a, b, c)
	third := Record{ID: d, Epoch: 3, Shard: digitID("3"), Slots: ranges("16000-16383"), Version: 1, BusPort: 1, Nonce: 1}
	tab.mergeRecords([]Record{third}, 1)
	expect("three owners", 2, false, a, b, d)
}
