package sim

import (
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// TestRivalGroupsShareNoSlot partitions a primary from its replica before the Raft group has
// formed, and adds nodes until each side has formed its own.
func TestRivalGroupsShareNoSlot(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, args := range map[string][]string{"default": nil, "cache": anyLag} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := s.StartNodes(6, args...)
				left, right := nodes[:3], nodes[3:]
				primary, replica := left[0], right[0]
				follow(t, replica, primary)
				time.Sleep(2 * time.Second)
				do(t, primary, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
				poll.Until(t, "the replica knows the slots", func() bool { return slotOwners(t, replica)[0] != "" })
				s.Isolate(left...)
				for _, side := range [][]*Node{left, right} {
					formRival(t, side)
				}
				storeOldKey(t, primary, 0)
				expectOneWriter := func(after string) {
					t.Helper()
					time.Sleep(electionTime)
					for _, n := range nodes[1:] {
						if v, err := n.Do("SET", tagIn(0), "rival"); err == nil && !v.IsError() {
							t.Fatalf("violation: %v serves the slot of %v after %s", n, primary, after)
						}
					}
				}
				expectOneWriter("the formation")
				for _, n := range right[:2] {
					for _, command := range [][]string{
						{"FAILOVER"}, {"ADDSLOTS", "0"}, {"SETSLOT", "0", "NODE", idOf(t, right[1])}, {"DELSLOTS", "0"}, {"ADDSLOTS", "0"},
					} {
						v, err := n.Do(append([]string{"CLUSTER"}, command...)...)
						s.Logf("%v: CLUSTER %q: %v, %v", n, command, v, err)
					}
				}
				expectOneWriter("commands that accept no loss")
				checkOldKey(t, left)
				s.Heal()
				expectOneWriter("the partition")
			})
		})
	}
}

// formRival joins new nodes to the first one, which cannot reach one of its peers, and waits for
// their Raft group. They abstain from the formation until they restart.
func formRival(t *testing.T, side []*Node) {
	t.Helper()
	for _, n := range side[1:] {
		meet(t, n, side[0])
	}
	time.Sleep(electionTime)
	for _, n := range side[1:] {
		n.Stop()
		n.Start()
	}
	poll.Within(t, "the side has formed a Raft group", 3*time.Minute, func() bool {
		voters, _ := strconv.Atoi(info(t, side[0], "cluster", "cluster_group_voters"))
		return voters == len(side)
	})
}
