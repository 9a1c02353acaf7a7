package main

import (
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestAddingAShardLeavesNoBackupGap(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	args := []string{"--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1"}
	first := createCluster(t, 1, 0, args...)[0]
	awaitBackup(t, first, "before")
	// A shard leaves its periodic snapshots to its replica, which has to sync first.
	nodes := testnode.StartClusterNodes(t, 2, args...)
	added := nodes[0]
	cairn(t, exitOK, "cluster", "add", first.Addr(), added.Addr(), nodes[1].Addr(), "--replicas", "1", "--yes", "--no-rebalance")
	id, err := added.Do("CLUSTER", "MYID")
	if err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "a migration succeeds", func() bool { return migrateSlots(first, id.Text) == nil })
	requireNoBackupGap(t, first, url)
}

// awaitBackup retries until all shards are ready.
func awaitBackup(t *testing.T, n *testnode.Node, name string) {
	t.Helper()
	poll.Until(t, "a backup succeeds", func() bool {
		code, _, _ := runCommand("backup", n.Addr(), "--name", name)
		return code == exitOK
	})
}

func requireNoBackupGap(t *testing.T, n *testnode.Node, url string) {
	t.Helper()
	now := time.Now()
	awaitBackup(t, n, "after")
	var windows *repo.Coverage
	poll.Until(t, "the present is restorable", func() bool {
		_, l, err := listBackups(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		windows = repo.Windows(l)
		return slices.ContainsFunc(windows.Times, func(w repo.Window) bool { return w.To.After(now) })
	})
	if len(windows.Gaps) > 0 {
		t.Errorf("got the gaps %+v, want none", windows.Gaps)
	}
}
