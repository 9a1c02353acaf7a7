package sim

import (
	"testing"
	"time"
)

// TestRestoredVoterKeepsAFailover restores a voter to before a failover that it has helped to
// commit. With the former primary, which has missed that failover, it forms a quorum.
func TestRestoredVoterKeepsAFailover(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	runShard(t, "the witness starts last", defaultTimeout, func(t *testing.T, _ *Sim, primary, replica, voter *Node) {
		snapshot := voter.CopyDisk()
		primary.Kill()
		awaitRole(t, replica, "master", time.Minute)
		eventually(t, replica, "SET", "key", "value")
		storeOldKey(t, replica, 0)
		replica.Kill()
		voter.RestoreDisk(snapshot)
		startAll([]*Node{primary, voter})
		time.Sleep(electionTime)
		for _, n := range []*Node{primary, voter} {
			if info(t, n, "cluster", "cluster_group_state") == "leader" {
				t.Errorf("violation: %v leads the Raft group without a committed entry", n)
			}
		}
		replica.Start()
		nodes := []*Node{primary, replica, voter}
		awaitHealthy(t, nodes, 1)
		awaitRole(t, replica, "master", 0)
		checkOldKey(t, nodes)
	})
}

// TestRestoredSoleVoterKeepsAFailover restores the only voter to when it was the primary.
func TestRestoredSoleVoterKeepsAFailover(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 0)
		voter := raftLeader(t, nodes)
		other := without(nodes, voter)[0]
		promote := func(n *Node) {
			t.Helper()
			awaitInSync(t, n)
			do(t, n, "CLUSTER", "FAILOVER")
			awaitRole(t, n, "master", time.Minute)
			awaitHealthy(t, nodes, 1)
			time.Sleep(2 * time.Second)
		}
		if voter != nodes[0] {
			promote(voter)
		}
		snapshot := voter.CopyDisk()
		promote(other)
		storeOldKey(t, other, 1)
		voter.RestoreDisk(snapshot)
		voter.Start()
		time.Sleep(electionTime)
		awaitHealthy(t, nodes, 1)
		awaitRole(t, other, "master", 0)
		checkOldKey(t, nodes)
		promote(voter)
		checkOldKey(t, nodes)
	})
}

// TestAbsentVoterDelaysNoRestart restarts all nodes but one. The others serve as soon as their
// quiet period has ended.
func TestAbsentVoterDelaysNoRestart(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	runShard(t, "default timeout", defaultTimeout, func(t *testing.T, _ *Sim, primary, replica, voter *Node) {
		killAll([]*Node{primary, replica, voter})
		startAll([]*Node{primary, replica})
		began := time.Now()
		eventually(t, primary, "SET", "key", "value")
		if took := time.Since(began); took > 16500*time.Millisecond {
			t.Errorf("the restart took %v, want about one node timeout", took)
		}
	})
}
