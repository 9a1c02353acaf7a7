package sim

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// The former primary has a flushed write, and two more, of which the first is corrupt.
func TestLogRepairLosesNothingSilently(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for replicated, want := range []string{
		"2 rollbacks, 1 incomplete, 2 keys, 1 saved",
		"1 rollbacks, 1 incomplete, 1 keys, 0 saved", // a partial sync
		"1 rollbacks, 0 incomplete, 1 keys, 0 saved",
		"0 rollbacks, 0 incomplete, 0 keys, 0 saved",
	} {
		t.Run(fmt.Sprint("replicated=", replicated), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 2, 1)
				old := nodes[0]
				storeOldKey(t, old, 1)
				for i, key := range []string{"flushed", "corrupt", "last"} {
					if i == replicated {
						s.Isolate(old)
					}
					if do(t, old, "SET", key, key+" mark"); i == 0 {
						do(t, old, "SAVE")
					}
					if i < replicated {
						do(t, old, "WAIT", "1", "0")
						time.Sleep(100 * time.Millisecond)
					}
				}
				time.Sleep(2 * time.Second) // until the sync is recorded
				old.Kill()
				flipInLog(t, old, "corrupt mark")
				awaitRole(t, nodes[1], "master", time.Minute)
				s.Heal()
				for range 2 {
					old.Start()
					awaitHealthy(t, nodes, 1)
					time.Sleep(time.Second)
					field := func(name string) string { return info(t, old, "engine", name) }
					got := fmt.Sprintf("%s rollbacks, %s incomplete, %s keys, %s saved",
						field("rollbacks"), field("rollback_incomplete"), field("rollback_discarded_keys"), field("rollback_saved_keys"))
					if got != want {
						t.Fatalf("got %s, want %s", got, want)
					}
					old.PowerOff()
				}
				old.Start()
				awaitHealthy(t, nodes, 1)
				purgeLogCut(t, nodes[1], old, replicated < 3)
			})
		})
	}
}

// purgeLogCut checks that a purge deletes a replica's cut with a lost write only on request.
func purgeLogCut(t *testing.T, primary, replica *Node, hasLostWrite bool) {
	t.Helper()
	dir, id := path.Join(DataDir, "log-damaged-auto-1"), do(t, primary, "CAIRN.PURGE", "START")
	var listed bool
	poll.Until(t, "the replica has purged", func() bool {
		v, _ := replica.Do("CAIRN.PURGE", "STATUS")
		listed = slices.Contains(v.Field("rollback-files").Strings(), dir)
		return fmt.Sprint(v.Field("completed-id").Int()) == id
	})
	_, err := replica.Disk.Stat(dir)
	size := info(t, replica, "engine", "rollback_bytes")
	if (err == nil) != hasLostWrite || listed != hasLostWrite || (size != "0") != hasLostWrite {
		t.Fatalf("got %v for the cut; listed: %v; rollback_bytes: %s", err, listed, size)
	}
	do(t, replica, "CAIRN.PURGE", "ROLLBACKS")
	if _, err := replica.Disk.Stat(dir); err == nil {
		t.Error("the cut has outlived the rollback files")
	}
}
