package sim

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// TestFailureDetection checks that a killed node is suspected immediately and a paused one after
// the node timeout, and that both are marked failed soon after that timeout. fail? is visible only
// until the nodes agree, and not at all if the others suspected the node first.
func TestFailureDetection(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		const timeout, late = time.Second, time.Second
		nodes := formShards(t, s.StartNodes(3), 3)
		flagged := func(flags string) time.Duration {
			t.Helper()
			row := regexp.MustCompile(regexp.QuoteMeta(nodes[2].Addr()) + `\S* master,` + flags + " ")
			return poll.Within(t, "a line matches "+row.String(), 30*time.Second, func() bool {
				return row.MatchString(do(t, nodes[0], "CLUSTER", "NODES"))
			})
		}
		detect := func() (suspected, failed time.Duration) {
			t.Helper()
			suspected = flagged(`fail\??`)
			return suspected, suspected + flagged("fail")
		}

		nodes[2].Pause()
		if suspected, failed := detect(); suspected < timeout*3/4 || failed > timeout+late {
			t.Errorf("a paused node: fail? after %v, fail after %v", suspected, failed)
		}
		nodes[2].Resume()
		awaitHealthy(t, nodes, 0)

		nodes[2].Kill()
		if suspected, failed := detect(); suspected > timeout*3/4 || failed < timeout*3/4 || failed > timeout+late {
			t.Errorf("a killed node: fail? after %v, fail after %v", suspected, failed)
		}
	})
}

// TestCopiedDataDir starts a copy of a node's data directory on another machine. The copy serves
// nothing, and the cluster is unaffected.
func TestCopiedDataDir(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3, "--cluster-node-timeout", "15000"), 3)
		do(t, nodes[0], "CLUSTER", "SAVECONFIG")
		duplicate := s.AddNode("--cluster-node-timeout", "15000", "--cluster-allow-reads-when-down", "yes")
		duplicate.Disk = nodes[0].CopyDisk()
		duplicate.Start()
		awaitLog(t, "ANOTHER PROCESS RUNS WITH THIS NODE'S ID", duplicate)
		key := tagIn(0)
		for _, command := range [][]string{{"SET", key, "v"}, {"GET", key}} {
			if v, err := duplicate.Do(command...); !strings.HasPrefix(v.Text, "CLUSTERDOWN") {
				t.Errorf("copy: got %v, %v for %v; want CLUSTERDOWN", v, err, command)
			}
		}
		do(t, nodes[0], "SET", key, "v")
		poll.Until(t, "the copy leaves the Raft group", func() bool {
			return !strings.Contains(do(t, duplicate, "CLUSTER", "INFO"), "cluster_group_state:")
		})
		do(t, duplicate, "CLUSTER", "RESET", "HARD")
		awaitHealthy(t, nodes, 0)
	})
}

// TestResetOfANeededVoter checks that a voter needed for the quorum rejects a reset, with advice.
func TestResetOfANeededVoter(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		expectRejected := func(want string, reset ...string) {
			t.Helper()
			start := time.Now()
			v, err := nodes[2].Do(append([]string{"CLUSTER", "RESET"}, reset...)...)
			if took := time.Since(start); !strings.Contains(v.Text, want) || took > 8*time.Second {
				t.Errorf("%v: %v, %v after %v", reset, v, err, took)
			}
			if n := strings.Count(do(t, nodes[2], "CLUSTER", "NODES"), "\n"); n != 3 {
				t.Errorf("node knows %d nodes, want 3", n)
			}
		}
		nodes[1].Kill()
		expectRejected("still needs for quorum")
		expectRejected("still needs for quorum", "HARD")
		nodes[0].Kill()
		expectRejected("CLUSTER RESET HARD")
		do(t, nodes[2], "CLUSTER", "RESET", "HARD")
	})
}

// TestResetOfANewReplica checks that a new replica can leave the cluster immediately, even while
// its store is being replaced. redis-cli --cluster del-node depends on this.
func TestResetOfANewReplica(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(4, "--cluster-node-timeout", "15000")
		nodes, added := formShards(t, nodes[:3], 3), nodes[3]
		loadKeys(t, nodes, 2000)
		for i := range 10 {
			follow(t, added, nodes[0])
			if i%2 == 1 {
				poll.Until(t, "the sync ends", func() bool { return info(t, added, "replication", "master_link_status") == "up" })
			} else {
				time.Sleep(time.Duration(i) * latency) // reset at different steps of the first sync
			}
			do(t, added, "CLUSTER", "RESET", "SOFT")
			for _, n := range nodes {
				_, _ = n.Do("CLUSTER", "FORGET", idOf(t, added)) // some nodes may not know it yet
			}
			do(t, added, "CLUSTER", "RESET", "HARD") // get a new ID; the old one is banned for a minute
		}
	})
}

// resetDuring returns the reply to a reset of n, during which change runs. The reset has to wait,
// because another of the three voters is down.
func resetDuring(t *testing.T, n, voter *Node, change func()) string {
	t.Helper()
	voter.Kill()
	reply := make(chan string, 1)
	go func() {
		v, _ := n.Do("CLUSTER", "RESET", "HARD") // the caller rejects an empty reply
		reply <- v.Text
	}()
	time.Sleep(10 * latency)
	change()
	voter.Start()
	return <-reply
}

// TestWriteDuringReset checks that a node stays if it acknowledges a write while its reset waits.
func TestWriteDuringReset(t *testing.T) {
	t.Parallel()
	for name, i := range map[string]int{"empty primary": 0, "promoted replica": 2} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 3, 0)
				reply := resetDuring(t, nodes[i], nodes[1], func() {
					if i > 0 {
						do(t, nodes[i], "CLUSTER", "FAILOVER")
					}
					eventually(t, nodes[i], "SET", "k", "v")
				})
				if got := do(t, nodes[i], "DBSIZE"); !strings.Contains(reply, "containing keys") || got != "1" {
					t.Errorf("got reply %q and %s keys, want a rejection and 1", reply, got)
				}
			})
		})
	}
}

// TestDemotionDuringReset checks that a reset erases a primary that has become a replica.
func TestDemotionDuringReset(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		reply := resetDuring(t, nodes[0], nodes[1], func() {
			do(t, nodes[2], "CLUSTER", "FAILOVER")
			eventually(t, nodes[2], "SET", "k", "v")
			poll.Until(t, "the key is replicated", func() bool { return do(t, nodes[0], "DBSIZE") == "1" })
		})
		if got := do(t, nodes[0], "DBSIZE"); reply != "OK" || got != "0" {
			t.Errorf("got reply %q and %s keys, want OK and 0", reply, got)
		}
	})
}
