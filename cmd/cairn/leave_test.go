package main

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRemoveNodesInARow removes all nodes but one with redis-cli, starting with the Raft leader,
// and stops each immediately. The node timeout exceeds the limit of each step, so no step can rely
// on it.
func TestRemoveNodesInARow(t *testing.T) {
	testnode.Parallel(t)
	cli := testnode.Peer(t, "redis-cli")
	nodes := createCluster(t, 1, 4, "--cluster-node-timeout", "120000")
	last := nodes[4]
	testnode.Promote(t, last)
	poll.Within(t, "the first node is a connected replica", time.Minute, func() bool {
		return strings.Contains(do(t, nodes[0].Port, "ROLE").String(), "connected")
	})
	for _, n := range nodes[:4] {
		id := do(t, n.Port, "CLUSTER", "MYID").Text
		out, err := exec.CommandContext(deadline(t, waitTimeout), cli, "--cluster", "del-node", last.Addr(), id).CombinedOutput()
		if err != nil || strings.Contains(string(out), "ERR") {
			t.Fatalf("%v\n%s", err, out)
		}
		n.Kill()
	}
	if v := do(t, last.Port, "SET", "k", "v"); v.Text != "OK" {
		t.Errorf("write to the remaining node: got %v, want OK", v)
	}
	awaitHealthy(t, last.Addr())
}
