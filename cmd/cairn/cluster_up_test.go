package main

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestClusterUpAfterScaling resumes a local cluster in which an extra node has replaced a replica.
func TestClusterUpAfterScaling(t *testing.T) {
	testnode.Parallel(t)
	port := freeRange(t, 2)
	args := []string{"cluster", "up", "--nodes", "1", "--no-backup", "--port", fmt.Sprint(port), "--dir", filepath.Join(t.TempDir(), "cluster")}
	up := startUp(t, args...)
	up.waitFor(t, fmt.Sprintf(" cli %d\n", port))
	up.waitFor(t, fmt.Sprintf(" console %d\n", port))
	do(t, port, "SET", "greeting", "hello")
	extra := testnode.StartClusterNodes(t, 1, "--cluster-node-timeout", "5000")[0]
	cairn(t, exitOK, "cluster", "remove", loopback(port), loopback(port+1), "--yes")
	cairn(t, exitOK, "cluster", "add", loopback(port), extra.Addr(), "--as-replicas", "--yes")
	up.stop(t)

	up = startUp(t, args...)
	up.waitFor(t, "removed from the cluster: "+loopback(port+1))
	up.stop(t)
	extra.Kill()

	up = startUp(t, args...)
	up.waitFor(t, extra.Addr()+" was added to this cluster, but is not running")
	if got := do(t, port, "GET", "greeting"); got.Text != "hello" {
		t.Errorf("got %v, want hello", got)
	}
}
