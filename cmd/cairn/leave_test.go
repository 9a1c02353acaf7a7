package main

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// createdShard creates a cluster with the first node as the primary and the others as its replicas.
func createdShard(t *testing.T, n int, args ...string) []*testnode.Node {
	t.Helper()
	nodes := testnode.StartClusterNodes(t, n, args...)
	create := []string{"cluster", "create", "--yes", "--replicas", strconv.Itoa(n - 1)}
	for _, n := range nodes {
		create = append(create, n.Addr())
	}
	cairn(t, 0, create...)
	return nodes
}

// TestRemoveNodesInARow removes all nodes but one with redis-cli, starting with the Raft leader,
// and stops each immediately. With the default cluster-node-timeout of 15 s, no step can rely on a
// timeout.
func TestRemoveNodesInARow(t *testing.T) {
	testnode.Parallel(t)
	cli := testnode.Peer(t, "redis-cli")
	nodes := createdShard(t, 5)
	last := nodes[4]
	testnode.Promote(t, last)
	poll.Within(t, "the first node is a connected replica", time.Minute, func() bool {
		return strings.Contains(do(t, nodes[0].Port, "ROLE").String(), "connected")
	})
	for _, n := range nodes[:4] {
		id, began := do(t, n.Port, "CLUSTER", "MYID").Text, time.Now()
		out, err := exec.CommandContext(t.Context(), cli, "--cluster", "del-node", last.Addr(), id).CombinedOutput()
		if took := time.Since(began); err != nil || strings.Contains(string(out), "ERR") || took > 8*time.Second {
			t.Fatalf("after %v: %v\n%s", took, err, out)
		}
		n.Kill()
	}
	if v := do(t, last.Port, "SET", "k", "v"); v.Text != "OK" {
		t.Errorf("write to the remaining node: got %v, want OK", v)
	}
	awaitHealthy(t, last.Addr())
}
