//go:build soak

package main

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestReplicaMissesTwoGigabytes checks that the default settings allow a partial sync, although the
// primary crashes while the replica is down.
func TestReplicaMissesTwoGigabytes(t *testing.T) {
	primary := testnode.StartCairn(t)
	info, err := primary.Info("engine")
	if err != nil {
		t.Fatal(err)
	}
	total, _ := strconv.ParseFloat(info["engine_disk_total"], 64)
	if free, _ := strconv.ParseFloat(info["engine_disk_available"], 64); total < 25e9 || free < 7e9 {
		t.Skip("retaining 2 GB needs a disk of 25 GB with 7 GB free")
	}
	replica := testnode.StartCairn(t, "--replicaof", "127.0.0.1", strconv.Itoa(primary.Port), "--log-retention", "0")
	do(t, primary.Port, "SET", "first", "1")
	same(t, primary, replica)
	replica.Kill()

	value := strings.Repeat("v", 1e6)
	for i := range 2000 {
		if v := do(t, primary.Port, "SET", strconv.Itoa(i%20), strconv.Itoa(i)+value); v.Text != "OK" {
			t.Fatalf("SET: %s", v)
		}
		if i == 1000 {
			if err := primary.Restart(true); err != nil {
				t.Fatal(err)
			}
		}
	}
	do(t, primary.Port, "SAVE")
	if err := replica.Start(); err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, 10*time.Minute, func() error { return sameEnd(primary, replica) })
	same(t, primary, replica)
	if stats, err := primary.Info("stats"); err != nil || stats["sync_full"] != "0" || stats["sync_partial_ok"] == "0" {
		t.Errorf("%s full and %s partial syncs, %v", stats["sync_full"], stats["sync_partial_ok"], err)
	}

	retainsNothing := func() bool {
		info, err := primary.Info("everything")
		return err == nil && info["log_retained_bytes"] == "0"
	}
	poll.Until(t, "INFO shows the retained log", func() bool { return !retainsNothing() })
	do(t, primary.Port, "CONFIG", "SET", "maxdisk", "1gb")
	poll.Until(t, "maxdisk releases the log", retainsNothing)
}
