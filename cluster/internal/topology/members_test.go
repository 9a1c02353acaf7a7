package topology

import (
	"testing"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

// successorAtShutdown returns the choice of the shard's first member, whose log ends at 7.
func successorAtShutdown(s *epoch.Shard, tab *Table, st replication.Status) slotmap.NodeID {
	members := tab.Members(s)
	members[0].Offset = 7
	ObserveLinks(members, tab.View(), st)
	id, _ := policy.Successor(members, policy.Shutdown)
	return slotmap.NodeID(id)
}

// TestSuccessor checks that a stopping primary hands over to the most up-to-date replica that is
// reachable and eligible.
func TestSuccessor(t *testing.T) {
	t.Parallel()
	a, b, c := digitID("a"), digitID("b"), digitID("c")
	at := func(id slotmap.NodeID, written uint64, state string) replication.ReplicaStatus {
		return replication.ReplicaStatus{NodeID: string(id), Address: "elsewhere", Written: written, State: state}
	}
	for _, tc := range []struct {
		name     string
		shard    epoch.Shard
		silent   slotmap.NodeID
		replicas []replication.ReplicaStatus
		want     slotmap.NodeID
	}{
		{"no replica is connected", epoch.Shard{}, "", nil, ""},
		{"most up-to-date replica", epoch.Shard{}, "", []replication.ReplicaStatus{at(b, 5, replication.Online), at(c, 7, replication.Online)}, c},
		{"skips a replica in its initial sync", epoch.Shard{}, "", []replication.ReplicaStatus{at(b, 5, replication.Online), at(c, 7, "send_bulk")}, b},
		{"skips an unresponsive replica", epoch.Shard{}, c, []replication.ReplicaStatus{at(b, 5, replication.Online), at(c, 7, replication.Online)}, b},
		{"prefers the in-sync set", epoch.Shard{Strict: true, InSync: []slotmap.NodeID{c}}, "", []replication.ReplicaStatus{at(b, 7, replication.Online), at(c, 7, replication.Online)}, c},
		{"skips a replica that must not be promoted", epoch.Shard{}, "", []replication.ReplicaStatus{at(b, 5, replication.Online), at(digitID("e"), 7, replication.Online)}, b},
		{"skips a replica of another shard", epoch.Shard{}, "", []replication.ReplicaStatus{at(digitID("d"), 9, replication.Online)}, ""},
	} {
		w := newCandidate(t)
		if p := w.tab.peers[tc.silent]; p != nil {
			p.suspected = true
		}
		s := tc.shard
		s.Primary, s.Members = a, []slotmap.NodeID{a, b, c, digitID("e")}
		w.tab.accept(&Record{ID: digitID("e"), Version: 1, BusPort: 1, NoFailover: true}, 0)
		if got := successorAtShutdown(&s, w.tab, replication.Status{Replicas: tc.replicas}); got != tc.want {
			t.Errorf("%s: %q", tc.name, got)
		}
	}
}

func TestSuccessorPrefersHealth(t *testing.T) {
	t.Parallel()
	tab, b, c := newCandidate(t).tab, digitID("b"), digitID("c")
	s := &epoch.Shard{Primary: digitID("a"), Members: digitIDs([]string{"a", "b", "c"})}
	st := replication.Status{Replicas: []replication.ReplicaStatus{
		{NodeID: string(b), Written: 7, State: replication.Online}, {NodeID: string(c), Written: 5, State: replication.Online},
	}}
	tab.peers[b].Storage = StorageCorrupt
	if got := successorAtShutdown(s, tab, st); got != c {
		t.Errorf("got %q, want the healthy replica", got)
	}
	tab.peers[c].failed = true
	if got := successorAtShutdown(s, tab, st); got != b {
		t.Errorf("got %q, want the remaining replica", got)
	}
}
