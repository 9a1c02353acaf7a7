package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestClusterStatus queries a cluster that is healthy, has lost a node, and is down. A frozen node
// must not block the command.
func TestClusterStatus(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3, "--cluster-node-timeout", testnode.NodeTimeout, "--cluster-require-full-coverage", "no")
	for _, n := range nodes {
		if v, err := n.Do("CONFIG", "SET", "requirepass", "secret"); err != nil || v.IsError() {
			t.Fatal(v, err)
		}
	}
	// The Raft group is still forming and granting leases, so poll until the status is as expected.
	status := func(code int, right func(r admin.Report) bool, seeds ...*testnode.Node) {
		t.Helper()
		args := []string{"cluster", "status", "--password", "secret", "--json", "--timeout", "10s"}
		for _, n := range seeds {
			args = append(args, n.Addr())
		}
		poll.Succeeds(t, 30*time.Second, func() error {
			var report admin.Report
			cmd := exec.CommandContext(t.Context(), testnode.Binary(t), args...)
			out, _ := cmd.Output()
			if err := json.Unmarshal(out, &report); err != nil || cmd.ProcessState.ExitCode() != code || !right(report) {
				return fmt.Errorf("exit code %d, want %d (%v):\n%s", cmd.ProcessState.ExitCode(), code, err, out)
			}
			return nil
		})
	}
	status(exitOK, func(r admin.Report) bool {
		return r.Health == admin.Healthy && len(r.Shards) == 3 && r.Slots == 16384 && len(r.Warnings) == 0 && r.Group != nil && len(r.Group.Answering) == 3
	}, nodes[0])
	if out := cairn(t, exitUnusable, "cluster", "status", nodes[0].Addr()); !strings.Contains(out, "NOAUTH") {
		t.Errorf("without a password:\n%s", out)
	}

	full := dial(t, nodes[1])
	mustReply(t, full, "AUTH", "secret")
	mustReply(t, full, "CONFIG", "SET", "free-space-reserve", "4000000gb") // more than any disk has
	status(exitDegraded, func(r admin.Report) bool {
		return r.Shards[1].Primary.Health == "refuses writes" && slices.ContainsFunc(r.Warnings, func(w string) bool {
			return strings.HasPrefix(w, nodes[1].Addr()+": refuses writes: the disk is full") && strings.Contains(w, "Free disk space")
		})
	}, nodes[0])
	mustReply(t, full, "CONFIG", "SET", "free-space-reserve", "1mb")
	status(exitOK, func(r admin.Report) bool { return r.Shards[1].Primary.Health == "ok" }, nodes[0])

	nodes[2].Kill()
	status(exitDegraded, func(r admin.Report) bool {
		p := r.Shards[2].Primary
		return p.Health == "fail" && p.Address == nodes[2].Addr() && r.Shards[0].Primary.Health == "ok" && r.Group.Leader != nodes[2].Addr() &&
			slices.Contains(r.Warnings, nodes[2].Addr()+": fail, unreachable (connect: connection refused)")
	}, nodes[2], nodes[0])

	if err := nodes[1].Pause(); err != nil {
		t.Fatal(err)
	}
	out := cairn(t, exitUnusable, "cluster", "status", "--password", "secret", "--timeout", "300ms", nodes[1].Addr())
	if !strings.Contains(out, "no answer within 300ms") {
		t.Errorf("a frozen node:\n%s", out)
	}
}

// TestClusterStatusFindsStrayKeys gives the second half of the slots to a node whose data directory
// was built for the first half.
func TestClusterStatusFindsStrayKeys(t *testing.T) {
	testnode.Parallel(t)
	input, dir := filepath.Join(t.TempDir(), "commands"), filepath.Join(t.TempDir(), "node")
	// The slots of b and c are 3300 and 7365.
	if err := os.WriteFile(input, []byte("SET b 1\nSELECT 2\nSET c 1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	runBinary(t, exitOK, "load", "--dir", dir, "--node", "1/2", input)
	args := []string{"--cluster-enabled", "yes", "--cluster-databases", "3"}
	loaded := testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), dir, args...))
	if err := testnode.FormCluster([]*testnode.Node{testnode.StartCairn(t, args...), loaded}, waitTimeout); err != nil {
		t.Fatal(err)
	}
	eventually(t, loaded, "SET", "a", "1")
	want := loaded.Addr() + ": clients cannot read its keys in slots that it does not own (2 keys in 3300-7365)"
	poll.Succeeds(t, waitTimeout, func() error {
		var report admin.Report
		code, out, _ := runCommand("cluster", "status", "--json", "--timeout", "10s", loaded.Addr())
		if err := json.Unmarshal([]byte(out), &report); err != nil || code != exitDegraded || report.Keys != 1 || !slices.Contains(report.Warnings, want) {
			return fmt.Errorf("exit code %d (%v):\n%s", code, err, out)
		}
		return nil
	})
}

// TestClusterStatusRejects covers invalid usage and a closed port.
func TestClusterStatusRejects(t *testing.T) {
	testnode.Parallel(t)
	closed := loopback(freeRange(t, 1))
	for _, c := range []struct{ arg, want string }{
		{"nowhere", "use PORT, HOST:PORT or redis://"},
		{"127.0.0.1:0", "a number from 1 to 65535"},
		{closed, closed + ": connect: connection refused"},
	} {
		if out := cairn(t, exitUnusable, "cluster", "status", c.arg); !strings.Contains(out, c.want) {
			t.Errorf("%s: unexpected output:\n%s", c.arg, out)
		}
	}
}
