package testnode

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Slots is the number of hash slots of a cluster.
const Slots = 16384

// NodeTimeout is the cluster-node-timeout for tests that wait for failures to be detected. With a
// shorter one, a busy machine causes expired leases and unplanned failovers.
const NodeTimeout = "3000"

// StartCluster starts n cairn nodes in cluster mode, divides the slots among them in order and
// waits until every node reports the cluster as ok.
func StartCluster(t testing.TB, n int, args ...string) []*Node {
	t.Helper()
	nodes := StartClusterNodes(t, n, args...)
	if err := FormCluster(nodes, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	return nodes
}

// StartClusterNodes starts n cairn nodes in cluster mode that do not know each other and own no
// slots.
func StartClusterNodes(t testing.TB, n int, args ...string) []*Node {
	t.Helper()
	dir := t.TempDir()
	args = append([]string{"--cluster-enabled", "yes"}, args...)
	nodes := make([]*Node, n)
	for i := range nodes {
		nodes[i] = Start(t, CairnOptions(Binary(t), filepath.Join(dir, fmt.Sprintf("node%d", i)), args...))
	}
	return nodes
}

// FormCluster divides the slots among the nodes in order, introduces them to each other and waits
// for cluster_state:ok on each.
func FormCluster(nodes []*Node, timeout time.Duration) error {
	for i, n := range nodes {
		first, last := i*Slots/len(nodes), (i+1)*Slots/len(nodes)-1
		steps := [][]string{
			{"CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last)},
			{"CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i + 1)},
		}
		if i > 0 {
			steps = append(steps, []string{"CLUSTER", "MEET", nodes[0].Host(), strconv.Itoa(nodes[0].Port)})
		}
		for _, step := range steps {
			v, err := n.Do(step...)
			if err == nil {
				err = v.Err()
			}
			if err != nil {
				return fmt.Errorf("%s on port %d: %w", strings.Join(step[:2], " "), n.Port, err)
			}
		}
	}
	return WaitClusterOK(nodes, timeout)
}

// Promote makes a replica the primary with a planned failover.
func Promote(t testing.TB, replica *Node) {
	t.Helper()
	promote(t, replica, time.Time{})
}

// AwaitPromotion is like Promote for a replica that has just accepted CLUSTER FAILOVER.
func AwaitPromotion(t testing.TB, replica *Node) {
	t.Helper()
	promote(t, replica, time.Now())
}

// promote repeats CLUSTER FAILOVER until the replica is promoted. The command replies before the
// failover completes, and the failover is abandoned if it times out on a busy machine. accepted is
// the time at which the replica last accepted the command.
func promote(t testing.TB, replica *Node, accepted time.Time) {
	t.Helper()
	const retryInterval = 10 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var last error
	err := poll(ctx, 20*time.Millisecond, func() (bool, error) {
		if time.Since(accepted) > retryInterval {
			v, err := replica.Do("CLUSTER", "FAILOVER")
			if last = errors.Join(err, v.Err()); last == nil {
				accepted = time.Now()
			}
		}
		info, err := replica.Info("replication")
		return !accepted.IsZero() && info["role"] == "master", err
	})
	if err != nil {
		t.Fatalf("port %d was not promoted: %v", replica.Port, errors.Join(err, last))
	}
}

// WaitVoters waits until each node reports at least the given number of voters. The Raft group
// grows by one voter per node timeout, and with fewer than three it does not survive a restart or
// the loss of any of them.
func WaitVoters(nodes []*Node, voters int, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, n := range nodes {
		var got int
		err := poll(ctx, 20*time.Millisecond, func() (bool, error) {
			v, err := n.Do("CLUSTER", "INFO")
			got, _ = strconv.Atoi(wire.Fields(v.Text)["cluster_group_voters"]) // absent without a Raft group
			return got >= voters, err
		})
		if err != nil {
			return fmt.Errorf("port %d: %d of %d voters: %w", n.Port, got, voters, err)
		}
	}
	return nil
}

// WaitClusterOK waits until each node reports cluster_state:ok and knows all other nodes.
func WaitClusterOK(nodes []*Node, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	want := []string{"cluster_state:ok\r\n", fmt.Sprintf("cluster_known_nodes:%d\r\n", len(nodes))}
	for _, n := range nodes {
		var last string
		err := poll(ctx, 20*time.Millisecond, func() (bool, error) {
			v, err := n.Do("CLUSTER", "INFO")
			last = v.Text
			return err == nil && strings.Contains(last, want[0]) && strings.Contains(last, want[1]), nil
		})
		if err != nil {
			return fmt.Errorf("port %d: cluster not ok within %v:\n%s\n%s", n.Port, timeout, last, n.LogTail(2000))
		}
	}
	return nil
}
