package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

// This file has the helpers that form clusters and inspect them.

// skipVariant skips a test with -short, which "make race" sets. It is for tests that check another
// outcome of concurrent code that the remaining tests already run.
func skipVariant(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("other tests run this code under the race detector")
	}
}

// do sends a command that must succeed, and returns the text of its reply.
func do(t *testing.T, n *Node, args ...string) string {
	t.Helper()
	v, err := n.Do(args...)
	if err = errors.Join(err, v.Err()); err != nil {
		t.Fatalf("%v: %q: %v", n, args, err)
	}
	return v.Text
}

// eventually repeats a command until it succeeds.
func eventually(t *testing.T, n *Node, args ...string) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		v, err := n.Do(args...)
		return errors.Join(err, v.Err())
	})
}

// dial opens a connection, which the end of the simulation closes.
func dial(t *testing.T, n *Node) *wire.Conn {
	t.Helper()
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

func idOf(t *testing.T, n *Node) string {
	t.Helper()
	return do(t, n, "CLUSTER", "MYID")
}

// info returns a field of a section of INFO.
func info(t *testing.T, n *Node, section, field string) string {
	t.Helper()
	return wire.Fields(do(t, n, "INFO", section))[field]
}

func meet(t *testing.T, n, other *Node) {
	t.Helper()
	do(t, n, "CLUSTER", "MEET", other.IP.String(), strconv.Itoa(Port))
}

// follow makes a new node a replica.
func follow(t *testing.T, n, primary *Node) {
	t.Helper()
	meet(t, n, primary)
	eventually(t, n, "CLUSTER", "REPLICATE", idOf(t, primary))
}

// formShards divides the slots among the first nodes, and distributes the others among them as
// replicas. It waits until the cluster is healthy.
func formShards(t *testing.T, nodes []*Node, shards int) []*Node {
	t.Helper()
	for i, n := range nodes[:shards] {
		first, last := i*slotmap.Slots/shards, (i+1)*slotmap.Slots/shards-1
		do(t, n, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last))
		do(t, n, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		if i > 0 {
			meet(t, n, nodes[0])
		}
	}
	for i, n := range nodes[shards:] {
		follow(t, n, nodes[i%shards])
	}
	awaitHealthy(t, nodes, len(nodes)-shards)
	return nodes
}

// sixNodes starts three primaries with one replica each.
func sixNodes(t *testing.T, s *Sim, args ...string) []*Node {
	t.Helper()
	return formShards(t, s.StartNodes(6, args...), 3)
}

// oneShard starts a shard of the given size, plus voters without slots.
func oneShard(t *testing.T, s *Sim, size, voters int, args ...string) []*Node {
	t.Helper()
	nodes := s.StartNodes(size+voters, args...)
	for _, n := range nodes[1:size] {
		follow(t, n, nodes[0])
	}
	for _, n := range nodes[size:] {
		meet(t, n, nodes[0])
	}
	do(t, nodes[0], "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	awaitHealthy(t, nodes, size-1)
	return nodes
}

// target returns the nodes as package lincheck accesses them.
func target(nodes []*Node) lincheck.Cluster {
	addrs := make([]string, len(nodes))
	for i, n := range nodes {
		addrs[i] = n.Addr()
	}
	return lincheck.Cluster{
		Addrs: func() []string { return addrs },
		Dial: func(ctx context.Context, addr string) (*wire.Conn, error) {
			conn, err := nodes[0].sim.Dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			return wire.NewConn(conn), nil
		},
	}
}

// awaitHealthy waits until all nodes report a healthy cluster of these nodes, with the given number
// of connected replicas and a Raft group that has finished growing.
func awaitHealthy(t *testing.T, nodes []*Node, replicas int) {
	t.Helper()
	voters := min(5, len(nodes)-(len(nodes)+1)%2)
	poll.Succeeds(t, time.Minute, func() error {
		for _, n := range nodes {
			v, err := n.Do("CLUSTER", "NODES")
			if err != nil || strings.Count(v.Text, "\n") != len(nodes) || strings.Count(v.Text, "slave ") != replicas {
				return fmt.Errorf("%v has not learned all nodes and roles: %v\n%s", n, err, v.Text)
			}
			if got, _ := strconv.Atoi(info(t, n, "cluster", "cluster_group_voters")); got < voters {
				return fmt.Errorf("%v counts %d voters", n, got)
			}
		}
		return target(nodes).Healthy(len(nodes)-replicas, false)
	})
}

// awaitRole waits until a node's own line of CLUSTER NODES contains want.
func awaitRole(t *testing.T, n *Node, want string, limit time.Duration) {
	t.Helper()
	poll.Succeeds(t, limit, func() error {
		if table := do(t, n, "CLUSTER", "NODES"); !strings.Contains(table, "myself,"+want) {
			return fmt.Errorf("%v is not a %s:\n%s", n, want, table)
		}
		return nil
	})
}

// owner returns the node that serves a hash tag.
func owner(t *testing.T, nodes []*Node, tag string) (found *Node) {
	t.Helper()
	poll.Until(t, "a node serves the slot of "+tag, func() bool {
		for _, found = range nodes {
			if v, err := found.Do("GET", "{"+tag+"}"); err == nil && !v.IsError() {
				return true
			}
		}
		return false
	})
	return found
}

// replicaOf returns a running replica of primary.
func replicaOf(t *testing.T, nodes []*Node, primary *Node) *Node {
	t.Helper()
	for _, n := range nodes {
		if fields, err := n.Info("replication"); err == nil && fields["master_host"] == primary.IP.String() {
			return n
		}
	}
	t.Fatalf("%v has no replica", primary)
	return nil
}

func without(nodes []*Node, some ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return slices.Contains(some, n) })
}

// slotOwners returns the address of each slot's owner, according to one node.
func slotOwners(t *testing.T, n *Node) []string {
	t.Helper()
	table, err := target([]*Node{n}).Table(n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	owners := make([]string, slotmap.Slots)
	for _, row := range table {
		for slot := range row.EachSlot {
			owners[slot] = row.Address
		}
	}
	return owners
}

// ownerOfSlots waits until all nodes agree that one node owns all slots of a range.
func ownerOfSlots(t *testing.T, nodes []*Node, first, last int) *Node {
	t.Helper()
	var owners []string
	poll.Succeeds(t, time.Minute, func() error {
		owners = nil
		for _, n := range nodes {
			owners = slices.Compact(append(owners, slotOwners(t, n)[first:last+1]...))
		}
		if len(owners) != 1 || owners[0] == "" {
			return fmt.Errorf("slots %d-%d are owned by %q", first, last, owners)
		}
		return nil
	})
	return nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n.Addr() == owners[0] })]
}

// tagIn returns a hash tag of a slot.
func tagIn(slot int) string {
	for i := 0; ; i++ {
		if tag := strconv.Itoa(i); int(keys.Slot([]byte(tag))) == slot {
			return tag
		}
	}
}

// awaitLog waits until one of the nodes has logged a text.
func awaitLog(t *testing.T, text string, nodes ...*Node) {
	t.Helper()
	poll.Until(t, "a node logs "+strconv.Quote(text), func() bool {
		return slices.ContainsFunc(nodes, func(n *Node) bool { return strings.Contains(n.Log(), text) })
	})
}

// raftLeader waits until one of the nodes leads the Raft group.
func raftLeader(t *testing.T, nodes []*Node) (leader *Node) {
	t.Helper()
	poll.Within(t, "a node leads the Raft group", 2*time.Minute, func() bool {
		for _, leader = range nodes {
			if info(t, leader, "cluster", "cluster_group_state") == "leader" {
				return true
			}
		}
		return false
	})
	return leader
}
