package sim

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

func killAll(nodes []*Node) {
	for _, n := range nodes {
		n.Kill()
	}
}

func startAll(nodes []*Node) {
	for _, n := range nodes {
		n.Start()
	}
}

// TestAllNodesRestart kills all nodes and starts them again.
func TestAllNodesRestart(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := sixNodes(t, s)
		w := startWriter(t, nodes, "d")
		w.progress(200)
		w.stop()
		killAll(nodes)
		startAll(nodes)
		awaitHealthy(t, nodes, 3)
		w.checkNothingLost()
	})
}

// TestPowerLoss cuts the power of a primary, which loses the end of its log. It must not serve its
// own data, and an up-to-date replica is promoted instead. If all nodes have lost power, the most
// up-to-date one serves.
func TestPowerLoss(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0, append([]string{"--appendfsync", "everysec"}, withAcks...)...)
		w := startWriter(t, nodes, "a")
		w.progress(200)
		w.stop()
		old := owner(t, nodes, "a")
		restart := func(lost ...*Node) {
			t.Helper()
			for _, n := range lost {
				n.PowerOff()
			}
			killAll(nodes)
			startAll(nodes)
			awaitHealthy(t, nodes, 2)
			w.checkNothingLost()
		}
		restart(old)
		if owner(t, nodes, "a") == old {
			t.Error("a primary that may have lost the end of its log is the owner again")
		}
		restart(nodes...)
	})
}

// TestLateReturnAfterPowerLoss checks that a shard recovers although a replica has waited for its
// primary for a long time.
func TestLateReturnAfterPowerLoss(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0, withAcks...)
		w := startWriter(t, nodes, "a")
		w.progress(200)
		w.stop()
		time.Sleep(3 * time.Second)
		old := owner(t, nodes, "a")
		for _, n := range nodes {
			n.PowerOff()
		}
		killAll(nodes)
		first := without(nodes, old)[0]
		first.Start()
		time.Sleep(4 * time.Minute)
		startAll(without(nodes, first))
		awaitHealthy(t, nodes, 2)
		w.checkNothingLost()
	})
}

// TestSecondRestartAfterPowerLoss checks that a primary remembers a power failure if its process
// restarts again before the failover.
func TestSecondRestartAfterPowerLoss(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0, withAcks...)
		w := startWriter(t, nodes, "a")
		w.progress(200)
		w.stop()
		old := owner(t, nodes, "a")
		old.PowerOff()
		killAll(nodes)
		old.Start()
		old.Kill()
		startAll(nodes)
		awaitHealthy(t, nodes, 2)
		w.checkNothingLost()
	})
}

// TestLostData restarts a shard whose primary has lost its store but not its nodes.conf. The
// primary serves nothing; a replica is promoted, and the old primary resyncs from it.
func TestLostData(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		w := startWriter(t, nodes, "a")
		w.progress(200)
		w.stop()
		old := owner(t, nodes, "a")
		for _, n := range nodes {
			poll.Until(t, "the replicas catch up", func() bool {
				return info(t, n, "replication", "master_repl_offset") == info(t, old, "replication", "master_repl_offset")
			})
		}
		killAll(nodes)
		deleteStore(t, old)
		old.Start()
		startAll(without(nodes, old))
		awaitHealthy(t, nodes, 2)
		if owner(t, nodes, "a") == old {
			t.Error("a primary without data is the owner again")
		}
		w.checkNothingLost()
	})
}

// deleteStore deletes the data of a stopped node, but not its identity.
func deleteStore(t *testing.T, n *Node) {
	t.Helper()
	for _, name := range []string{"CAIRN", "LOCK", "ballast", "log", "store"} {
		if err := n.Disk.RemoveAll(path.Join(DataDir, name)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestFullSync restarts a replica after its primary has discarded the log that it lacks.
func TestFullSync(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0, "--repl-timeout", "5", "--repl-ping-replica-period", "1")
		static := loadKeys(t, nodes, 1000)
		nodes[1].Kill()
		time.Sleep(15 * time.Second) // the primary retains the log for repl-timeout
		for i := range 40 {
			do(t, nodes[0], "SET", fmt.Sprint("large:", i), strings.Repeat("x", 200<<10))
			time.Sleep(time.Second / 4)
		}
		nodes[1].Start()
		awaitHealthy(t, nodes, 2)
		awaitLog(t, "mode=full", nodes[1])
		failOver(t, nodes, nodes[0], false)
		awaitHealthy(t, nodes, 2)
		static.verify()
	})
}
