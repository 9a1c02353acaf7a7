package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// groupState returns a node's view of the Raft group.
func groupState(t *testing.T, n *testnode.Node) map[string]string {
	t.Helper()
	info, err := n.Info("cluster")
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// TestRecover loses three of five voters with their data directories, one per shard. No slot is
// served until the Raft group is rebuilt, and then all are. The lost nodes return with their old
// directories and take the roles that the new Raft group assigns.
func TestRecover(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 3, 1, detectFailures...)
	poll.Succeeds(t, 60*time.Second, func() error {
		if v := groupState(t, nodes[0])["cluster_group_voters"]; v != "5" {
			return fmt.Errorf("%s voters", v)
		}
		return nil
	})
	keys := []string{"a", "b", "c"}
	for _, k := range keys {
		w := startWriter(t, nodes, k)
		w.progress(20, 30*time.Second)
		w.stop()
	}
	out := cairn(t, exitFailure, "cluster", "recover", nodes[0].Addr(), "--yes")
	if !strings.Contains(out, "nothing to recover") {
		t.Errorf("healthy cluster:\n%s", out)
	}
	if v, err := nodes[0].Do("CLUSTER", "RECOVER"); err != nil || !strings.Contains(v.Text, "nothing to recover") {
		t.Errorf("node of a healthy cluster: %v, %v", v, err)
	}

	var lost, left []*testnode.Node
	isVictim := make(map[*testnode.Node]bool)
	for _, key := range keys[:3] { // one in each shard
		n := owner(t, nodes, key)
		victim := n
		if groupState(t, n)["cluster_group_state"] == "learner" {
			victim = replicaOf(t, nodes, n)
		}
		isVictim[victim] = true
	}
	for _, n := range nodes {
		if isVictim[n] {
			lost = append(lost, n)
		} else {
			left = append(left, n)
		}
	}
	for _, n := range lost {
		n.Kill()
		if err := os.Rename(n.Dir, n.Dir+".away"); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range left {
		poll.Succeeds(t, 30*time.Second, func() error {
			for _, k := range keys {
				if v, err := n.Do("SET", k, "x"); err == nil && v.Kind == '+' {
					return fmt.Errorf("port %d accepts a write to %s without a quorum", n.Port, k)
				}
			}
			return nil
		})
	}
	if out = cairn(t, exitFailure, "cluster", "recover", left[0].Addr()); !strings.Contains(out, "voters   2 of 5 reachable") || !strings.Contains(out, "nothing was changed") {
		t.Errorf("without --yes:\n%s", out)
	}
	began := time.Now()
	out = cairn(t, exitOK, "cluster", "recover", left[0].Addr(), "--yes")
	t.Logf("%v\n%s", time.Since(began), out)
	for _, k := range keys {
		w := startWriter(t, left, k)
		w.progress(20, 60*time.Second)
		if n := w.lost(); n != 0 {
			t.Errorf("%d writes lost", n)
		}
	}
	t.Logf("all slots are writable after %v", time.Since(began))

	for _, n := range lost {
		if err := os.RemoveAll(n.Dir); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(n.Dir+".away", n.Dir); err != nil {
			t.Fatal(err)
		}
		if err := n.Launch(); err != nil {
			t.Fatal(err)
		}
	}
	began = time.Now()
	replicated(t, nodes, 3)
	poll.Succeeds(t, 60*time.Second, func() error {
		for _, n := range nodes {
			s := groupState(t, n)
			if s["cluster_group_generation"] != "1" {
				return errors.New("a node still follows the old Raft group")
			}
		}
		return nil
	})
	for _, n := range lost {
		if info, err := n.Info("replication"); err != nil || info["role"] != "slave" {
			t.Errorf("port %d came back as a %s, %v", n.Port, info["role"], err)
		}
	}
	t.Logf("the lost nodes are replicas after %v", time.Since(began))
}
