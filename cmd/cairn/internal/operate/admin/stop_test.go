package admin

import (
	"strings"
	"testing"
)

// TestStopRiskNeedsTheBus covers a voter that has restarted with another cluster-bus-secret.
func TestStopRiskNeedsTheBus(t *testing.T) {
	voter := func(table string) NodeState {
		return NodeState{nodes: parseNodes(table, ""), fields: map[string]string{"cluster_group_voters": "3", "cluster_group_state": "follower"}}
	}
	line := func(id, flags string) string { return id + " 127.0.0.1:7000@17000 " + flags + " - 0 0 1 connected\n" }
	others := []NodeState{voter(line("b", "myself,master")), voter(line("c", "myself,master"))}
	for _, flags := range []string{"master", "master,fail?", "master,fail"} {
		self := voter(line("a", "myself,master") + line("b", "master") + line("c", flags))
		if err := stopRisk(&self, others); (err != nil) != strings.Contains(flags, "fail") {
			t.Errorf("with a voter that is flagged %s: %v", flags, err)
		}
	}
}
