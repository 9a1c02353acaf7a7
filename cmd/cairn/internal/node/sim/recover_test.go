package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

func recoveryClient(s *Sim) *admin.Client {
	return &admin.Client{Access: wire.Access{Dialer: s.Dial}, Timeout: 5 * time.Second}
}

// runRecover does what cairn cluster recover does.
func runRecover(t *testing.T, seed *Node) error {
	t.Helper()
	client := recoveryClient(seed.sim)
	answers, err := client.Cluster(t.Context(), []string{seed.Addr()})
	if err != nil {
		return err
	}
	plan, err := admin.PlanRecovery(answers)
	if err != nil {
		return err
	}
	return plan.Recover(t.Context(), client)
}

// TestLateRecovery recovers when no replica is valid any longer. One survivor lags, and has just
// restarted. The other one is promoted, and serves as soon as the command has returned.
func TestLateRecovery(t *testing.T) {
	for name, restart := range map[string]bool{"running": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			skipVariant(t)
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 3, 2)
				lagging, best := nodes[1], nodes[2]
				time.Sleep(2 * time.Second)
				lagging.Kill()
				storeOldKey(t, nodes[0], 1)
				killAll(without(nodes, best))
				time.Sleep(15 * time.Second)
				if restart {
					best.PowerOff()
					best.Start()
				}
				lagging.Start()
				if err := runRecover(t, lagging); err != nil {
					t.Fatal(err)
				}
				do(t, best, "SET", "k", "v")
				checkOldKey(t, nodes)
			})
		})
	}
}

// TestRecoveryFromAStaleTable recovers from a node that has missed the move of its replica to the
// other shard. The command reports that shard's slots. The replica then returns with their only
// copy, and keeps it until an operator decides otherwise.
func TestRecoveryFromAStaleTable(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(3)
		lost, survivor, moved := nodes[0], nodes[1], nodes[2]
		formShards(t, nodes, 2)
		storeOldKey(t, lost, 1)
		moveReplicaTo(t, moved, survivor)
		do(t, moved, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
		survivor.Kill()
		raftLeader(t, without(nodes, survivor))
		moveReplicaTo(t, moved, lost)
		killAll(nodes)
		survivor.Start()
		if err := runRecover(t, survivor); err == nil || !strings.Contains(err.Error(), "slots 0-8191 are not served") {
			t.Fatalf("got %v, want an error that names the slots", err)
		}
		for range 2 {
			moved.Kill()
			moved.Start()
			poll.Until(t, "the replica is quarantined", func() bool { return info(t, moved, "cluster", "cluster_quarantined") == "1" })
			time.Sleep(3 * time.Second)
			if got := do(t, moved, "DBSIZE"); got != "1" {
				t.Fatalf("got %s keys, want 1", got)
			}
		}
		moveReplicaTo(t, moved, survivor)
	})
}
