package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

// TestFailover kills a primary during writes. Its replica is promoted, and the old primary returns
// as its replica.
func TestFailover(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := sixNodes(t, s)
		w := startWriter(t, nodes, "a")
		w.progress(soak.Size(200, 1000))
		old := owner(t, nodes, "a")
		w.resetGap()
		old.Kill()
		w.progress(200)
		if gap := w.longestGap(); gap > 3*time.Second {
			t.Errorf("writes resumed after %v", gap)
		}
		old.Start()
		awaitHealthy(t, nodes, 3)
		w.progress(100)
		if lost := w.lost(); lost > 2 { // replication is asynchronous
			t.Errorf("%d acknowledged writes lost", lost)
		}
		if owner(t, nodes, "a") == old {
			t.Error("the old primary is the owner again")
		}
	})
}

// TestManualFailover swaps the roles of a primary and its replica during writes, and swaps them
// back.
func TestManualFailover(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := sixNodes(t, s)
		w := startWriterWithTimeout(t, nodes, "b", 20*time.Second) // no node fails
		w.progress(100)
		for range soak.Size(2, 4) {
			next := replicaOf(t, nodes, owner(t, nodes, "b"))
			do(t, next, "CLUSTER", "FAILOVER")
			poll.Until(t, "the replica is promoted", func() bool { return owner(t, nodes, "b") == next })
			w.progress(100)
			awaitHealthy(t, nodes, 3)
		}
		w.checkNothingLost()
		if len(w.errors) != 0 {
			t.Errorf("writes failed: %v", w.errors)
		}
	})
}

// TestReplicaMigration kills a primary's only replica. One of another primary's two replicas
// migrates to it, and is promoted when that primary is killed too.
func TestReplicaMigration(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := sixNodes(t, s)
		donor, orphan := owner(t, nodes, "a"), owner(t, nodes, "b")
		if donor == orphan {
			t.Fatal("both keys are in one shard")
		}
		nodes = append(nodes, s.StartNodes(1)...)
		follow(t, nodes[6], donor)
		awaitHealthy(t, nodes, 4)
		w := startWriter(t, nodes, "b")
		w.progress(100)
		lost := replicaOf(t, nodes, orphan)
		lost.Kill()
		poll.Succeeds(t, time.Minute, func() error {
			replicas := map[string]int{}
			for _, n := range without(nodes, lost) {
				if info(t, n, "replication", "master_link_status") == "up" {
					replicas[info(t, n, "replication", "master_host")]++
				}
			}
			if replicas[donor.IP.String()] != 1 || replicas[orphan.IP.String()] != 1 {
				return fmt.Errorf("replicas by primary: %v", replicas)
			}
			return nil
		})
		w.progress(100)
		orphan.Kill()
		w.progress(100)
		if lost := w.lost(); lost > 2 { // replication is asynchronous
			t.Errorf("%d of %d acknowledged writes lost", lost, len(w.acked))
		}
	})
}

// TestReplicasWithFailoverDisabled checks that replicas with failover disabled are not promoted
// when their primary stops or fails, until failover is enabled on one.
func TestReplicasWithFailoverDisabled(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		a, b, c := nodes[0], nodes[1], nodes[2]
		do(t, b, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
		do(t, c, "CONFIG", "SET", "replica-priority", "0")
		poll.Until(t, "the primary knows that failover is disabled", func() bool {
			return strings.Count(do(t, a, "CLUSTER", "NODES"), " slave,nofailover ") == 2
		})
		a.Stop()
		awaitLog(t, "no replica can be promoted", b, c)
		awaitRole(t, b, "slave,nofailover", 0)
		awaitRole(t, c, "slave,nofailover", 0)
		do(t, c, "CONFIG", "SET", "replica-priority", "7")
		awaitRole(t, c, "master", 30*time.Second)
		awaitRole(t, b, "slave,nofailover", 0)
	})
}

// TestStaleReplicaNeedsForce checks that replicas outside the in-sync set are not promoted
// automatically, but can be promoted by an
// operator.
func TestStaleReplicaNeedsForce(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		a, b, c := nodes[0], nodes[1], nodes[2]
		admin, reader := newReplyPoller(t, a), newReplyPoller(t, b, "READONLY")
		admin.await("SET k v", "+OK")
		reader.await("GET k", `$"v"`, "$null")
		admin.await("CONFIG SET requirepass other", "+OK") // the primary is up, but its replicas cannot connect
		admin.await("CLIENT KILL TYPE replica", ":2")
		admin.await("SET missing v", "+OK")
		for _, n := range []*Node{b, c} {
			poll.Until(t, "the link is down for three seconds", func() bool {
				return info(t, n, "replication", "master_link_down_since_seconds") >= "3"
			})
		}
		a.Kill()
		awaitLog(t, "no replica can be promoted", b, c)
		awaitRole(t, b, "slave", 0)
		awaitRole(t, c, "slave", 0)
		eventually(t, b, "CLUSTER", "FAILOVER", "FORCE")
		awaitRole(t, b, "master", 30*time.Second)
		reader.await("GET k", `$"v"`, "-CLUSTERDOWN ", "-MOVED ")
		awaitRole(t, c, "slave", 0)
	})
}

// The Raft leader may learn of a replica's promotion before gossip reports that it has recovered.
func TestFailoverToRecoveredReplicaLasts(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for _, fault := range []string{"lost store", "power failure"} {
		t.Run(fault, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 2, 1, "--replication-acks", "1")
				eventually(t, nodes[0], "SET", "key", "value")
				primary, replica := nodes[0], nodes[1]
				for range 4 {
					replica.PowerOff()
					if fault == "lost store" {
						deleteStore(t, replica)
					}
					replica.args = append(replica.args, "--masterauth", "wrong") // until the fault is known
					replica.Start()
					time.Sleep(2 * time.Second)
					do(t, replica, "CONFIG", "SET", "masterauth", "")
					eventually(t, replica, "CLUSTER", "FAILOVER")
					time.Sleep(10 * time.Second)
					awaitRole(t, replica, "master", 0)
					primary, replica = replica, primary
				}
				if strings.Contains(s.log.text(""), "failover granted") {
					t.Error("an election followed a planned failover")
				}
			})
		})
	}
}

// A replica that is promoted before it has recovered from a power failure gets no lease.
func TestShutdownWaitsForRecoveringReplica(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 3, "--replication-acks", "1")
		primary, replica := nodes[0], nodes[1]
		for range 4 {
			eventually(t, primary, "SET", "key", "value")
			replica.PowerOff()
			replica.args = append(replica.args, "--masterauth", "wrong") // until the fault is known
			replica.Start()
			time.Sleep(2 * time.Second)
			do(t, replica, "CONFIG", "SET", "masterauth", "")
			for !strings.Contains(do(t, primary, "INFO", "replication"), "state=online") {
				time.Sleep(time.Millisecond)
			}
			primary.Stop()
			time.Sleep(10 * time.Second)
			awaitRole(t, replica, "master", 0)
			primary.args = append(primary.args, "--masterauth", "")
			primary.Start()
			awaitHealthy(t, nodes, 1)
			primary, replica = replica, primary
		}
		if strings.Contains(s.log.text(""), "failover granted") {
			t.Error("an election followed a shutdown")
		}
	})
}
