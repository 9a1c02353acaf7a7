package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// startShards is like startSteadyShards, but for tests in which a node fails.
func startShards(t *testing.T, args ...string) []*testnode.Node {
	t.Helper()
	nodes := startSteadyShards(t, append(args, "--cluster-node-timeout", testnode.NodeTimeout)...)
	awaitHealthy(t, nodes)
	return nodes
}

// startSteadyShards starts two shards of two nodes each that lose no acknowledged writes. While one
// node of a shard is down, the other delays its replies for longer than any test waits.
func startSteadyShards(t *testing.T, args ...string) (nodes []*testnode.Node) {
	t.Helper()
	args = append([]string{"--cluster-enabled", "yes", "--replication-acks", "1",
		"--replication-acks-timeout", "60000", "--loglevel", "verbose"}, args...)
	for i, dir := 0, t.TempDir(); i < 4; i++ {
		n, err := testnode.New(testnode.CairnOptions(testnode.Binary(t), filepath.Join(dir, fmt.Sprintf("node%d", i)), args...))
		if err != nil {
			t.Fatal(err)
		}
		testnode.Register(t, n)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, n)
	}
	if err := testnode.FormCluster(nodes[:2], time.Minute); err != nil {
		t.Fatal(err)
	}
	for i, n := range nodes[2:] {
		do(t, n, "CLUSTER", "MEET", nodes[0].Host(), strconv.Itoa(nodes[0].Port))
		id := idOf(t, nodes[i])
		poll.Succeeds(t, time.Minute, func() error {
			v, err := n.Do("CLUSTER", "REPLICATE", id)
			return errors.Join(err, v.Err())
		})
	}
	awaitReplicas(t, nodes)
	return nodes
}

// awaitHealthy waits until the cluster is healthy, with two replicas and a Raft group that
// tolerates one failure.
func awaitHealthy(t *testing.T, nodes []*testnode.Node) {
	t.Helper()
	if err := testnode.WaitVoters(nodes, 3, time.Minute); err != nil {
		t.Fatal(err)
	}
	awaitReplicas(t, nodes)
}

// awaitReplicas waits until the cluster serves requests and has two replicas.
func awaitReplicas(t *testing.T, nodes []*testnode.Node) {
	t.Helper()
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	poll.Within(t, "two replicas are up", time.Minute, func() bool {
		up := 0
		for _, n := range nodes {
			info, err := n.Info("replication")
			if err != nil {
				return false
			}
			if info["role"] == "slave" && info["master_link_status"] == "up" && !strings.Contains(do(t, n, "CLUSTER", "INFO"), "cluster_promotion_blocked:") {
				up++
			}
			// The Raft group may not have recorded both replicas yet.
			if strings.Count(do(t, n, "CLUSTER", "NODES"), "slave ") != 2 {
				return false
			}
		}
		return up == 2
	})
}

// replicaOf finds the replica of a primary.
func replicaOf(t *testing.T, nodes []*testnode.Node, primary *testnode.Node) *testnode.Node {
	t.Helper()
	id := idOf(t, primary)
	for _, n := range nodes {
		for line := range strings.Lines(do(t, n, "CLUSTER", "NODES")) {
			if strings.Contains(line, "myself,slave "+id) {
				return n
			}
		}
	}
	t.Fatalf("port %d has no replica", primary.Port)
	return nil
}

// failOver promotes a primary's replica, either by killing the primary or by a planned failover.
func failOver(t *testing.T, nodes []*testnode.Node, primary *testnode.Node, kill bool) {
	t.Helper()
	next := replicaOf(t, nodes, primary)
	if kill {
		primary.Kill()
	} else {
		testnode.Promote(t, next)
	}
	poll.Within(t, "the replica was promoted", time.Minute, func() bool {
		v, err := next.Do("CLUSTER", "NODES")
		return err == nil && strings.Contains(v.Text, "myself,master")
	})
}

// settled returns an error if a node is still involved in a migration.
func settled(t *testing.T, nodes []*testnode.Node, slot int) error {
	t.Helper()
	for _, n := range nodes {
		for _, m := range migrations(t, n) {
			if m["state"] != "success" && m["state"] != "failed" && m["state"] != "cancelled" {
				return fmt.Errorf("port %d: %v", n.Port, m)
			}
		}
		if err := lincheck.CheckUnreserved(n.Do, slot); err != nil {
			return fmt.Errorf("port %d: %w", n.Port, err)
		}
	}
	return nil
}
