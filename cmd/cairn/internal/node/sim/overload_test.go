package sim

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestOverloadedCluster imitates a machine with far more work than processors. Every node has a
// slow disk and slow links, and stalls again and again. During each partition, one more node
// stalls for about the node timeout. The cluster must then become healthy, although it stays slow.
func TestOverloadedCluster(t *testing.T) {
	skipVariant(t)
	seed := seeds.Next(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := sixNodes(t, s, "--cluster-node-timeout", "1500", "--replication-acks", "1")
		load := startWorkload(t, nodes, seed, 2)
		rng := rand.New(rand.NewPCG(seed, 0))
		for _, n := range nodes {
			n.SlowDown(20*time.Millisecond, 400*time.Millisecond)
		}
		for range soak.Size(1, 3) {
			order := rng.Perm(len(nodes))
			s.Isolate(nodes[order[0]], nodes[order[1]])
			pauseRepeatedly(nodes[order[2]], rng, 1500*time.Millisecond)
			var stalls []func(context.Context)
			for _, n := range nodes {
				stalls = append(stalls, stallBriefly(n, rand.New(rand.NewPCG(seed, rng.Uint64()))))
			}
			stop := background(t, stalls...)
			s.Logf("healing the partition")
			s.Net.Heal()
			start := time.Now()
			poll.Succeeds(t, time.Minute, func() error { return target(nodes).Healthy(3, false) })
			t.Logf("healthy after: %v", time.Since(start))
			stop()
		}
		s.Heal()
		awaitHealthy(t, nodes, 3)
		load.check()
	})
}

// pauseRepeatedly pauses a node three times, each for between half and one and a half times the
// timeout.
func pauseRepeatedly(n *Node, rng *rand.Rand, timeout time.Duration) {
	for range 3 {
		n.Pause()
		time.Sleep(timeout/2 + time.Duration(rng.Int64N(int64(timeout))))
		n.Resume()
		time.Sleep(time.Duration(rng.Int64N(int64(timeout / 5))))
	}
}

// stallBriefly returns a function that pauses a node about once a second, for 100 ms on average.
func stallBriefly(n *Node, rng *rand.Rand) func(context.Context) {
	return func(ctx context.Context) {
		for wake.Sleep(ctx, time.Duration(rng.Int64N(int64(2*time.Second)))) == nil {
			n.sim.Net.Pause(n.IP)
			time.Sleep(time.Duration(rng.ExpFloat64() * float64(100*time.Millisecond)))
			n.sim.Net.Resume(n.IP)
		}
	}
}

// TestElectionsOnSlowDisks checks that the Raft group replaces its leader even if the syncs of one
// election take several times the election timeout, which is 300 ms here.
func TestElectionsOnSlowDisks(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(5, "--cluster-node-timeout", "900"), 5)
		for _, n := range nodes {
			n.SlowDown(0, 500*time.Millisecond)
		}
		for range 2 {
			leader := raftLeader(t, nodes)
			leader.Kill()
			nodes = without(nodes, leader)
		}
		raftLeader(t, nodes)
	})
}
