package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

func awaitExclusion(t *testing.T, n *Node, want string) {
	t.Helper()
	poll.Until(t, n.String()+" reports cluster_excluded:"+want, func() bool { return info(t, n, "cluster", "cluster_excluded") == want })
}

// checkSuperseded checks that nodes which have just returned acknowledge no write, report why, and
// keep their only key.
func checkSuperseded(t *testing.T, nodes []*Node) {
	t.Helper()
	for range 50 {
		for _, n := range nodes {
			if v, err := n.Do("SET", "x", "old"); err == nil && !v.IsError() {
				t.Fatalf("%v acknowledged a write", n)
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	for _, n := range nodes {
		awaitExclusion(t, n, "superseded")
		if v, _ := n.Do("GET", "x"); v.Text != resp.ErrSuperseded || do(t, n, "DBSIZE") != "1" {
			t.Fatalf("%v replies %q, and has %s keys", n, v.Text, do(t, n, "DBSIZE"))
		}
	}
}

// TestSupersededQuorumReturns brings back two of three voters after the survivor has recovered,
// forgotten them and restarted.
func TestSupersededQuorumReturns(t *testing.T) {
	recoverOn := func(t *testing.T, n *Node) {
		if err := runRecover(t, n); err != nil {
			t.Fatal(err)
		}
	}
	takeOver := func(t *testing.T, n *Node) { do(t, n, "CLUSTER", "FAILOVER", "TAKEOVER") }
	for name, c := range map[string]struct {
		leave, back func(*Node)
		rebuild     func(*testing.T, *Node)
	}{
		"killed, recover":  {(*Node).Kill, (*Node).Start, recoverOn},
		"paused, takeover": {(*Node).Pause, (*Node).Resume, takeOver},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 3, 0, "--cluster-allow-reads-when-down", "yes")
				lost, survivor := nodes[:2], nodes[2]
				storeOldKey(t, nodes[0], 2)
				cluster, ids := info(t, survivor, "cluster", "cluster_id"), []string{idOf(t, lost[0]), idOf(t, lost[1])}
				c.leave(lost[0])
				c.leave(lost[1])
				time.Sleep(5 * time.Second)
				c.rebuild(t, survivor)
				for _, id := range ids {
					eventually(t, survivor, "CLUSTER", "FORGET", id)
				}
				survivor.Stop()
				survivor.Start()
				eventually(t, survivor, "SET", "x", "new")
				if got := info(t, survivor, "cluster", "cluster_id"); got != cluster || got == "" {
					t.Errorf("the cluster's ID changed from %q to %q", cluster, got)
				}

				survivor.SlowDown(50*time.Millisecond, 0)
				c.back(lost[0])
				c.back(lost[1])
				checkSuperseded(t, lost)
				if v, _ := lost[0].Do("CLUSTER", "RECOVER"); !strings.Contains(v.Text, "already recovered") {
					t.Errorf("CLUSTER RECOVER: got %q", v.Text)
				}

				survivor.Kill()
				for _, n := range lost {
					n.PowerOff()
					n.Start()
				}
				checkSuperseded(t, lost)

				recoverOn(t, lost[0]) // the survivor is lost too
				eventually(t, owner(t, lost, "x"), "SET", "x", "again")
			})
		})
	}
}

func TestForgottenReplicaReturns(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 4, 0)
		gone, id := nodes[3], idOf(t, nodes[3])
		gone.Kill()
		for _, n := range nodes[:3] {
			eventually(t, n, "CLUSTER", "FORGET", id)
		}
		gone.Start()
		awaitExclusion(t, gone, "forgotten")
		awaitLog(t, "have forgotten this node", gone)
		for _, n := range nodes[:3] {
			meet(t, gone, n)
		}
		awaitExclusion(t, gone, "")
	})
}

// TestConcurrentTakeovers loses all primaries and the quorum, and promotes all replicas at once.
func TestConcurrentTakeovers(t *testing.T) {
	t.Run("connected", func(t *testing.T) { testConcurrentTakeovers(t, 0) })
	t.Run("stalled links", func(t *testing.T) { testConcurrentTakeovers(t, 7*time.Second, "--cluster-node-timeout", "15000") })
}

func testConcurrentTakeovers(t *testing.T, stall time.Duration, args ...string) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := sixNodes(t, s, args...)
		time.Sleep(5 * time.Second)
		voters, _ := splitByVote(t, nodes)
		var lost, survivors []*Node
		for _, primary := range nodes[:3] {
			replica := replicaOf(t, nodes, primary)
			if !slices.Contains(voters, primary) {
				do(t, replica, "CLUSTER", "FAILOVER")
				awaitRole(t, primary, "slave", electionTime)
				awaitHealthy(t, nodes, 1)
				primary, replica = replica, primary
			}
			lost, survivors = append(lost, primary), append(survivors, replica)
		}
		killAll(lost)
		var takeovers sync.WaitGroup
		for _, n := range survivors {
			takeovers.Go(func() {
				if v, err := n.Do("CLUSTER", "FAILOVER", "TAKEOVER"); err != nil || v.IsError() {
					t.Errorf("%v: got %q, %v", n, v.Text, err)
				}
			})
		}
		if stall > 0 {
			for _, n := range survivors {
				s.Isolate(n)
			}
			time.Sleep(stall)
			s.Heal()
		}
		takeovers.Wait()
		serving := func() bool {
			return !slices.ContainsFunc(survivors, func(n *Node) bool { return !strings.Contains(do(t, n, "CLUSTER", "INFO"), "cluster_state:ok") })
		}
		poll.Until(t, "the survivors serve", serving)
		poll.Succeeds(t, time.Minute, func() error {
			if !serving() {
				t.Fatal("the addition of a voter has interrupted the leases")
			}
			leader := wire.Fields(do(t, survivors[0], "CLUSTER", "INFO"))["cluster_group_leader"]
			for _, n := range survivors {
				info := wire.Fields(do(t, n, "CLUSTER", "INFO"))
				if info["cluster_group_generation"] != "1" || info["cluster_group_leader"] != leader {
					return fmt.Errorf("%v is not in the Raft group of %s: %v", n, leader, info)
				}
			}
			return nil
		})
	})
}
