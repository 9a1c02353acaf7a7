//go:build soak

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// The log interval is longer than the test, so only the removal makes the drained shard upload.
func TestRemovingAShardLeavesNoBackupGap(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	nodes := createCluster(t, 3, 0, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "300")
	poll.Until(t, "the first backup succeeds", func() bool {
		code, _, _ := runCommand("backup", nodes[0].Addr(), "--name", "before")
		return code == exitOK
	})
	c := shardClient{conns: map[string]*wire.Conn{}}
	defer c.close()
	const count = 20
	for i := range count {
		c.mustSet(t, nodes[0].Addr(), fmt.Sprint("key", i), "value")
	}
	cairn(t, exitOK, "cluster", "remove", nodes[0].Addr(), nodes[2].Addr(), "--yes")
	removed := time.Now()
	cairn(t, exitOK, "backup", nodes[0].Addr(), "--name", "after")

	var windows *repo.Coverage
	poll.Until(t, "a time after the removal is restorable", func() bool {
		_, l, err := listBackups(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		windows = repo.Windows(l)
		return slices.ContainsFunc(windows.Times, func(w repo.Window) bool { return w.To.After(removed) })
	})
	if len(windows.Gaps) > 0 {
		t.Errorf("got the gaps %+v, want none", windows.Gaps)
	}
	dir := filepath.Join(t.TempDir(), "new")
	cairn(t, exitOK, "restore", url, dir)
	if got := len(dirKeys(t, dir)); got != count {
		t.Errorf("got %d keys, want %d", got, count)
	}
}
