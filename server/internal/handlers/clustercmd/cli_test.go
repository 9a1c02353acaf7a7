package clustercmd

import (
	"fmt"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRedisCLI uses unmodified redis-cli to create, check and repair a cluster of three processes.
// One process is then killed and restarted on another port.
func TestRedisCLI(t *testing.T) {
	testnode.Parallel(t)
	cli := testnode.Peer(t, "redis-cli")
	nodes := newClusterProcesses(t, 3, "--cluster-node-timeout", testnode.NodeTimeout)
	try := func(want string, args ...string) error {
		cmd := osexec.Command(cli, append([]string{"--cluster"}, args...)...)
		cmd.Stdin = strings.NewReader("yes\n") // confirms its prompts
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			return fmt.Errorf("redis-cli --cluster %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return nil
	}
	run := func(want string, args ...string) {
		t.Helper()
		if err := try(want, args...); err != nil {
			t.Fatal(err)
		}
	}
	// Nodes that are not involved in a change learn of it later.
	awaitCovered := func(addr string) {
		t.Helper()
		poll.Succeeds(t, time.Minute, func() error { return try("[OK] All 16384 slots covered.", "check", addr) })
	}
	addrs := []string{nodes[0].Addr(), nodes[1].Addr(), nodes[2].Addr()}
	run("[OK] All 16384 slots covered.", append(append([]string{"create"}, addrs...), "--cluster-replicas", "0", "--cluster-yes")...)
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	// The Raft group forms half a second after all slots are covered, and might not adopt a change
	// that is made before then.
	for _, n := range nodes {
		poll.Succeeds(t, time.Minute, func() error {
			return checkContains(mustDo(t, n, "CLUSTER", "INFO"), "cluster_group_voters:3")
		})
	}
	run("[OK] All nodes agree about slots configuration.", "check", addrs[1])
	run("[OK] 0 keys in 3 masters.", "info", addrs[2])
	run(addrs[2]+": PONG", "call", addrs[0], "ping")
	run("3 OK, 0 ERR", "set-timeout", addrs[0], "2500")

	// An open slot, followed by uncovered slots.
	ids := []string{mustDo(t, nodes[0], "CLUSTER", "MYID"), mustDo(t, nodes[1], "CLUSTER", "MYID")}
	mustDo(t, nodes[0], "CLUSTER", "SETSLOT", "5", "MIGRATING", ids[1])
	mustDo(t, nodes[1], "CLUSTER", "SETSLOT", "5", "IMPORTING", ids[0])
	run("Fixing open slot 5", "fix", addrs[2])
	awaitCovered(addrs[1])
	mustDo(t, nodes[0], "CLUSTER", "DELSLOTS", "7", "8")
	for _, n := range nodes {
		poll.Succeeds(t, time.Minute, func() error {
			return checkContains(mustDo(t, n, "CLUSTER", "INFO"), "cluster_slots_assigned:16382")
		})
	}
	run("Fixing slots coverage", "fix", addrs[1])
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	awaitCovered(addrs[0])
	importSlotsLikeCLI(t, nodes)
	if v, err := nodes[0].Do("SHUTDOWN", "SAFE"); err != nil || !v.IsError() {
		t.Errorf("SHUTDOWN SAFE on a primary with slots: got %v, %v; want an error", v, err)
	}
	awaitCovered(addrs[0])
	killAndMove(t, nodes)
}

// killAndMove kills the last node, waits until the others mark it as failed, and restarts it on
// another port.
func killAndMove(t *testing.T, nodes []*testnode.Node) {
	t.Helper()
	last := nodes[len(nodes)-1]
	before, id := mustDo(t, nodes[0], "CLUSTER", "SLOTS"), mustDo(t, last, "CLUSTER", "MYID")
	last.Kill()
	for _, n := range nodes[:len(nodes)-1] {
		poll.Succeeds(t, time.Minute, func() error {
			return checkContains(mustDo(t, n, "CLUSTER", "NODES"), "@"+strconv.Itoa(last.Port+10000)+" master,fail ")
		})
	}
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	old := last.Port
	last.Port = port
	if err := last.Start(); err != nil {
		t.Fatal(err)
	}
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	address := func(port int) string { return fmt.Sprintf(`"127.0.0.1" :%d `, port) } // a slot may have the same number
	want := strings.ReplaceAll(before, address(old), address(port))
	for _, n := range nodes {
		poll.Succeeds(t, time.Minute, func() error {
			return checkContains(mustDo(t, n, "CLUSTER", "SLOTS"), want)
		})
	}
	if got := mustDo(t, last, "CLUSTER", "MYID"); got != id {
		t.Errorf("node ID changed from %s to %s", id, got)
	}
}

// newClusterProcesses starts nodes with a configuration file each, so that CONFIG REWRITE works.
func newClusterProcesses(t *testing.T, n int, args ...string) []*testnode.Node {
	t.Helper()
	dir := t.TempDir()
	nodes := make([]*testnode.Node, n)
	for i := range nodes {
		file := filepath.Join(dir, fmt.Sprintf("%d.conf", i))
		if err := os.WriteFile(file, []byte("cluster-enabled yes\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		o := testnode.CairnOptions(testnode.Binary(t), filepath.Join(dir, strconv.Itoa(i)), args...)
		o.Command = append(o.Command, file)
		node, err := testnode.New(o)
		if err != nil {
			t.Fatal(err)
		}
		testnode.Register(t, node)
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		nodes[i] = node
	}
	return nodes
}

// mustDo sends a command and returns the reply's text.
func mustDo(t *testing.T, n *testnode.Node, args ...string) string {
	t.Helper()
	v, err := n.Do(args...)
	if err == nil {
		err = v.Err()
	}
	if err != nil {
		t.Fatalf("port %d: %q: %v", n.Port, args, err)
	}
	if v.Elems != nil {
		return v.String()
	}
	return v.Text
}

func checkContains(text, want string) error {
	if !strings.Contains(text, want) {
		return fmt.Errorf("no %q in:\n%s", want, text)
	}
	return nil
}
