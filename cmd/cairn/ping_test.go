package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestProbes probes a cluster as an orchestrator does: while it is formed across zones, when an
// empty node joins, and when a node restarts while another is down.
func TestProbes(t *testing.T) {
	testnode.Parallel(t)
	var nodes []*testnode.Node
	create := []string{"cluster", "create", "--replicas=2", "--yes", "--separate-zones"}
	for _, zone := range []string{"a", "b", "b"} {
		n := testnode.StartCairn(t, "--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout, "--availability-zone", zone)
		nodes, create = append(nodes, n), append(create, n.Addr())
	}
	empty := testnode.StartCairn(t, "--cluster-enabled", "yes", "--cluster-seeds", nodes[0].Addr())
	cairn(t, exitOK, "ping", "--in-step", empty.Addr())
	cairn(t, exitOK, "ping", "--safe-to-stop", empty.Addr())
	if out := cairn(t, exitFailure, create...); !strings.Contains(out, `both in zone "b"`) {
		t.Errorf("create with a shared zone: %s", out)
	}
	do(t, nodes[2].Port, "CONFIG", "SET", "availability-zone", "c")
	cairn(t, exitOK, create...)
	if out := cairn(t, exitFailure, "ping", "--in-step", "--timeout=30s", empty.Addr()); !strings.Contains(out, "has not joined") {
		t.Errorf("the probe of an empty node: %s", out)
	}
	replicated(t, nodes, 2)
	cairn(t, exitOK, "ping", "--safe-to-stop", "--wait=1m", nodes[1].Addr())

	nodes[2].Kill()
	out := cairn(t, exitFailure, "ping", "--safe-to-stop", "--timeout=30s", nodes[1].Addr())
	if !strings.Contains(out, "no quorum") || !strings.Contains(out, nodes[2].Addr()) {
		t.Errorf("with a voter down: %s", out)
	}
	if err := nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, time.Minute, func() error {
		return exec.Command(testnode.Binary(t), "ping", "--in-step", nodes[2].Addr()).Run()
	})
	cairn(t, exitOK, "ping", "--safe-to-stop", "--wait=1m", nodes[1].Addr())
}

func TestPingChecksThePassword(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartCairn(t, "--requirepass", "right").Addr()
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("next"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		env  string // CAIRN_PASSWORD
		args []string
		code int
		want string
	}{
		{"", []string{addr}, exitOK, "NOAUTH"},
		{"", []string{addr, "--password=right"}, exitOK, "PONG"},
		{"", []string{addr, "--password=wrong"}, exitFailure, "WRONGPASS"},
		{"", []string{"redis://:wrong@" + addr}, exitFailure, "WRONGPASS"},
		{"wrong", []string{addr}, exitFailure, "WRONGPASS"},
		{"right", []string{addr, "--password-file", file}, exitOK, "PONG"}, // the node lacks the next password
		{"wrong", []string{addr, "--password-file", file, "--no-auth"}, exitOK, "NOAUTH"},
	} {
		cmd := exec.Command(testnode.Binary(t), append([]string{"ping", "--timeout=1m"}, c.args...)...)
		cmd.Env = append(os.Environ(), "CAIRN_PASSWORD="+c.env)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != c.code || !strings.Contains(string(out), c.want) {
			t.Errorf("CAIRN_PASSWORD=%s %q: exit code %d: %s", c.env, c.args, cmd.ProcessState.ExitCode(), out)
		}
	}
}
