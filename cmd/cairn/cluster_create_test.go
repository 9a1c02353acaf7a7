package main

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestOneShard forms a cluster of one primary and two replicas. All three are voters, so it
// survives the loss of any node, and with replication-acks it loses no writes.
func TestOneShard(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 3, "--cluster-node-timeout", testnode.NodeTimeout, "--replication-acks", "1", "--cluster-sentinel-name", "mymaster")
	args := []string{"cluster", "create", nodes[0].Addr(), nodes[1].Addr(), nodes[2].Addr(), "--replicas", "2"}
	if out := cairn(t, 1, args...); !strings.Contains(out, "slots 0-16383") || !strings.Contains(out, "--yes") {
		t.Errorf("without --yes:\n%s", out)
	}
	cairn(t, 0, append(args, "--yes")...)
	if v, err := nodes[2].Do("CLUSTER", "INFO"); err != nil || !strings.Contains(v.Text, "cluster_group_voters:3\r\n") {
		t.Errorf("%v\n%s", err, v.Text)
	}
	if out := cairn(t, 1, "cluster", "create", nodes[0].Addr(), nodes[1].Addr(), "--replicas", "1", "--yes"); strings.Count(out, "already belongs to a cluster") != 2 {
		t.Errorf("create with one node omitted printed:\n%s", out)
	}

	w := startWriter(t, nodes, "a")
	w.progress(someWrites, time.Minute)
	for range soak.Size(1, 2) { // in the second round, the first primary has returned
		w.resetGap()
		old := owner(t, nodes, "a")
		old.Kill()
		w.progress(someWrites, 30*time.Second)
		t.Logf("writes resumed after %v", w.longest())
		if err := old.Start(); err != nil {
			t.Fatal(err)
		}
		replicated(t, nodes, 2)
	}
	if lost := w.lost(); lost > 0 {
		t.Errorf("%d of %d acknowledged writes lost", lost, len(w.acked))
	}
	if out := cairn(t, 0, append(args, "--yes")...); !strings.Contains(out, "formed: 3 nodes in 1 shard") {
		t.Errorf("second run, after the roles changed:\n%s", out)
	}

	poll.Within(t, "all three nodes are reachable again", time.Minute, func() bool {
		return strings.HasPrefix(do(t, nodes[2].Port, "SENTINEL", "CKQUORUM", "mymaster").Text, "OK 3 ")
	})
	// An isolated node cannot know the primary.
	nodes[0].Kill()
	nodes[1].Kill()
	poll.Within(t, "the remaining node reports no primary", time.Minute, func() bool {
		return do(t, nodes[2].Port, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").Null
	})
	poll.Until(t, "the remaining node reports no quorum", func() bool {
		return do(t, nodes[2].Port, "SENTINEL", "CKQUORUM", "mymaster").Code() == "NOQUORUM"
	})
	do(t, nodes[2].Port, "CONFIG", "SET", "cluster-sentinel-name", "")
	if v := do(t, nodes[2].Port, "SENTINEL", "MASTERS"); !strings.Contains(v.Text, "Set cluster-sentinel-name") {
		t.Errorf("without a name: %v", v)
	}
}

// TestCreateResumes kills the command at each of its steps, and runs it again.
func TestCreateResumes(t *testing.T) {
	testnode.Parallel(t)
	for _, c := range soak.Every(2, []struct{ step, field string }{
		{"nodes know each other", "cluster_known_nodes:[2-4]"},
		{"a node has slots", "cluster_slots_assigned:[1-9]"},
		{"the cluster is up", "cluster_state:ok"},
		{"the Raft group exists", "cluster_group_id:[0-9a-f]"},
	}) {
		step, field := c.step, regexp.MustCompile(c.field)
		t.Run(step, func(t *testing.T) {
			testnode.Parallel(t)
			nodes := testnode.StartClusterNodes(t, 4)
			args := []string{"cluster", "create"}
			for _, n := range nodes {
				args = append(args, n.Addr())
			}
			args = append(args, "--replicas", "1", "--yes")
			first := exec.CommandContext(t.Context(), testnode.Binary(t), args...)
			if err := first.Start(); err != nil {
				t.Fatal(err)
			}
			ended := make(chan struct{})
			go func() { defer close(ended); _ = first.Wait() }()
			poll.Until(t, step, func() bool {
				select {
				case <-ended: // it finished before the kill, which is harmless
					return true
				default:
				}
				return slices.ContainsFunc(nodes, func(n *testnode.Node) bool {
					v, err := n.Do("CLUSTER", "INFO")
					return err == nil && field.MatchString(v.Text)
				})
			})
			_ = first.Process.Kill()
			<-ended
			if out := cairn(t, 0, args...); !strings.Contains(out, "already started to form this cluster") || !strings.Contains(out, "formed: 4 nodes in 2 shards") {
				t.Errorf("%s", out)
			}
			replicated(t, nodes, 2)
			for i, want := range []string{"0-8191", "8192-16383"} {
				if v, err := nodes[i].Do("CLUSTER", "NODES"); err != nil || !strings.Contains(v.Text, "connected "+want+"\n") {
					t.Errorf("%v\n%s", err, v.Text)
				}
			}
			args[len(args)-2] = "0"
			if out := cairn(t, 1, args...); !strings.Contains(out, "different role or slots than in this plan") {
				t.Errorf("another plan:\n%s", out)
			}
		})
	}
}

// TestCreateRejects checks that all problems are reported before any node is changed.
func TestCreateRejects(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 2)
	alone := testnode.StartCairn(t)
	port := freeRange(t, 1)
	do(t, nodes[1].Port, "CLUSTER", "ADDSLOTS", "1")
	out := cairn(t, 1, "cluster", "create", nodes[0].Addr(), nodes[0].Addr(), nodes[1].Addr(), alone.Addr(), loopback(port), "--replicas", "0", "--yes")
	for _, want := range []string{"list each node once", "CLUSTER RESET", "cluster-enabled yes", "it does not respond"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing from:\n%s", want, out)
		}
	}
	if v := do(t, alone.Port, "SENTINEL", "MASTERS"); !strings.Contains(v.Text, "cairn cluster create") {
		t.Errorf("outside a cluster: %v", v)
	}

	// The advice in the errors works.
	do(t, nodes[1].Port, "CLUSTER", "RESET")
	cairn(t, 0, "cluster", "create", nodes[0].Addr(), nodes[1].Addr(), "--replicas", "0", "--yes")
	do(t, nodes[0].Port, "CONFIG", "SET", "cluster-sentinel-name", "mymaster")
	if v := do(t, nodes[0].Port, "SENTINEL", "MASTERS"); !strings.Contains(v.Text, "has 2 shards") {
		t.Errorf("two shards: %v", v)
	}
	for want, args := range map[string][]string{
		"needs 3 nodes, but 2 were given": {nodes[0].Addr(), nodes[1].Addr(), "--replicas", "2"},
		"must not be negative":            {nodes[0].Addr(), "--replicas=-1"},
		"--replicas":                      {nodes[0].Addr()},
	} {
		if out := cairn(t, 2, append([]string{"cluster", "create"}, args...)...); !strings.Contains(out, want) {
			t.Errorf("%q is missing from:\n%s", want, out)
		}
	}
}
