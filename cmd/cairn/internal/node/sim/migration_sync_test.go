package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// wantKeysOnDisks cuts the power of nodes, and counts the keys that each recovers on its own.
func wantKeysOnDisks(t *testing.T, s *Sim, want string, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		s.Isolate(n)
		n.PowerOff()
	}
	for _, n := range nodes {
		n.Start()
		if got := do(t, n, "DBSIZE"); got != want {
			t.Errorf("%v has %s keys, want %s", n, got, want)
		}
	}
}

// TestMigratedKeysAreOnEveryDisk uses appendfsync no, so that only the migration syncs the logs.
func TestMigratedKeysAreOnEveryDisk(t *testing.T) {
	skipVariant(t)
	t.Run("MIGRATE", func(t *testing.T) {
		Run(t, func(t *testing.T, s *Sim) {
			r := startReshard(t, s, "--appendfsync", "no")
			wantKeysOnDisks(t, s, "2", r.target, replicaOf(t, r.nodes, r.target))
		})
	})
	t.Run("MIGRATESLOTS", func(t *testing.T) {
		Run(t, func(t *testing.T, s *Sim) {
			nodes := sixNodes(t, s, "--appendfsync", "no")
			m := move{nodes[0], nodes[1], 0, 0}
			eventually(t, m.source, "SET", tagIn(0), "v")
			m.start(t)
			awaitState(t, m.source, "success")
			wantKeysOnDisks(t, s, "1", m.target, replicaOf(t, nodes, m.target))
		})
	})
}

func TestDuplicateOutlivesUnsyncedOriginal(t *testing.T) {
	skipVariant(t)
	runReshard(t, func(r *reshard) {
		r.sim.Cut(r.source, replicaOf(r.t, r.nodes, r.source))
		r.sim.Cut(replicaOf(r.t, r.nodes, r.target), r.target)
		do(r.t, r.source, "SET", r.key, "new")
		r.fails(r.source, "ERR", r.migrate(r.key)...)
		time.Sleep(500 * time.Millisecond)
		if got := do(r.t, r.target, "CLUSTER", "COUNTKEYSINSLOT", "0"); got != "2" {
			r.t.Errorf("got %s keys on the target, want 2", got)
		}
	}, anyLag...)
}

// TestSlotIsNotReleasedEarly assigns a slot that has no keys left on its source, while a deleted
// key could still reappear.
func TestSlotIsNotReleasedEarly(t *testing.T) {
	skipVariant(t)
	for name, prepare := range map[string]func(*reshard) (wantErr string){
		"unsynced deletion": func(r *reshard) string {
			replica := replicaOf(r.t, r.nodes, r.source)
			r.sim.Cut(r.source, replica)
			do(r.t, r.source, "DEL", r.key)
			return replica.Addr()
		},
		"duplicate": func(r *reshard) string {
			r.leaveDuplicate()
			do(r.t, r.source, "FLUSHALL")
			return "has not yet deleted the copies"
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				r := startReshard(t, s, append([]string{"--cluster-node-timeout", "30000"}, anyLag...)...)
				r.fails(r.source, prepare(r), "CLUSTER", "SETSLOT", "0", "NODE", idOf(t, r.target))
			})
		})
	}
}

// A replica that the cluster has marked as failed can still return and be promoted.
func TestMigrateWaitsForFailedTargetReplica(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		r := startReshard(t, s)
		replica := replicaOf(t, r.nodes, r.target)
		replica.Kill()
		poll.Until(t, "the replica is marked as failed", func() bool {
			return strings.Contains(do(t, r.target, "CLUSTER", "NODES"), "slave,fail ")
		})
		r.fails(r.source, replica.Addr(), r.migrate(r.key)...)
		r.expect("old", "GET", r.key)
	})
}
