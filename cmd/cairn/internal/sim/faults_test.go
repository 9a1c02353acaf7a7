package sim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// nemesis injects random faults into a cluster of three shards with two nodes each.
type nemesis struct {
	t     *testing.T
	sim   *Sim
	nodes []*Node
	rng   *rand.Rand
	mover *lincheck.Mover
	// syncAlways is set if appendfsync is always. Otherwise only one node may lose power at a time,
	// because a write must survive on one node of its shard.
	syncAlways, powerLost bool
}

// faults lists the kinds of fault. Each applies to a random running node.
var faults = []func(*nemesis, *Node){
	func(_ *nemesis, n *Node) { n.Kill() },
	func(_ *nemesis, n *Node) { n.Stop() },
	func(_ *nemesis, n *Node) { n.Pause() },
	func(m *nemesis, n *Node) { m.sim.Isolate(n) },
	func(m *nemesis, n *Node) { m.sim.Isolate(n, m.anyNode(), m.anyNode()) },
	(*nemesis).powerOff,
	(*nemesis).killAll,
	(*nemesis).cutOneWay,
	(*nemesis).cutLink,
	(*nemesis).slowDown,
	func(m *nemesis, n *Node) { pauseRepeatedly(n, m.rng, time.Second) },
	(*nemesis).failOver,
	(*nemesis).moveSlots,
	(*nemesis).moveSlots,
}

func (m *nemesis) anyNode() *Node { return m.nodes[m.rng.IntN(len(m.nodes))] }

func (m *nemesis) upTo(d time.Duration) time.Duration { return time.Duration(m.rng.Int64N(int64(d))) }

func (m *nemesis) powerOff(n *Node) {
	if m.syncAlways || !m.powerLost {
		m.powerLost = true
		m.sim.Isolate(n)
		n.PowerOff()
	}
}

func (m *nemesis) killAll(*Node) {
	for _, n := range m.nodes {
		if m.syncAlways {
			n.PowerOff()
		} else {
			n.Kill()
		}
	}
}

// cutOneWay drops either the traffic from a node or the traffic to it.
func (m *nemesis) cutOneWay(n *Node) {
	outgoing := m.rng.IntN(2) == 0
	for _, other := range without(m.nodes, n) {
		if outgoing {
			m.sim.Cut(n, other)
		} else {
			m.sim.Cut(other, n)
		}
	}
}

// cutLink separates two nodes that all others can still reach.
func (m *nemesis) cutLink(n *Node) {
	other := without(m.nodes, n)[m.rng.IntN(len(m.nodes)-1)]
	m.sim.Cut(n, other)
	m.sim.Cut(other, n)
}

func (m *nemesis) slowDown(n *Node) { n.SlowDown(m.upTo(300*time.Millisecond), m.upTo(time.Second)) }

// failOver requests a failover, which a primary rejects and other faults may prevent.
func (m *nemesis) failOver(n *Node) {
	command := []string{"CLUSTER", "FAILOVER", "FORCE"}[:2+m.rng.IntN(2)]
	_, err := m.mover.Cluster.Query(n.Addr(), command...)
	m.sim.Logf("%v on %v: %v", command, n, err)
}

func (m *nemesis) moveSlots(n *Node) {
	if id, err := m.mover.Cluster.Query(n.Addr(), "CLUSTER", "MYID"); err == nil {
		m.sim.Logf("%s to the shard of %v", m.mover.Start(m.t.Context(), m.rng, id.Text), n)
	}
}

// round injects up to three overlapping faults.
func (m *nemesis) round() {
	for range 1 + m.rng.IntN(3) {
		if fault, n := faults[m.rng.IntN(len(faults))], m.anyNode(); n.Running() {
			fault(m, n)
		}
		time.Sleep(m.upTo([]time.Duration{20 * time.Millisecond, 2 * time.Second}[m.rng.IntN(2)]))
	}
	time.Sleep(m.upTo(4 * time.Second))
}

// heal reverts all faults, and waits for the cluster to recover without help.
func (m *nemesis) heal() {
	m.sim.Heal()
	for _, i := range m.rng.Perm(len(m.nodes)) {
		if n := m.nodes[i]; !n.Running() {
			n.Start() // fails if the node has exited unexpectedly
		}
	}
	poll.Succeeds(m.t, 30*time.Second, func() error { return m.mover.Cluster.Healthy(3, false) })
	m.sim.Logf("the cluster is healthy")
	if err := m.mover.Finish(m.t.Context()); err != nil {
		m.t.Fatal(err)
	}
	if m.powerLost { // let all logs sync
		time.Sleep(2 * time.Second)
		m.powerLost = false
	}
}

// TestRandomFaults checks that with replication-acks, the history of every key is linearizable
// during partitions, pauses, crashes, power failures, failovers, slot migrations and slow nodes,
// and that the cluster recovers when they end.
func TestRandomFaults(t *testing.T) {
	t.Parallel()
	runs, rounds := soak.Size(2, 4), soak.Size(4, 10)
	if testing.Short() {
		runs, rounds = 1, 3
	}
	for run := range runs {
		seed, policy := seeds.Next(t), []string{"everysec", "always"}[run%2]
		t.Run(fmt.Sprint(run, "-", policy), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := sixNodes(t, s, "--replication-acks", "1", "--appendfsync", policy)
				load := startWorkload(t, nodes, seed, 4)
				m := &nemesis{
					t: t, sim: s, nodes: nodes, rng: rand.New(rand.NewPCG(seed, 0)), syncAlways: policy == "always",
					mover: &lincheck.Mover{Cluster: target(nodes), Workload: load.Workload},
				}
				for range rounds {
					m.round()
					m.heal()
				}
				load.check()
			})
		})
	}
}

// TestLostWritesAreDetected checks that the workload can fail. Without replication-acks, an
// isolated primary acknowledges writes until its lease ends, and the failover loses them.
func TestLostWritesAreDetected(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		load := startWorkload(t, nodes, seeds.Next(t), 4)
		time.Sleep(time.Second)
		s.Isolate(nodes[0])
		time.Sleep(5 * time.Second)
		s.Heal()
		awaitHealthy(t, nodes, 2)
		if len(load.violations()) == 0 {
			t.Error("all histories are linearizable")
		}
	})
}
