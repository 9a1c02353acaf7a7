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

// TestLostShard loses all nodes of a shard. Once they are forgotten, redis-cli --cluster fix
// assigns their slots to other nodes.
func TestLostShard(t *testing.T) {
	testnode.Parallel(t)
	cli := testnode.Peer(t, "redis-cli")
	nodes := testnode.StartClusterNodes(t, 4, "--cluster-node-timeout", testnode.NodeTimeout)
	if err := testnode.FormCluster(nodes[:3], time.Minute); err != nil {
		t.Fatal(err)
	}
	id := do(t, nodes[3].Port, "CLUSTER", "MYID").Text
	do(t, nodes[3].Port, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(nodes[0].Port))
	for _, slot := range []string{"0", "1", "2"} {
		poll.Until(t, "the fourth node has a slot", func() bool { return !do(t, nodes[0].Port, "CLUSTER", "SETSLOT", slot, "NODE", id).IsError() })
	}
	if v := do(t, nodes[1].Port, "CLUSTER", "ADDSLOTS", "0"); !v.IsError() {
		t.Error("ADDSLOTS succeeded for a slot of a live node")
	}
	nodes[3].Kill()
	for _, n := range nodes[:3] {
		poll.Until(t, "the node is forgotten", func() bool { return !do(t, n.Port, "CLUSTER", "FORGET", id).IsError() })
	}
	fix := exec.CommandContext(t.Context(), cli, "--cluster", "fix", nodes[0].Addr())
	fix.Stdin = strings.NewReader("yes\nyes\n")
	if out, err := fix.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, n := range nodes[:3] {
		poll.Until(t, "all slots are served", func() bool { return strings.Contains(do(t, n.Port, "CLUSTER", "INFO").Text, "cluster_state:ok") })
	}
}
