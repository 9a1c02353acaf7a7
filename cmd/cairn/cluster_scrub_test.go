package main

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// damageTables flips bits in the data blocks of a running node's large SSTables.
func damageTables(t *testing.T, n *testnode.Node) {
	t.Helper()
	eventually(t, n, "SAVE")
	names, _ := filepath.Glob(filepath.Join(n.Dir, "store", "*.sst"))
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil || len(data) < 32<<10 { // a compaction may have removed it
			continue
		}
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		for at := 100; err == nil && at < len(data)*3/4; at += len(data) / 2 {
			_, err = f.WriteAt([]byte{data[at] ^ 1}, int64(at))
		}
		if err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
	}
}

// TestClusterScrub damages one member of a shard, which heals, and then both, which takes the
// restore command that the status prints.
func TestClusterScrub(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 1, 1, "--backup-url", "file://"+t.TempDir(), "--backup-recipients", "none", "--backup-log-interval", "1")
	seed := nodes[0].Addr()
	awaitHealthy(t, seed)
	var writes [][]string
	for i := range 1000 {
		writes = append(writes, []string{"SET", fmt.Sprint("k", i), rand.Text()}, []string{"HSET", fmt.Sprint("h", i%2), fmt.Sprint(i), strings.Repeat(rand.Text(), 3)})
	}
	pipeline(t, dial(t, nodes[0]), writes)
	cairn(t, exitOK, "backup", "now", seed, "--name", "intact")
	scrub := []string{"cluster", "scrub", seed, "--bandwidth", "0"}

	damageTables(t, nodes[0])
	cairn(t, exitCorrupt, scrub...)
	poll.Until(t, "the shard has healed", func() bool {
		code, status, _ := runCommand("cluster", "status", seed)
		return code == exitOK && strings.Contains(status, "automatic handover to") && strings.Contains(status, "automatic repair from")
	})
	cairn(t, exitOK, scrub...)

	for _, n := range nodes {
		eventually(t, n, "CONFIG", "SET", "auto-repair", "no") // keeps the roles fixed
		damageTables(t, n)
	}
	cairn(t, exitCorrupt, scrub...)
	status := cairn(t, exitDegraded, "cluster", "status", seed)
	restore := strings.Fields(regexp.MustCompile(`restore file:.*`).FindString(status))
	if len(restore) == 0 {
		t.Fatalf("no restore command in:\n%s", status)
	}
	conn := dial(t, nodes[1])
	writes = append(writes, []string{"SET", "unarchived", "v"})
	mustDo(t, conn, writes[len(writes)-1]...)
	cairn(t, exitOK, restore...)
	for _, w := range writes {
		read := append([]string{strings.Replace(w[0], "SET", "GET", 1)}, w[1:len(w)-1]...)
		if got := mustDo(t, conn, read...); got != w[len(w)-1] {
			t.Fatalf("%q: got %q after the restore", w, got)
		}
	}
	awaitHealthy(t, seed)
	cairn(t, exitOK, scrub...)
}

func TestFlushEndsStallOfCorruptStore(t *testing.T) {
	testnode.Parallel(t)
	n := createCluster(t, 1, 0)[0]
	var writes [][]string
	for i := range 3000 {
		writes = append(writes, []string{"SET", fmt.Sprint("k", i), rand.Text()})
	}
	eventually(t, n, writes[0]...)
	pipeline(t, dial(t, n), writes)
	damageTables(t, n)
	poll.Until(t, "level 0 is full", func() bool {
		for _, w := range writes[:10] {
			if v, _ := n.Do(w...); strings.HasPrefix(v.Text, "MISCONF") {
				return true
			}
		}
		eventually(t, n, "SAVE")
		return false
	})
	cairn(t, exitCorrupt, "cluster", "scrub", n.Addr())
	mustDo(t, dial(t, n), "CLUSTER", "FLUSHSLOT", "0")
	mustDo(t, dial(t, n), "FLUSHALL")
	poll.Until(t, "the store is writable and intact", func() bool {
		v, _ := n.Do(writes[0]...)
		info, _ := n.Do("INFO", "engine")
		return v.Text == "OK" && strings.Contains(info.Text, "engine_health:ok")
	})
}
