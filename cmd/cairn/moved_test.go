package main

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestAllNodesMove restarts all nodes at new addresses, as happens with containers. They must find
// each other by host name and receive leases again, although one of them resolves no names.
func TestAllNodesMove(t *testing.T) {
	testnode.Parallel(t)
	names := testnode.NewDNSServer(t)
	keys := []string{"b", "c", "a"} // one in each third of the slots
	slots := []int{3300, 7365, 15495}
	var nodes []*testnode.Node
	for i := range keys {
		args := []string{
			"--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout, "--cluster-announce-hostname", fmt.Sprintf("node-%d.test", i),
			"--cluster-preferred-endpoint-type", "hostname",
		}
		dns := names
		if i == 2 {
			dns = testnode.NewDNSServer(t) // knows no names
		}
		n := testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), filepath.Join(t.TempDir(), "node"), append(args, "--cluster-dns-server", dns.Addr)...))
		nodes = append(nodes, n)
	}
	if err := testnode.FormCluster(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	poll.Within(t, "the Raft group is formed", time.Minute, func() bool { return groupState(t, nodes[2])["cluster_group_voters"] == "3" })
	for i, n := range nodes {
		eventually(t, n, "SET", keys[i], "value")
	}
	for _, n := range nodes {
		if err := n.Stop(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	for i, n := range nodes {
		host := fmt.Sprintf("127.0.7.%d", i+1)
		names.Set(fmt.Sprintf("node-%d.test", i), host)
		n.SetHost(host)
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	for i, n := range nodes {
		poll.Within(t, "each node has a lease and accepts writes", time.Minute, func() bool {
			v, err := n.Do("SET", keys[i], "value", "XX")
			return err == nil && v.Text == "OK"
		})
		other := (i + 1) % len(nodes)
		want := fmt.Sprintf("node-%d.test:%d", other, nodes[other].Port)
		newReplyPoller(t, n).await("GET "+keys[other], fmt.Sprintf("-MOVED %d %s", slots[other], want), "-CLUSTERDOWN ")
	}
}
