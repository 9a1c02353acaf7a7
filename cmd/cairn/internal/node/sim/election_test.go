package sim

import (
	"crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// These tests check that elections go by the writes that a replica lacks.

const (
	// electionTime suffices for an election, even after all nodes have restarted.
	electionTime = 8 * time.Second
	// longOutage exceeds every timeout of a node.
	longOutage = 14 * time.Second
)

// runShard runs a subtest on a primary, its replica, and a voter without data.
func runShard(t *testing.T, name string, args []string, test func(t *testing.T, s *Sim, primary, replica, voter *Node)) {
	t.Run(name, func(t *testing.T) {
		Run(t, func(t *testing.T, s *Sim) {
			nodes := oneShard(t, s, 2, 1, args...)
			time.Sleep(2 * time.Second)
			test(t, s, nodes[0], nodes[1], nodes[2])
		})
	})
}

// outrun writes more than a replica's link can carry in a minute, and then the old key.
func outrun(t *testing.T, s *Sim, primary, replica *Node) {
	t.Helper()
	s.Throttle(primary, replica, 100_000)
	var value strings.Builder
	for value.Len() < 100_000 {
		value.WriteString(rand.Text())
	}
	for range 80 {
		do(t, primary, "SET", "filler", value.String())
	}
	storeOldKey(t, primary, 0)
}

// expectWait checks that a replica is not elected, and that the old key returns with the primary.
func expectWait(t *testing.T, s *Sim, primary, replica *Node, reason string) {
	t.Helper()
	time.Sleep(electionTime)
	awaitRole(t, replica, "slave", 0)
	if got := info(t, replica, "cluster", "cluster_promotion_blocked"); got == "" || reason != "" && got != reason {
		t.Errorf("cluster_promotion_blocked is %q, want %q", got, reason)
	}
	s.Heal()
	primary.Start()
	checkOldKey(t, []*Node{primary, replica})
	poll.Until(t, "the replica is a candidate again", func() bool { return info(t, replica, "cluster", "cluster_promotion_blocked") == "" })
}

// TestGracefulStopsLoseNothing stops a primary whose replica lacks a write.
func TestGracefulStopsLoseNothing(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	patient := []string{"--shutdown-timeout", "1"}
	runShard(t, "lagging replica", patient, func(t *testing.T, s *Sim, primary, replica, voter *Node) {
		outrun(t, s, primary, replica)
		primary.Stop()
		killAll([]*Node{replica, voter}) // only the Raft group remembers
		startAll([]*Node{replica, voter})
		expectWait(t, s, primary, replica, "behind")
	})
	runShard(t, "killed while stopping", patient, func(t *testing.T, s *Sim, primary, replica, _ *Node) {
		outrun(t, s, primary, replica)
		conn := dial(t, primary)
		go func() { _, _ = conn.Must("SHUTDOWN") }() // gets no reply
		time.Sleep(4 * time.Second)
		primary.Kill()
		expectWait(t, s, primary, replica, "behind")
	})
	runShard(t, "stopped replica", patient, func(t *testing.T, s *Sim, primary, replica, voter *Node) {
		replica.Stop()
		storeOldKey(t, primary, 0)
		primary.Stop()
		voter.Stop()
		startAll([]*Node{replica, voter})
		expectWait(t, s, primary, replica, "behind")
	})
	runShard(t, "final state of an earlier term", patient, func(t *testing.T, s *Sim, primary, replica, _ *Node) {
		replica.Stop()
		primary.Stop()
		primary.Start()
		storeOldKey(t, primary, 0)
		primary.Kill()
		primary.Start()
		time.Sleep(electionTime)
		primary.Stop()
		replica.Start()
		expectWait(t, s, primary, replica, "behind")
	})
	// The primary serves on the rest of its lease.
	longLease := slices.Concat(patient, []string{"--cluster-node-timeout", "3000"})
	runShard(t, "no quorum", longLease, func(t *testing.T, _ *Sim, primary, replica, voter *Node) {
		storeOldKey(t, primary, 0)
		time.Sleep(2 * time.Second) // an idle primary keeps a stopped replica in the set
		voter.Stop()
		replica.Stop()
		if v, err := primary.Do("SET", "key", "value"); err == nil && !v.IsError() {
			t.Fatal("a write was acknowledged that the stopped replica would lose")
		}
		primary.Kill()
		startAll([]*Node{replica, voter})
		awaitRole(t, replica, "master", 2*electionTime)
		checkOldKey(t, []*Node{replica})
	})
	runShard(t, "no quorum, and no announcement", longLease, func(t *testing.T, s *Sim, primary, replica, voter *Node) {
		s.Net.Cut(replica.IP, primary.IP)
		replica.Stop()
		s.Heal()
		voter.Stop()
		storeOldKey(t, primary, 0)
		primary.Stop()
		startAll([]*Node{replica, voter})
		time.Sleep(time.Second)
		replica.Stop()
		replica.Start()
		expectWait(t, s, primary, replica, "")
	})
	runShard(t, "no quorum after a restart", longLease, func(t *testing.T, s *Sim, primary, replica, voter *Node) {
		replica.Stop()
		primary.Stop()
		time.Sleep(time.Second)
		voter.Stop()
		startAll([]*Node{primary, voter})
		// With slower syncs, a Raft election outlasts its timeout, and can fail repeatedly.
		primary.SlowDown(0, 200*time.Millisecond)
		voter.SlowDown(0, 200*time.Millisecond)
		storeOldKey(t, primary, 0)
		voter.Kill() // before it has logged any pending request
		primary.Stop()
		s.Heal()
		startAll([]*Node{replica, voter})
		expectWait(t, s, primary, replica, "")
	})
	runShard(t, "no quorum, and a full disk", longLease, func(t *testing.T, s *Sim, primary, replica, voter *Node) {
		replica.FillDisk()
		_ = replica.TryStop() // fails to save nodes.conf
		s.Heal()
		storeOldKey(t, primary, 0)
		voter.Stop()
		primary.Stop()
		startAll([]*Node{replica, voter})
		expectWait(t, s, primary, replica, "")
	})
	t.Run("no quorum, but a witness", func(t *testing.T) {
		Run(t, func(t *testing.T, s *Sim) {
			nodes := oneShard(t, s, 2, 3, longLease...)
			primary, replica, witness := nodes[0], nodes[1], nodes[2]
			voters, _ := splitByVote(t, nodes)
			for _, n := range nodes[2:] {
				if !slices.Contains(voters, n) {
					witness = n
				}
			}
			if 2*len(without(voters, primary, witness)) < len(voters) {
				t.Fatalf("the primary and the witness are a quorum of %v", voters)
			}
			time.Sleep(2 * time.Second)
			stopped := append(without(nodes[2:], witness), replica)
			killAll(stopped)
			time.Sleep(time.Second) // a proposal could be committed after the restart
			storeOldKey(t, primary, 0)
			primary.Stop()
			startAll(stopped)
			expectWait(t, s, primary, replica, "behind")
		})
	})
}

// TestElectionsLoseOnlyRecentWrites kills a primary whose replica lacks an old write.
func TestElectionsLoseOnlyRecentWrites(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	runShard(t, "slow link", nil, func(t *testing.T, s *Sim, primary, replica, voter *Node) {
		outrun(t, s, primary, replica)
		time.Sleep(2 * time.Second)
		killAll([]*Node{primary, replica, voter})
		startAll([]*Node{replica, voter})
		expectWait(t, s, primary, replica, "behind")
	})
	runShard(t, "stopped replica", nil, func(t *testing.T, s *Sim, primary, replica, _ *Node) {
		replica.Stop()
		storeOldKey(t, primary, 0)
		primary.Kill()
		replica.Start()
		expectWait(t, s, primary, replica, "behind")
	})
	runShard(t, "short terms", nil, func(t *testing.T, s *Sim, primary, replica, _ *Node) {
		replica.Kill()
		for range 6 {
			storeOldKey(t, primary, 0)
			time.Sleep(3 * time.Second)
			primary.Kill()
			primary.Start()
		}
		primary.Kill()
		replica.Start()
		expectWait(t, s, primary, replica, "behind")
	})
	runShard(t, "restored replica", nil, func(t *testing.T, s *Sim, primary, replica, _ *Node) {
		snapshot := replica.CopyDisk()
		storeOldKey(t, primary, 1)
		time.Sleep(9 * time.Second)
		primary.Kill()
		replica.RestoreDisk(snapshot)
		replica.Start()
		expectWait(t, s, primary, replica, "behind")
	})
	runShard(t, "repaired log", nil, func(t *testing.T, _ *Sim, primary, replica, _ *Node) {
		replica.Stop()
		storeOldKey(t, primary, 0)
		for _, value := range []string{"in a corrupt record", "later"} {
			eventually(t, primary, "SET", "key", value)
			time.Sleep(2 * time.Second)
		}
		primary.Kill()
		if err := corruptAndRepairLog(primary, "in a corrupt record"); err != nil {
			t.Fatal(err)
		}
		startAll([]*Node{primary, replica})
		time.Sleep(electionTime)
		awaitRole(t, replica, "slave", 0)
		eventually(t, primary, "CLUSTER", "FAILOVER", "TAKEOVER")
		checkOldKey(t, []*Node{primary, replica})
	})
}

// TestCurrentReplicaIsElected removes a primary for good. Its replica has every write.
func TestCurrentReplicaIsElected(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, outage := range map[string]func(primary, replica, voter *Node){
		"long power failure": func(primary, replica, voter *Node) {
			for _, n := range []*Node{primary, replica, voter} {
				n.PowerOff()
			}
			time.Sleep(longOutage)
			startAll([]*Node{replica, voter})
		},
		"idle shard": func(primary, replica, _ *Node) {
			replica.Stop()
			time.Sleep(longOutage)
			primary.Kill()
			replica.Start()
		},
		"graceful stops": func(primary, replica, voter *Node) {
			for _, n := range []*Node{replica, primary, voter} {
				n.Stop()
			}
			time.Sleep(longOutage)
			startAll([]*Node{replica, voter})
		},
	} {
		runShard(t, name, nil, func(t *testing.T, _ *Sim, primary, replica, voter *Node) {
			storeOldKey(t, primary, 1)
			time.Sleep(4 * time.Second)
			outage(primary, replica, voter)
			awaitRole(t, replica, "master", 2*electionTime)
			checkOldKey(t, []*Node{replica})
		})
	}
}

// TestLaggingReplicaIsElected covers the cases in which availability outweighs a missing write.
func TestLaggingReplicaIsElected(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	miss := func(t *testing.T, primary, replica *Node, age time.Duration) {
		replica.Kill()
		do(t, primary, "SET", "key", "value")
		time.Sleep(age)
		primary.Kill()
		replica.Start()
	}
	runShard(t, "recent write", nil, func(t *testing.T, _ *Sim, primary, replica, _ *Node) {
		miss(t, primary, replica, 0)
		awaitRole(t, replica, "master", 2*electionTime)
	})
	runShard(t, "factor 0", anyLag, func(t *testing.T, _ *Sim, primary, replica, _ *Node) {
		miss(t, primary, replica, longOutage)
		awaitRole(t, replica, "master", 2*electionTime)
	})
}

// TestCorruptTailKeepsAcknowledgedWrite corrupts a primary's last record, which then looks torn.
// The replica that has acknowledged it starts late.
func TestCorruptTailKeepsAcknowledgedWrite(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1, slices.Concat(withAcks, []string{"--appendfsync", "always"})...)
		eventually(t, nodes[0], "SET", "key", "the last record")
		killAll(nodes[:2])
		if err := corruptLogRecord(nodes[0], "the last record"); err != nil {
			t.Fatal(err)
		}
		nodes[0].Start()
		nodes[0].Stop() // the next start finds an intact log
		nodes[0].Start()
		time.Sleep(electionTime)
		nodes[1].Start()
		awaitHealthy(t, nodes, 1)
		if got := do(t, owner(t, nodes, "key"), "GET", "key"); got != "the last record" {
			t.Fatalf("the acknowledged write is lost: got %q", got)
		}
	})
}

// TestForcedReplicaKeepsItsRole promotes a restarted replica beside one that has a longer log.
func TestForcedReplicaKeepsItsRole(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		do(t, nodes[2], "CONFIG", "SET", "cluster-replica-no-failover", "yes")
		nodes[1].Kill()
		storeOldKey(t, nodes[0], 1)
		nodes[0].Kill()
		s.Isolate(nodes[1])
		nodes[1].Start()
		do(t, nodes[1], "CONFIG", "SET", "cluster-replica-no-failover", "yes")
		s.Heal()
		time.Sleep(electionTime)
		nodes[1].SlowDown(10*time.Millisecond, 0) // the other replica is a candidate in time
		eventually(t, nodes[1], "CLUSTER", "FAILOVER", "FORCE")
		do(t, nodes[2], "CONFIG", "SET", "cluster-replica-no-failover", "no")
		time.Sleep(electionTime)
		awaitRole(t, nodes[1], "master", 0)
	})
}

// TestShardServesBehindASlowLink gives a primary round trips of a third to a half of its lease.
func TestShardServesBehindASlowLink(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for _, delay := range []time.Duration{175 * time.Millisecond, 260 * time.Millisecond} {
		runShard(t, delay.String(), nil, func(t *testing.T, _ *Sim, primary, replica, _ *Node) {
			primary.SlowDown(delay, 0)
			time.Sleep(electionTime)
			poll.Until(t, "the shard accepts a write", func() bool {
				return slices.ContainsFunc([]*Node{primary, replica}, func(n *Node) bool {
					v, err := n.Do("SET", "key", "value")
					return err == nil && !v.IsError()
				})
			})
		})
	}
}
