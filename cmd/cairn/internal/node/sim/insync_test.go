package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// withAcks makes every write wait for one replica.
var withAcks = []string{"--replication-acks", "1", "--replication-acks-timeout", "3000"}

// TestInSyncFailover checks that with replication-acks, a replica that lacks acknowledged writes is
// never promoted, however long the other nodes are down.
func TestInSyncFailover(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 2, withAcks...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		w := startWriter(t, nodes, "a")
		w.progress(200)
		c.Pause()
		w.progress(200) // without c, which has left the in-sync set
		a.Kill()
		b.Kill()
		c.Resume()
		// Three of five voters are up, but the only remaining replica lacks the latest writes.
		poll.Until(t, "FORCE is rejected", func() bool {
			v, err := c.Do("CLUSTER", "FAILOVER", "FORCE")
			return err == nil && strings.Contains(v.Text, "may be missing acknowledged writes")
		})
		b.Start()
		awaitRole(t, b, "master", time.Minute)
		w.progress(200) // c follows b, and is in sync with it
		a.Start()
		awaitHealthy(t, nodes, 2)
		w.progress(100)
		w.checkNothingLost()
	})
}

// TestInSyncLosesNothing kills primaries in turn while clients make writes that wait for a replica.
func TestInSyncLosesNothing(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0, withAcks...)
		writers := []*writer{startWriter(t, nodes, "a"), startWriter(t, nodes, "b"), startWriter(t, nodes, "c")}
		for range 3 {
			for _, w := range writers {
				w.progress(100)
			}
			old := owner(t, nodes, "a")
			old.Kill()
			writers[0].progress(50)
			old.Start()
			awaitHealthy(t, nodes, 2)
		}
		// After a manual failover, the old primary suffices as the in-sync replica.
		next := replicaOf(t, nodes, owner(t, nodes, "a"))
		do(t, next, "CLUSTER", "FAILOVER")
		awaitRole(t, next, "master", 30*time.Second)
		writers[0].progress(100)
		awaitHealthy(t, nodes, 2)
		for _, w := range writers {
			w.checkNothingLost()
		}
	})
}

// TestTakeoverLosesInSync checks that TAKEOVER promotes a replica that FORCE rejects.
func TestTakeoverLosesInSync(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0, withAcks...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		w := startWriter(t, nodes, "a")
		w.progress(100)
		c.Pause()
		w.progress(100)
		a.Kill()
		b.Kill()
		w.stop()
		c.Resume()
		eventually(t, c, "CLUSTER", "FAILOVER", "TAKEOVER")
		awaitRole(t, c, "master", 30*time.Second)
		a.Start()
		b.Start()
		awaitHealthy(t, nodes, 2)
		w = startWriter(t, nodes, "b")
		w.progress(100)
		w.checkNothingLost()
	})
}

// A new node can replicate before the Raft group has added it to the shard. It must not appear
// ready for a failover until it is.
func TestUnblockedNewReplicaIsElected(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 1, 2)
		primary, added := nodes[0], s.StartNodes(1)[0]
		storeOldKey(t, primary, 0)
		for _, n := range nodes {
			n.SlowDown(0, 300*time.Millisecond)
		}
		follow(t, added, primary)
		poll.Until(t, "the replica appears ready", func() bool {
			linked := info(t, added, "replication", "master_link_status") == "up"
			fields := wire.Fields(do(t, added, "CLUSTER", "INFO"))
			return linked && fields["cluster_group_state"] != "" && fields["cluster_promotion_blocked"] == ""
		})
		primary.Kill()
		awaitRole(t, added, "master", time.Minute)
	})
}
