package sim

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/durability"
)

// These tests check that the status of a shard that waits for a better copy names a command that
// ends the wait, and keeps as much data as possible.

// endWait runs that command.
func endWait(t *testing.T, s *Sim, seed *Node) {
	t.Helper()
	status, err := testbed{s}.Status(t.Context(), seed.Addr())
	m := regexp.MustCompile(`"accept_loss":"cairn cluster failover (\S+) (--\w+)"`).FindStringSubmatch(string(status))
	if m == nil {
		t.Fatalf("the status names no command: %s, %v", status, err)
	}
	if err := (testbed{s}).Operate(t.Context(), seed.Addr(), durability.Command{Name: "failover", Nodes: m[1:2], Flag: m[2]}); err != nil {
		t.Fatal(err)
	}
}

func TestWaitEndsWithReplicaThatIsNeverElected(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1)
		primary, replica := nodes[0], nodes[1]
		do(t, replica, "CONFIG", "SET", "replica-priority", "0")
		time.Sleep(3 * time.Second)
		storeOldKey(t, primary, 1)
		primary.Kill()
		hideStore(t, primary)
		primary.Start()
		time.Sleep(electionTime)
		if v, _ := primary.Do("CLUSTER", "FAILOVER", "FORCE"); !v.IsError() {
			t.Fatal("FORCE promoted an empty primary, although its replica has the data")
		}
		endWait(t, s, primary)
		checkOldKey(t, nodes)
	})
}

// TestWaitEndsWithLatestHistory offers a former primary, whose log is longer but ends before the
// last failover.
func TestWaitEndsWithLatestHistory(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 2)
		former, others := nodes[0], nodes[1:3]
		awaitInSync(t, others[0])
		awaitInSync(t, others[1])
		killAll(others)
		do(t, former, "SET", "unreplicated", strings.Repeat("x", 100_000))
		former.Kill()
		startAll(others)
		time.Sleep(electionTime)
		primary := owner(t, nodes[1:], "key")
		replica := without(others, primary)[0]
		storeOldKey(t, primary, 1)
		replica.Kill()
		eventually(t, primary, "SET", "key", "value")
		time.Sleep(2 * time.Second)
		primary.Kill()
		startAll([]*Node{former, replica})
		time.Sleep(electionTime)
		endWait(t, s, replica)
		checkOldKey(t, without(nodes, primary))
	})
}

// TestWaitEndsAfterPowerLoss starts one member of a shard, which may have lost synchronously
// replicated writes.
func TestWaitEndsAfterPowerLoss(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for i, name := range []string{"primary", "replica"} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 2, 3, append([]string{"--appendfsync", "everysec"}, withAcks...)...)
				storeOldKey(t, nodes[0], 1)
				time.Sleep(2 * time.Second)
				nodes[0].PowerOff()
				nodes[1].PowerOff()
				nodes[i].Start()
				time.Sleep(electionTime)
				endWait(t, s, nodes[i])
				if info(t, nodes[i], "cluster", "cluster_lease_ms") == "0" {
					t.Fatal("the node has no lease")
				}
				nodes[1-i].Start() // replies still need a replica
				checkOldKey(t, nodes)
			})
		})
	}
}

// TestUnsyncedReplicaIsNoCopy checks that no command waits for a promotion that cannot happen.
func TestUnsyncedReplicaIsNoCopy(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 1, 3)
		primary, replica, seed := nodes[0], nodes[1], nodes[2]
		storeOldKey(t, primary, 0)
		id := idOf(t, primary)
		primary.Kill()
		eventually(t, replica, "CLUSTER", "REPLICATE", id)
		time.Sleep(electionTime)
		for _, c := range []durability.Command{
			{Name: "failover", Nodes: []string{replica.Addr()}, Flag: "--force"},
			{Name: "replace", Nodes: []string{primary.Addr(), s.StartNodes(1)[0].Addr()}},
			{Name: "remove", Nodes: []string{primary.Addr()}},
		} {
			if err := (testbed{s}).Operate(t.Context(), seed.Addr(), c); err == nil || !strings.Contains(err.Error(), "no running replica with a copy") {
				t.Errorf("%s: got %v, want an error that names the cause", c.Name, err)
			}
		}
	})
}
