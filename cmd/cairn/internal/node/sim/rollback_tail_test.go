package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

// writeUnreplicated leaves a primary with five keys that its promoted replica lacks.
func writeUnreplicated(t *testing.T, s *Sim, old, replica *Node, value string) {
	t.Helper()
	do(t, old, "SET", nameIn(0, "settled"), "v")
	time.Sleep(3 * time.Second)
	s.Isolate(old)
	for i := range 5 {
		do(t, old, "SET", nameIn(0, strconv.Itoa(i)), value)
	}
	do(t, old, "SAVE")
	old.Kill()
	awaitRole(t, replica, "master", time.Minute)
}

func TestPrimaryOfDrainedShardSavesItsKeys(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 2)
		old, replica := nodes[0], nodes[1]
		writeUnreplicated(t, s, old, replica, "v")
		s.Heal()
		move{replica, nodes[2], 0, 16383}.start(t)
		awaitRole(t, replica, "slave", time.Minute)
		old.Start()
		awaitLog(t, "discarded_keys=5 saved_keys=5", old)
		if got := info(t, replica, "engine", "rollbacks"); got != "0" {
			t.Errorf("got %s rollbacks on the member that was running", got)
		}
	})
}

// The former primary stays isolated for longer than any other hold lasts.
func TestRestartKeepsTheLogForARollback(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1, "--log-retention", "0", "--log-segment-size", "1mb", "--repl-backlog-size", "1")
		old := nodes[0]
		writeUnreplicated(t, s, old, nodes[1], strings.Repeat("v", 600_000))
		old.Start()
		time.Sleep(2 * time.Minute)
		s.Heal()
		awaitLog(t, "discarded_keys=5 saved_keys=5", old)
	})
}
