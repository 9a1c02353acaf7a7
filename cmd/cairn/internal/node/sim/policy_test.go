package sim

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/poll"
)

// smallerIDFirst returns two nodes in the order in which they win a tie.
func smallerIDFirst(t *testing.T, a, b *Node) (first, second *Node) {
	if idOf(t, b) < idOf(t, a) {
		return b, a
	}
	return a, b
}

// TestShutdownObeysPriority stops a primary under load. The preferred replica has the slower link,
// so it is always slightly behind the other one.
func TestShutdownObeysPriority(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		_, preferred := smallerIDFirst(t, nodes[1], nodes[2])
		do(t, preferred, "CONFIG", "SET", "replica-priority", "1")
		preferred.SlowDown(20*time.Millisecond, 0)
		w := startWriter(t, nodes, "tag")
		w.progress(20)
		nodes[0].Stop()
		awaitRole(t, preferred, "master", time.Second)
		w.checkNothingLost()
	})
}

// TestShutdownAnswersEveryRequest checks that each client of a stopping primary learns whether its
// last request has run.
func TestShutdownAnswersEveryRequest(t *testing.T) {
	t.Parallel()
	for want, size := range map[string]int{"MOVED": 2, "CLUSTERDOWN": 1} {
		t.Run(want, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, size, 3-size)
				var clients sync.WaitGroup
				var acknowledged atomic.Int64
				for i, request := range []string{"INCR n", "INCR n", "INCR n", "BLPOP list 0", "XREAD BLOCK 0 STREAMS stream $"} {
					conn := dial(t, nodes[0])
					clients.Go(func() {
						v, err := conn.Do(strings.Fields(request)...)
						for ; err == nil && !v.IsError(); v, err = conn.Do(strings.Fields(request)...) {
							acknowledged.Add(1)
							time.Sleep(time.Duration(1+70*i) * time.Millisecond)
						}
						if !strings.HasPrefix(v.Text, want) {
							t.Errorf("%s: got %v, %v; want %s", request, v, err, want)
						}
					})
				}
				poll.Until(t, "the clients write", func() bool { return acknowledged.Load() > 20 })
				nodes[0].Stop()
				clients.Wait()
				nodes[0].Start()
				if got := do(t, owner(t, nodes, "n"), "GET", "n"); got != strconv.FormatInt(acknowledged.Load(), 10) {
					t.Errorf("%s writes have run, but %d were acknowledged", got, acknowledged.Load())
				}
			})
		})
	}
}

// TestDepartureAsksThePrimary freezes a primary, which gossip continues to show as alive.
func TestDepartureAsksThePrimary(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3, "--cluster-node-timeout", "15000"), 2)
		primary, replica := nodes[0], nodes[2]
		storeOldKey(t, primary, 1)
		primary.Pause()
		expectError(t, replica, "only copy", "CLUSTER", "REPLICATE", idOf(t, nodes[1]))
		expectError(t, replica, "only copy", "CLUSTER", "RESET")
		primary.Resume()
		eventually(t, replica, "CLUSTER", "RESET")
		checkOldKey(t, nodes[:2])
	})
}

// TestDepartureSyncsThePrimary cuts a primary's power just after its replica has left.
func TestDepartureSyncsThePrimary(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3, "--appendfsync", "no"), 2)
		do(t, nodes[0], "SET", tagIn(0), "old")
		do(t, nodes[0], "WAIT", "1", "0")
		do(t, nodes[2], "CLUSTER", "REPLICATE", idOf(t, nodes[1]))
		nodes[0].PowerOff()
		nodes[0].Start()
		checkOldKey(t, nodes)
	})
}

// TestForgottenReplicaCanBeReset follows the steps of redis-cli --cluster del-node.
func TestForgottenReplicaCanBeReset(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 2, "--cluster-node-timeout", "15000")
		storeOldKey(t, nodes[0], 1)
		for _, n := range without(nodes, nodes[1]) {
			eventually(t, n, "CLUSTER", "FORGET", idOf(t, nodes[1]))
		}
		do(t, nodes[1], "CLUSTER", "RESET")
	})
}

func TestReplicaMigrationKeepsTwoZones(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(5, "--availability-zone", "a"), 2)
		remote, local := smallerIDFirst(t, nodes[2], nodes[4])
		do(t, remote, "CONFIG", "SET", "availability-zone", "b")
		storeOldKey(t, nodes[0], 2)
		nodes[3].Stop()
		moved := func(n *Node) bool { return info(t, n, "replication", "master_host") == nodes[1].IP.String() }
		poll.Until(t, "a replica migrates", func() bool { return moved(local) || moved(remote) })
		if moved(remote) {
			t.Error("the only member in the second zone has migrated")
		}
	})
}

// TestDepartureKeepsDivergentWrites restarts a failed primary as a replica that cannot connect.
func TestDepartureKeepsDivergentWrites(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 2)
		old, next, behind := nodes[0], nodes[1], nodes[2]
		do(t, behind, "CONFIG", "SET", "replica-priority", "0")
		storeOldKey(t, old, 2)
		do(t, next, "ACL", "SETUSER", "default", "-cairn.sync")
		s.Isolate(old)
		do(t, old, "SET", "divergent", "v")
		old.Kill()
		awaitRole(t, next, "master", time.Minute)
		eventually(t, next, "SET", "longer", strings.Repeat("v", 1000))
		s.Heal()
		old.Start()
		awaitLog(t, "NOPERM", old)
		expectError(t, old, "rollback file", "CLUSTER", "RESET")
		expectError(t, old, "rollback file", "CLUSTER", "REPLICATE", idOf(t, nodes[3]))
		remove := durability.Command{Name: "remove", Nodes: []string{old.Addr()}}
		if err := (testbed{s}).Operate(t.Context(), next.Addr(), remove); err == nil || !strings.Contains(err.Error(), "rollback file") {
			t.Fatalf("cluster remove: got %v, want a refusal", err)
		}
		eventually(t, behind, "CLUSTER", "REPLICATE", idOf(t, nodes[3]))
		do(t, next, "ACL", "SETUSER", "default", "+cairn.sync")
		awaitLog(t, "discarded_keys=1 saved_keys=1", old)
		eventually(t, old, "CLUSTER", "RESET")
	})
}

// A node that was forgotten before it could roll back has no primary to compare its log with.
func TestForgottenNodeKeepsDivergentWrites(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 2)
		old, next := nodes[0], nodes[1]
		storeOldKey(t, old, 1)
		do(t, next, "ACL", "SETUSER", "default", "-cairn.sync")
		s.Isolate(old)
		do(t, old, "SET", "divergent", "v")
		old.Kill()
		awaitRole(t, next, "master", time.Minute)
		s.Heal()
		old.Start()
		awaitLog(t, "NOPERM", old)
		id := idOf(t, old)
		for _, n := range []*Node{nodes[2], nodes[3], next} {
			_, _ = n.Do("CLUSTER", "FORGET", id) // it may have learned of the removal already
		}
		time.Sleep(5 * time.Second)
		if strings.Contains(do(t, next, "CLUSTER", "NODES"), id) {
			t.Fatal("the node was not forgotten")
		}
		expectError(t, old, "RESET HARD", "CLUSTER", "RESET")
		do(t, old, "CLUSTER", "RESET", "HARD")
	})
}

// A migration copies the primary's version of a slot, and deletes the replicas' versions.
func TestDifferingSlotDoesNotMigrate(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 3)
		primary, replica, target := nodes[0], nodes[1], idOf(t, nodes[2])
		storeOldKey(t, primary, 1)
		verdict := `{"created": "2000-01-01T00:00:00Z", "differences": [{"id": "` + idOf(t, replica) + `", "slots": "7"}]}`
		replica.Stop()
		primary.Stop()
		if err := fsutil.ReplaceFile(primary.Disk, DataDir+"/scrub.json", []byte(verdict)); err != nil {
			t.Fatal(err)
		}
		primary.Start()
		eventually(t, primary, "SET", "k", "v")
		migrate := []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "5", "9", "NODE", target}
		expectError(t, primary, "differs", migrate...)
		expectError(t, primary, "differs", "CLUSTER", "SETSLOT", "7", "MIGRATING", target)
		do(t, primary, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "10", "11", "NODE", target)
		replica.Start() // the next comparison finds the slot equal
		time.Sleep(time.Minute)
		eventually(t, primary, migrate...)
	})
}
