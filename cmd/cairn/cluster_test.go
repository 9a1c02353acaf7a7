package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/demo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// demoSet is the demo data that tests load. Reading Debian's package index takes seconds.
var demoSet = soak.Size("gosource", "auto")

// TestDemoSurvivesKill loads a demo data set into a three-node cluster, kills all nodes with
// SIGKILL, restarts them and compares every record. It then checks each data directory.
func TestDemoSurvivesKill(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3)
	want, limit := map[string]string{}, soak.Size(2000, 20000)
	set, err := demo.Open(t.Context(), demoSet)
	if err != nil {
		t.Fatal(err)
	}
	if err := set.Records(limit)(func(args []string) error {
		want[args[1]] = args[2]
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	cairn(t, 0, "load", "--demo", demoSet, "--limit", fmt.Sprint(limit), "--addr", nodes[0].Addr())

	for _, n := range nodes {
		n.Kill()
		n.SetArgs(append([]string{"--cluster-enabled", "yes"}, detectFailures...)...) // shortens the wait for leases
	}
	for _, n := range nodes {
		if err := n.Launch(); err != nil {
			t.Fatal(err)
		}
	}
	if err := testnode.WaitClusterOK(nodes, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	compareData(t, nodes[1].Addr(), want)
	for _, n := range nodes {
		if err := n.Stop(time.Minute); err != nil {
			t.Error(err)
		}
		if out := cairn(t, 0, "check", n.Dir); !strings.Contains(out, "is intact") {
			t.Errorf("check %s:\n%s", n.Dir, out)
		}
	}
}

// compareData reads every record through a cluster client.
func compareData(t *testing.T, addr string, want map[string]string) {
	t.Helper()
	client := clusterClient(t, addr)
	var names []string
	for name := range want {
		names = append(names, name)
	}
	lost := 0
	for len(names) > 0 {
		n := min(len(names), 500)
		replies, err := client.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for _, name := range names[:n] {
				p.Get(t.Context(), name)
			}
			return nil
		})
		if err != nil && err != redis.Nil {
			t.Fatal(err)
		}
		for i, r := range replies {
			if got := r.(*redis.StringCmd).Val(); got != want[names[i]] {
				lost++
				t.Logf("%s: %d bytes, want %d", names[i], len(got), len(want[names[i]]))
			}
		}
		names = names[n:]
	}
	if lost > 0 {
		t.Errorf("%d of %d records are lost or wrong", lost, len(want))
	}
}

// TestLoadKeepsOrder loads order-dependent commands for many streams, with the key at different
// argument positions.
func TestLoadKeepsOrder(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3)
	var commands strings.Builder
	for i := range 300 {
		fmt.Fprintf(&commands, "XADD s%d 1-1 f v\nXGROUP CREATE s%d g 0\nXREADGROUP GROUP g c STREAMS s%d >\nXACK s%d g 1-1\n", i, i, i, i)
	}
	path := filepath.Join(t.TempDir(), "commands")
	if err := os.WriteFile(path, []byte(commands.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	cairn(t, exitOK, "load", path, "--addr", nodes[0].Addr())
}

// TestClusterUp starts a cluster, stops it as Ctrl-C does, and resumes it with its data. It also
// checks that a killed node is reported.
func TestClusterUp(t *testing.T) {
	testnode.Parallel(t)
	dir := filepath.Join(t.TempDir(), "cluster")
	port := freeRange(t, 7)
	args := []string{"cluster", "up", "--port", fmt.Sprint(port), "--dir", dir}

	up := startUp(t, append(args, "--proxy-port", fmt.Sprint(port+6))...)
	if v := do(t, port+6, "MSET", "a", "1", "b", "2"); v.Text != "OK" {
		t.Fatalf("MSET through the proxy: %v", v)
	}
	client := clusterClient(t, loopback(port))
	if err := client.Set(t.Context(), "greeting", "hello", 0).Err(); err != nil {
		t.Fatal(err)
	}
	_ = client.Close()
	if out := cairn(t, exitFailure, args...); !strings.Contains(out, fmt.Sprintf("port %d is in use", port)) {
		t.Errorf("unexpected output of a second instance:\n%s", out)
	}
	up.stop(t)

	if out := cairn(t, exitFailure, "cluster", "up", "--nodes", "4", "--port", fmt.Sprint(port), "--dir", dir); !strings.Contains(out, "holds a cluster of --nodes 3") {
		t.Errorf("unexpected output for a different node count:\n%s", out)
	}
	up = startUp(t, args...)
	client = clusterClient(t, loopback(port))
	if got, err := client.Get(t.Context(), "greeting").Result(); err != nil || got != "hello" {
		t.Errorf("after resuming: %q, %v", got, err)
	}
	var pid int
	for line := range strings.Lines(do(t, port+2, "INFO", "server").Text) {
		_, _ = fmt.Sscanf(line, "process_id:%d", &pid)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	up.waitFor(t, fmt.Sprintf("Node %d exited: signal: killed", port+2))
	up.stop(t)
}

// up is a running "cairn cluster up" and its output.
type up struct {
	cmd *exec.Cmd
	log string
}

func startUp(t *testing.T, args ...string) *up {
	t.Helper()
	u := &up{cmd: exec.Command(testnode.Binary(t), args...), log: filepath.Join(t.TempDir(), "out")}
	f, err := os.Create(u.log)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	u.cmd.Stdout, u.cmd.Stderr = f, f
	testnode.DieWithParent(u.cmd)
	if err := u.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = u.cmd.Process.Signal(syscall.SIGINT)
		_ = u.cmd.Wait()
	})
	u.waitFor(t, "Ctrl-C stops the nodes")
	return u
}

func (u *up) waitFor(t *testing.T, text string) {
	t.Helper()
	poll.Succeeds(t, 60*time.Second, func() error {
		out, err := os.ReadFile(u.log)
		if err == nil && !strings.Contains(string(out), text) {
			err = fmt.Errorf("no %q in:\n%s", text, out)
		}
		return err
	})
}

func (u *up) stop(t *testing.T) {
	t.Helper()
	if err := u.cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = u.cmd.Process.Kill() })()
	if err := u.cmd.Wait(); err != nil {
		out, _ := os.ReadFile(u.log)
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestClusterUpRejects(t *testing.T) {
	testnode.Parallel(t)
	foreign := t.TempDir()
	if err := os.WriteFile(filepath.Join(foreign, "thesis.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"--replicas", "50"}, exitUsage, "at most 100 nodes"},
		{[]string{"--nodes", "0"}, exitUsage, "must be from 1 to"},
		{[]string{"--port", "65000"}, exitUsage, "bus ports"},
		{[]string{"--dir", foreign}, exitFailure, "do not belong to a cluster (thesis.txt"},
	} {
		out := cairn(t, c.code, append([]string{"cluster", "up"}, c.args...)...)
		if !strings.Contains(out, c.want) {
			t.Errorf("%v: unexpected output:\n%s", c.args, out)
		}
	}
}
