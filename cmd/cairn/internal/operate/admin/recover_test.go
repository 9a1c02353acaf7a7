package admin

import (
	"errors"
	"strings"
	"testing"
)

// TestPlanRecovery checks that the most up-to-date node is chosen, counting a voter's log, and that
// slots without a surviving copy are listed.
func TestPlanRecovery(t *testing.T) {
	t.Parallel()
	nodes := func(self string) []NodeEntry {
		all := []NodeEntry{
			{ID: "a", addr: "a:1", Slots: []slotRange{{0, 99}}}, {ID: "b", addr: "b:1", Slots: []slotRange{{100, 200}}},
			{ID: "c", addr: "c:1", Primary: "a"}, {ID: "d", addr: "d:1", Primary: "b"}, {ID: "e", addr: "e:1", Slots: []slotRange{{201, 300}}},
		}
		for i := range all {
			if all[i].ID == self {
				all[i].flags = []string{"myself"}
			}
		}
		return all
	}
	answer := func(id, state, generation, applied, last string) NodeState {
		return NodeState{Addr: id + ":1", nodes: nodes(id), fields: map[string]string{
			"cluster_group_state": state, "cluster_group_generation": generation, "cluster_group_voters": "5", "cluster_group_applied": applied, "cluster_group_last": last,
		}}
	}
	gone := func(id string) NodeState { return NodeState{Addr: id + ":1", Err: errors.New("gone")} }
	p, err := PlanRecovery([]NodeState{answer("c", "learner", "0", "8", "0"), answer("d", "candidate", "0", "7", "9"), gone("a"), gone("b"), gone("e")})
	if err != nil || p.chosen.Addr != "d:1" || len(p.voting) != 1 || len(p.lost) != 3 || len(p.orphans) != 1 || p.orphans[0] != (slotRange{201, 300}) {
		t.Errorf("%+v %v", p, err)
	}
	if p, err = PlanRecovery([]NodeState{answer("c", "learner", "1", "3", "0"), answer("d", "candidate", "0", "7", "9")}); err != nil || p.chosen.Addr != "c:1" {
		t.Errorf("later generation: got %+v, %v", p, err)
	}
	_, err = PlanRecovery([]NodeState{answer("a", "candidate", "0", "3", "3"), answer("b", "follower", "0", "3", "3"), answer("c", "leader", "0", "3", "3"), gone("d")})
	if err == nil || !strings.Contains(err.Error(), "3 of 5 voters are reachable") {
		t.Error(err)
	}
	wrongPass := NodeState{Addr: "a:1", Err: errors.New("WRONGPASS invalid username-password pair or user is disabled.")}
	if _, err = PlanRecovery([]NodeState{answer("c", "learner", "0", "8", "0"), wrongPass}); err == nil || !strings.Contains(err.Error(), "a:1 is reachable but rejects") {
		t.Errorf("node that rejects the password: got %v", err)
	}
	if _, err = PlanRecovery([]NodeState{{Addr: "a:1", fields: map[string]string{}}}); err == nil {
		t.Error("got no error for a cluster without a Raft group")
	}
}
