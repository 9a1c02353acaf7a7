package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestEmptyDisk runs an IPv6-only shard in which a node loses its disk and returns empty at the
// same address. The status must explain how to replace the lost node, and that command must work.
func TestEmptyDisk(t *testing.T) {
	testnode.NeedAddress(t, "::1")
	testnode.Parallel(t)
	var nodes []*testnode.Node
	create := []string{"cluster", "create", "--replicas", "2", "--yes"}
	for range 3 {
		o := testnode.CairnOptions(testnode.Binary(t), t.TempDir(), "--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout)
		o.Host = "::1"
		n := testnode.Start(t, o)
		nodes, create = append(nodes, n), append(create, n.Addr())
	}
	cairn(t, 0, create...)
	if err := testnode.WaitVoters(nodes, 3, time.Minute); err != nil {
		t.Fatal(err)
	}
	ask := func(n *testnode.Node, words ...string) string {
		t.Helper()
		v, err := n.Do(words...)
		if err != nil || v.IsError() {
			t.Fatal(words, v, err)
		}
		return v.Text
	}
	eventually(t, owner(t, nodes, "key"), "SET", "key", "value")
	lost := nodes[2]
	id := ask(lost, "CLUSTER", "MYID")
	if out := cairn(t, 0, "ping", lost.Addr()); out != "PONG\n" {
		t.Errorf("ping: %s", out)
	}
	lost.Kill()
	if out := cairn(t, 1, "ping", lost.Addr()); !strings.Contains(out, "connection refused") {
		t.Errorf("ping to a dead node: %s", out)
	}
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(lost.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := lost.Start(); err != nil {
		t.Fatal(err)
	}
	out := cairn(t, 1, "cluster", "status", nodes[0].Addr())
	_, voters, _ := strings.Cut(out, " voters reachable: ")
	voters, _, _ = strings.Cut(voters, "\n")
	if !strings.Contains(out, "cairn cluster replace") || strings.Contains(voters, lost.Addr()) {
		t.Errorf("status does not explain how to replace the lost node, or counts the new one as a voter:\n%s", out)
	}
	replace := []string{"cluster", "replace", nodes[0].Addr(), lost.Addr()}
	cairn(t, 2, replace...) // fails without --yes: there is no terminal for the prompt
	for _, step := range [][2]string{{"--dry-run", "planned"}, {"--yes", "done"}, {"--yes", "unchanged"}} {
		if out := cairn(t, 0, append(replace, "--json", step[0])...); !strings.Contains(out, `"status": "`+step[1]+`"`) {
			t.Fatalf("%s: want the status %s:\n%s", step[0], step[1], out)
		}
	}
	if table := ask(nodes[1], "CLUSTER", "NODES"); strings.Contains(table, id) {
		t.Errorf("the lost node is still listed:\n%s", table)
	}
	poll.Within(t, "the cluster is healthy", time.Minute, func() bool {
		v, err := lost.Do("CLUSTER", "INFO")
		return err == nil && strings.Contains(v.Text, "cluster_group_voters:3\r\n") && strings.Contains(v.Text, "cluster_known_nodes:3\r\n")
	})
	poll.Until(t, "the new node has the data", func() bool {
		conn, err := lost.Dial()
		if err != nil {
			return false
		}
		defer conn.Close()
		if _, err := conn.Do("READONLY"); err != nil {
			return false
		}
		v, err := conn.Do("GET", "key")
		return err == nil && v.Text == "value"
	})
}
