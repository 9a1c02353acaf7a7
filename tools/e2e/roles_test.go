package e2e

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestEmptiedPrimary checks that a replica can be promoted as soon as the cluster is created, and
// that no slot can be assigned to a replica. When a primary's last slots migrate away, it and its
// replica must become replicas of the receiving shard.
func TestEmptiedPrimary(t *testing.T) {
	testnode.Parallel(t)
	barrier := []string{"--cluster-migration-barrier", "9"}
	nodes := startUnevenCluster(t, smallFirstNode, barrier...)
	// A Raft group that forms during CLUSTER REPLICATE briefly lists the replica as a primary.
	if err := testnode.WaitVoters(nodes, 3, time.Minute); err != nil {
		t.Fatal(err)
	}
	nodes = append(nodes, testnode.StartClusterNodes(t, 1, barrier...)...)
	manage(t, "add-node", nodes[3].Addr(), nodes[0].Addr(), "--cluster-slave", "--cluster-master-id", idOf(t, nodes[0]))
	poll.Within(t, "the replica has its primary's data", 30*time.Second, func() bool { return replicationField(t, nodes[3], "master_link_status") == "up" })
	replica := idOf(t, nodes[3])
	poll.Until(t, "the primary knows its replica", func() bool { return strings.Contains(do(t, nodes[0], "CLUSTER", "NODES"), "slave ") })
	for _, subcommand := range []string{"MIGRATING", "NODE"} {
		if v, err := nodes[0].Do("CLUSTER", "SETSLOT", "5", subcommand, replica); err != nil || !strings.Contains(v.Text, "Target node is not a master") {
			t.Errorf("%s a replica: %v, %v", subcommand, v, err)
		}
	}
	do(t, nodes[3], "CLUSTER", "FAILOVER")
	testnode.AwaitPromotion(t, nodes[3])
	poll.Within(t, "the replica is primary", 30*time.Second, func() bool {
		return slotsOf(t, nodes[3]) > 0 && replicationField(t, nodes[0], "master_link_status") == "up"
	})

	load(t, nodes[:3], "key", 1000)
	source, target := nodes[3], nodes[1]
	do(t, source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", strconv.Itoa(movedSlots-1), "NODE", idOf(t, target))
	for _, n := range []*testnode.Node{nodes[0], source} {
		poll.Within(t, "the shard without slots joins the receiving shard", time.Minute, func() bool {
			return replicationField(t, n, "role") == "slave" && replicationField(t, n, "master_port") == strconv.Itoa(target.Port) && replicationField(t, n, "master_link_status") == "up"
		})
	}
	verify(t, nodes, "key", 1000)
}

func replicationField(t *testing.T, n *testnode.Node, name string) string {
	t.Helper()
	f, err := n.Info("replication")
	if err != nil {
		t.Fatal(err)
	}
	return f[name]
}

// TestReplicaOfInTransaction changes a node's role and kills its connections in one transaction, as
// Sentinel does.
func TestReplicaOfInTransaction(t *testing.T) {
	testnode.Parallel(t)
	primary, n := testnode.StartCairn(t), testnode.StartCairn(t)
	do(t, primary, "SET", "k", "v")
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	exec := func(queue ...string) string {
		t.Helper()
		for _, line := range append(append([]string{"MULTI"}, queue...), "EXEC") {
			if err := conn.Send(strings.Fields(line)...); err != nil {
				t.Fatal(err)
			}
		}
		if err := conn.Flush(); err != nil {
			t.Fatal(err)
		}
		for range len(queue) + 1 {
			if _, err := conn.Receive(); err != nil {
				t.Fatal(err)
			}
		}
		v, err := conn.Receive()
		if err != nil {
			t.Fatal(err)
		}
		return v.String()
	}
	kill := []string{"CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub"}
	if got := exec(append([]string{"REPLICAOF 127.0.0.1 " + strconv.Itoa(primary.Port)}, kill...)...); !strings.HasPrefix(got, "*[+OK ") {
		t.Fatal(got)
	}
	poll.Within(t, "the node has its primary's data", 30*time.Second, func() bool {
		v, err := n.Do("GET", "k")
		return err == nil && v.Text == "v"
	})
	if got := exec(append([]string{"REPLICAOF NO ONE"}, kill...)...); !strings.HasPrefix(got, "*[+OK ") {
		t.Fatal(got)
	}
	do(t, n, "SET", "k", "w")
}
