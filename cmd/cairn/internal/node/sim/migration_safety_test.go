package sim

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

// syncedMove starts two shards of two nodes and a fifth voter, with default durability settings.
// It returns a migration of keys that are on both disks of the source's shard.
func syncedMove(t *testing.T, s *Sim) ([]*Node, move, staticKeys) {
	t.Helper()
	nodes := s.StartNodes(5, "--cluster-node-timeout", "2000")
	formShards(t, nodes[:4], 2)
	meet(t, nodes[4], nodes[0])
	awaitHealthy(t, nodes, 2)
	static := loadKeys(t, nodes, 2000)
	for _, primary := range nodes[:2] {
		do(t, primary, "WAITAOF", "1", "1", "0")
	}
	return nodes, move{nodes[0], nodes[1], 0, 100}, static
}

// wantMigrationFailure waits for a node's newest migration to fail, and checks its message.
func wantMigrationFailure(t *testing.T, n *Node, parts ...string) {
	t.Helper()
	poll.Within(t, "the migration ends", 2*time.Minute, func() bool { return !migrating(t, n) })
	for _, part := range parts {
		if got := migrations(t, n)[0]; got["state"] != "failed" || !strings.Contains(got["message"], part) {
			t.Fatalf("got %v, want a failure with %q", got, part)
		}
	}
}

// TestMigrationWaitsForTargetReplica promotes a replica of the target that missed part of a
// migration.
func TestMigrationWaitsForTargetReplica(t *testing.T) {
	skipVariant(t)
	steps := []string{"export:copy", "export:connect", "export:mark", "export:propose"}
	for _, step := range soak.Size(steps[:1], steps) {
		t.Run(step, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes, m, static := syncedMove(t, s)
				replica := replicaOf(t, nodes, m.target)
				b := m.source.BreakAt(step)
				m.start(t)
				b.Wait()
				replica.PowerOff()
				b.Release()
				time.Sleep(5 * time.Second)
				m.target.Kill()
				replica.Start()
				awaitRole(t, replica, "master", time.Minute)
				m.target.Start()
				awaitState(t, m.source, "success")
				checkSlots(t, nodes, m)
				static.verify()
			})
		})
	}
}

// TestMigrationSurvivesPowerLossOfTargetShard includes a write that was confirmed just before the
// pause.
func TestMigrationSurvivesPowerLossOfTargetShard(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes, m, static := syncedMove(t, s)
		shard := []*Node{m.target, replicaOf(t, nodes, m.target)}
		pause, grant := m.source.BreakAt("export:suspend"), m.target.BreakAt("import:end")
		m.start(t)
		pause.Wait()
		do(t, m.source, "SET", tagIn(0), "late")
		do(t, m.source, "WAITAOF", "1", "1", "0")
		pause.Release()
		grant.Wait()
		for _, n := range shard {
			n.PowerOff()
		}
		for _, n := range shard {
			n.Start()
		}
		awaitHealthy(t, nodes, 2)
		checkSlots(t, nodes, m)
		primary := ownerOfSlots(t, nodes, m.first, m.last)
		eventually(t, primary, "GET", tagIn(0))
		if got := do(t, primary, "GET", tagIn(0)); got != "late" || !slices.Contains(shard, primary) {
			t.Errorf("got %q from %v, want the confirmed write from the target's shard", got, primary)
		}
		static.verify()
	})
}

// TestMigrationNamesDeadReplica also follows the advice in the message.
func TestMigrationNamesDeadReplica(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes, m, static := syncedMove(t, s)
		replica := replicaOf(t, nodes, m.target)
		id := idOf(t, replica)
		replica.Kill()
		static.nodes = without(nodes, replica)
		m.start(t)
		wantMigrationFailure(t, m.source, replica.Addr(), "CLUSTER FORGET")
		static.verify()
		do(t, m.target, "CLUSTER", "FORGET", id)
		m.start(t)
		awaitState(t, m.source, "success")
		checkSlots(t, static.nodes, m)
		static.verify()
	})
}

// TestSourceReplicaMissesDrop checks that a replica that was down during a migration does not keep
// the migrated keys if it is promoted.
func TestSourceReplicaMissesDrop(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes, m, static := syncedMove(t, s)
		replica := replicaOf(t, nodes, m.source)
		replica.Kill()
		m.start(t)
		awaitState(t, m.source, "success")
		time.Sleep(5 * time.Second)
		m.source.Kill()
		replica.Start()
		awaitRole(t, replica, "master", time.Minute)
		m.source.Start()
		awaitHealthy(t, nodes, 2)
		checkSlots(t, nodes, m)
		static.verify()
	})
}

// TestImportKeepsStrayKeys abandons a key-by-key migration, which leaves the only copy of a key on
// a node that does not own its slot.
func TestImportKeepsStrayKeys(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		m, key := move{nodes[0], nodes[1], 0, 0}, tagIn(0)
		wantTrim := func(n *Node, want string) {
			t.Helper()
			if v, err := n.Do("CLUSTER", "TRIMSLOTS", "0", "9"); v.String() != want {
				t.Fatalf("TRIMSLOTS on %v: got %v, %v; want %s", n, v, err, want)
			}
		}
		eventually(t, m.source, "SET", key, "v")
		do(t, m.target, "CLUSTER", "SETSLOT", "0", "IMPORTING", idOf(t, m.source))
		do(t, m.source, "MIGRATE", m.target.IP.String(), strconv.Itoa(Port), key, "0", "1000") // the source has no mark
		for _, n := range nodes[:2] {
			wantTrim(n, "-ERR Slot 0 is served by this node")
			do(t, n, "CLUSTER", "SETSLOT", "0", "STABLE")
		}
		m.start(t)
		wantMigrationFailure(t, m.source, "CLUSTER TRIMSLOTS 0 0")
		wantTrim(m.target, ":1")
		m.start(t)
		awaitState(t, m.source, "success")
	})
}

// TestMigrationToResetReplica gives the target a replica whose ID has changed since it started.
func TestMigrationToResetReplica(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(3)
		do(t, nodes[2], "CLUSTER", "RESET", "HARD")
		formShards(t, nodes, 2)
		m := move{nodes[1], nodes[0], 9000, 9000}
		eventually(t, m.source, "SET", tagIn(9000), "v")
		m.start(t)
		awaitState(t, m.source, "success")
	})
}

// TestEmptiedPrimaryKeepsStrayKeys takes the last slot from a primary that has the only copy of a
// key. It must not become a replica until the key is deleted.
func TestEmptiedPrimaryKeepsStrayKeys(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 1, 2)
		m := move{nodes[0], nodes[1], 0, 0}
		eventually(t, m.source, "SET", tagIn(1), "v")
		m.start(t)
		awaitState(t, m.source, "success")
		do(t, m.target, "CLUSTER", "SETSLOT", "1", "IMPORTING", idOf(t, m.source))
		do(t, m.source, "MIGRATE", m.target.IP.String(), strconv.Itoa(Port), tagIn(1), "0", "1000")
		do(t, m.target, "CLUSTER", "SETSLOT", "1", "STABLE")
		m.reversed().start(t)
		awaitState(t, m.target, "success")
		time.Sleep(5 * time.Second)
		if got := do(t, m.target, "CLUSTER", "TRIMSLOTS", "1", "1"); got != "1" {
			t.Fatalf("got %s stray keys, want 1", got)
		}
		awaitRole(t, m.target, "slave", time.Minute)
	})
}
