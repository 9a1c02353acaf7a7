package sim

import (
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

func TestReturningPrimarySavesDiscardedKeys(t *testing.T) {
	skipVariant(t)
	for _, counter := range []string{"replication_log_rewinds", "replication_slot_repairs", "rollback_store_wide_changes"} {
		t.Run(counter, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				var args []string
				if counter == "rollback_store_wide_changes" { // otherwise the flush waits for the replica
					args = anyLag
				}
				nodes := oneShard(t, s, 2, 1, args...)
				old := nodes[0]
				storeOldKey(t, old, 1)
				s.Isolate(old)
				if counter == "rollback_store_wide_changes" { // needs a full sync
					do(t, old, "FLUSHALL")
				}
				for i := range 10 {
					do(t, old, "SET", "lost:"+strconv.Itoa(i%5), "v")
				}
				if counter != "replication_log_rewinds" {
					do(t, old, "SAVE")
				}
				old.Kill()
				awaitRole(t, nodes[1], "master", time.Minute)
				s.Heal()
				old.Start()
				awaitHealthy(t, nodes, 1)
				poll.Until(t, counter+" is 1", func() bool { return info(t, old, "engine", counter) == "1" })
				awaitLog(t, "discarded_keys=5 saved_keys=5", old)
				old.PowerOff()
				old.Start()
				for field, want := range map[string]string{"rollbacks": "1", "rollback_discarded_keys": "5", "rollback_saved_keys": "5"} {
					if got := info(t, old, "engine", field); got != want {
						t.Errorf("%s is %s, want %s", field, got, want)
					}
				}
				if _, err := old.Disk.Stat(info(t, old, "engine", "rollback_last_file")); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestChangeOfShardIsNoRollback(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes, m, _ := syncedMove(t, s)
		replica := replicaOf(t, nodes, m.source)
		moveReplicaTo(t, replica, m.target)
		if got := info(t, replica, "engine", "rollbacks"); got != "0" {
			t.Errorf("got %s rollbacks", got)
		}
	})
}
