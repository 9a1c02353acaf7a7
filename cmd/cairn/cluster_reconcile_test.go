package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestReconcile(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 2)
	command := fmt.Sprintf("cluster reconcile %s %s ", nodes[0].Addr(), nodes[1].Addr())
	for flags, want := range map[string]string{
		"--shards 0 --replicas 0":                      "must be positive",
		"--shards 2 --replicas 1":                      "too few nodes",
		"--shards 1 --replicas 1 --replication-acks 2": "--replication-acks",
		"--shards 1 --replicas 1 --watch --dry-run -y": "--dry-run",
		"--shards 1 --replicas 1":                      "--yes",
	} {
		expectOutput(t, exitUsage, command+flags, want)
	}
	for _, run := range [][2]string{{"--dry-run", "planned"}, {"--yes", "done"}, {"--yes", "unchanged"}} {
		code, stdout, stderr := runCommand(strings.Fields(command + "--shards 1 --replicas 1 --json " + run[0])...)
		var report lifecycleReport
		if err := json.Unmarshal([]byte(stdout), &report); err != nil || code != exitOK || report.Status != run[1] {
			t.Fatalf("%s: exit code %d, want the status %s: %v\n%s%s", run[0], code, run[1], err, stdout, stderr)
		}
	}
	nodes[1].Kill()
	expectOutput(t, exitFailure, command+"--shards 1 --replicas 1 --yes", "is unavailable")
}
