package devcluster

import (
	"bufio"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// startHung starts a process that ignores SIGTERM.
func startHung(t *testing.T, port int) *process {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `trap "" TERM; echo ready; exec sleep 30`)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	p := &process{port: port, cmd: cmd, done: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	return p
}

// TestTerminateKillsEveryHungNode shares one deadline between two calls, as Cluster.Stop does. A
// node that has already exited must not be reported, although the deadline has passed.
func TestTerminateKillsEveryHungNode(t *testing.T) {
	t.Parallel()
	nodes := []*process{startHung(t, 7000), startHung(t, 7001), startHung(t, 7002), startHung(t, 7003)}
	exited := nodes[3]
	if err := exited.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	<-exited.done

	deadline := time.Now().Add(10 * time.Millisecond)
	for _, c := range []struct {
		nodes  []*process
		killed int
	}{{nodes[:2], 2}, {nodes[2:], 1}} {
		err := terminate(c.nodes, deadline)
		if err == nil || strings.Count(err.Error(), "was killed") != c.killed {
			t.Errorf("got %v, want %d killed nodes", err, c.killed)
		}
	}
}
