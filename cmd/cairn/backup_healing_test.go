//go:build soak

package main

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// Each member in turn is damaged as the primary, hands over and is repaired. The log interval is
// longer than the test, so the second successor's log starts after the last periodic upload.
func TestSelfHealingLeavesNoBackupGap(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	nodes := createCluster(t, 1, 1, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "300")
	backUp := func(name string) {
		poll.Until(t, "the backup succeeds", func() bool {
			code, _, _ := runCommand("backup", nodes[0].Addr(), "--name", name)
			return code == exitOK
		})
	}
	backUp("before")
	c := shardClient{conns: map[string]*wire.Conn{}}
	defer c.close()
	for i, n := range nodes {
		c.mustSet(t, n.Addr(), fmt.Sprint("key", i), "value")
		poll.Until(t, "the scrub finds a damaged table", func() bool {
			if info, _ := n.Info("engine"); info["engine_health"] != "ok" || info["engine_handovers"] != "0" {
				return true
			}
			eventually(t, n, "SAVE")
			tables, _ := filepath.Glob(filepath.Join(n.Dir, "store", "*.sst"))
			_ = flip(tables[len(tables)-1]) // a compaction may have replaced it
			eventually(t, n, "CAIRN.SCRUB", "START")
			poll.Until(t, "the pass ends", func() bool { info, _ := n.Info("engine"); return info["scrub_state"] == "idle" })
			return false
		})
		poll.Until(t, "the node is repaired", func() bool { info, _ := n.Info("engine"); return info["engine_repairs"] == "1" })
	}
	backUp("after")

	_, l, err := listBackups(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	if gaps := repo.Windows(l).Gaps; len(gaps) > 0 {
		t.Errorf("got the gaps %+v, want none", gaps)
	}
	cairn(t, exitOK, "backup", "verify", url, "--read")
	dir := filepath.Join(t.TempDir(), "new")
	cairn(t, exitOK, "restore", url, dir)
	if got := len(dirKeys(t, dir)); got != len(nodes) {
		t.Errorf("got %d keys, want %d", got, len(nodes))
	}
}
