//go:build soak

package main

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// The log interval is longer than the test, so only the removal makes the drained shard upload.
func TestRemovingAShardLeavesNoBackupGap(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	nodes := createCluster(t, 3, 0, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "300")
	awaitBackup(t, nodes[0], "before")
	c := shardClient{conns: map[string]*wire.Conn{}}
	defer c.close()
	const count = 20
	for i := range count {
		c.mustSet(t, nodes[0].Addr(), fmt.Sprint("key", i), "value")
	}
	cairn(t, exitOK, "cluster", "remove", nodes[0].Addr(), nodes[2].Addr(), "--yes")
	requireNoBackupGap(t, nodes[0], url)
	dir := filepath.Join(t.TempDir(), "new")
	cairn(t, exitOK, "restore", url, dir)
	if got := len(dirKeys(t, dir)); got != count {
		t.Errorf("got %d keys, want %d", got, count)
	}
}
