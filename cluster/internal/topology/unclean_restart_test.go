package topology

import (
	"bytes"
	"testing"
)

func TestMayHaveLost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		before, now string
		want        bool
	}{
		{"a", "b", true},
		{"a", "a", false},
		{"a/always", "b", false},
		{"kept", "b", false},
		{"", "b", false}, // the node last ran an earlier release
		{"a", "", false},
	} {
		if got := mayHaveLost(c.before, c.now); got != c.want {
			t.Errorf("%q %q: %v", c.before, c.now, got)
		}
	}
}

// TestUncleanSurvivesRestart checks that a node that may lack writes is still unclean after its
// process restarts, until the flag has been cleared.
func TestUncleanSurvivesRestart(t *testing.T) {
	t.Parallel()
	restart := func(tab *Table, boot string) *Table {
		t.Helper()
		was, err := ParseConf(bytes.NewReader(tab.Conf()))
		if err != nil {
			t.Fatal(err)
		}
		tab, _ = Restore(was, Process{Grouped: true, Boot: boot}, tab.set, 0)
		tab.Configure(tab.set, Listeners{Port: 1, BusPort: 2, HasIP: func(string) bool { return true }})
		return tab
	}
	tab := restart(formedTable(t), "first")
	if restart(tab, "second").Unclean() {
		t.Error("the node is unclean without replication-acks")
	}
	tab.set.ReplicationAcks = 1
	tab = restart(tab, "second")
	if tab = restart(tab, "second"); !tab.Unclean() {
		t.Error("the node is clean after it was killed")
	}
	tab.MarkCleanShutdown()
	if tab = restart(tab, "second"); !tab.Unclean() {
		t.Error("the node is clean after a shutdown")
	}
	tab.ClearUnclean()
	if tab = restart(tab, "second"); tab.Unclean() {
		t.Error("the node is unclean after the flag was cleared")
	}
	alone := New(Record{ID: digitID("a"), Shard: digitID("1"), BusPort: 1}, tab.set, 0)
	if restart(restart(restart(alone, "first"), "second"), "second").Unclean() {
		t.Error("a node without peers remains unclean")
	}
}

// TestConfKeepsVars checks that the vars line of nodes.conf round-trips.
func TestConfKeepsVars(t *testing.T) {
	t.Parallel()
	tab := covered(t)
	tab.promised, tab.logEpoch, tab.boot, tab.dropped = 3, 2, "x/always", true
	tab.me().Lost = true
	s, err := ParseConf(bytes.NewReader(tab.Conf()))
	if err != nil {
		t.Fatal(err)
	}
	if s.promised != 3 || s.logEpoch != 2 || s.boot != "x/always" || !s.dropped || !s.lost {
		t.Errorf("%+v", s)
	}
}

// TestForgottenNode checks that a node removed by the Raft group does not request membership again
// until CLUSTER MEET.
func TestForgottenNode(t *testing.T) {
	t.Parallel()
	tab := formedTable(t)
	tab.dropped = true
	b := tab.peers[digitID("b")].Record
	if tab.merge(&State{Sender: b.ID, Records: []Record{b}}, false, 0); !tab.dropped {
		t.Error("gossip restored a forgotten node")
	}
	if tab.merge(&State{Sender: b.ID, Records: []Record{b}}, true, 0); tab.dropped {
		t.Error("MEET did not restore a forgotten node")
	}
}
