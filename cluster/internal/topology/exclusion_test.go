package topology

import (
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// A voter may reject a node that has just joined, and fail before their next exchange.
func TestAnsweredProbeEndsARejection(t *testing.T) {
	t.Parallel()
	for answered, want := range map[bool]Exclusion{false: Forgotten, true: ""} {
		tab, voter := formedTable(t), digitID("b")
		tab.grants.Voters = []slotmap.NodeID{voter}
		tab.SetKnownTo(voter, false)
		if answered {
			tab.ProbeAnswered(voter, 1)
		}
		tab.peers[voter].Group, tab.peers[voter].suspected = tab.grants.Cluster, true
		if got := tab.Exclusion(); got != want {
			t.Errorf("answered %v: got %q, want %q", answered, got, want)
		}
	}
}
