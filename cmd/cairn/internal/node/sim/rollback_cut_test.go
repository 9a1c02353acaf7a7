package sim

import (
	"fmt"
	"testing"
	"time"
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
			})
		})
	}
}
