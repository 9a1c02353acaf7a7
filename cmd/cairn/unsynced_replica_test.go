package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestUnsyncedReplicaReplacesNothing checks that no tool takes a standalone replica that has never
// synced for a copy of its primary.
func TestUnsyncedReplicaReplacesNothing(t *testing.T) {
	testnode.Parallel(t)
	start := func(args ...string) *testnode.Node {
		return testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), t.TempDir(), args...))
	}
	primary, target := start(), start()
	primary.Kill()
	replica := start("--replicaof", primary.Host(), strconv.Itoa(primary.Port))
	previous := filepath.Join(t.TempDir(), "export.jsonl")
	if err := os.WriteFile(previous, []byte("previous"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		want string
		args []string
	}{
		{"has not synchronized", []string{"export", replica.Addr(), "-o", previous}},
		{"has not synchronized", []string{"load", "--follow", "redis://" + replica.Addr(), "--scan", "--addr", target.Addr()}},
		{"has never synced", []string{"cluster", "failover", replica.Addr(), "--force", "--yes"}},
	} {
		if code, stdout, stderr := runCommand(c.args...); code == 0 || !strings.Contains(stdout+stderr, c.want) {
			t.Errorf("%q: got exit code %d and %q, want a failure with %q", c.args, code, stdout+stderr, c.want)
		}
	}
	if got, err := os.ReadFile(previous); err != nil || string(got) != "previous" {
		t.Errorf("the previous export is lost: got %q, %v", got, err)
	}
}
