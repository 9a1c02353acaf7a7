package sim

import (
	"testing"
	"time"
)

// TestNewReplicaOnFullDisk checks that a node that cannot save its new role retries without a busy
// loop, which would stop the virtual clock, and syncs once it has disk space.
func TestNewReplicaOnFullDisk(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1)
		nodes[2].FillDisk()
		_, _ = nodes[2].Do("CLUSTER", "REPLICATE", idOf(t, nodes[0])) // may report the failed save
		awaitLog(t, "failed to apply the role", nodes[2])
		time.Sleep(time.Second)
		s.Heal()
		awaitHealthy(t, nodes, 2)
	})
}
