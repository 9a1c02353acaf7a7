package sim

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// migrations returns the entries of CLUSTER GETSLOTMIGRATIONS, newest first.
func migrations(t *testing.T, n *Node) (all []map[string]string) {
	t.Helper()
	v, err := n.Do("CLUSTER", "GETSLOTMIGRATIONS")
	if err = errors.Join(err, v.Err()); err != nil {
		t.Fatalf("%v: %v", n, err)
	}
	for _, entry := range v.Elems {
		m := make(map[string]string)
		for pair := range slices.Chunk(entry.Strings(), 2) {
			m[pair[0]] = pair[1]
		}
		all = append(all, m)
	}
	return all
}

// migrating reports whether a node is involved in a migration.
func migrating(t *testing.T, n *Node) bool {
	t.Helper()
	return slices.ContainsFunc(migrations(t, n), func(m map[string]string) bool {
		return !slices.Contains([]string{"success", "failed", "cancelled"}, m["state"])
	})
}

// awaitState waits until a node's newest migration is in a state.
func awaitState(t *testing.T, n *Node, state string) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		if m := migrations(t, n)[0]; m["state"] != state {
			return fmt.Errorf("%v: %v, want the state %s", n, m, state)
		}
		return nil
	})
}

// move is a migration of a range of slots.
type move struct {
	source, target *Node
	first, last    int
}

func (m move) command(t *testing.T) []string {
	return []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", strconv.Itoa(m.first), strconv.Itoa(m.last), "NODE", idOf(t, m.target)}
}

func (m move) reversed() move { return move{m.target, m.source, m.first, m.last} }

// start starts the migration once the source has finished any earlier one.
func (m move) start(t *testing.T) {
	t.Helper()
	eventually(t, m.source, m.command(t)...)
}

// settle waits for the cluster to recover from a crash, with the slots on the source or the target.
// If they are still on the source, it migrates them.
func (m move) settle(t *testing.T, nodes []*Node) {
	t.Helper()
	awaitHealthy(t, nodes, 0)
	poll.Within(t, "the source's jobs end", time.Minute, func() bool { return !migrating(t, m.source) })
	switch owner := ownerOfSlots(t, nodes, m.first, m.last); owner {
	case m.source:
		m.start(t)
		awaitState(t, m.source, "success")
	case m.target:
	default:
		t.Fatalf("%v owns the slots", owner)
	}
}

// moveAvoidingLeader returns the Raft leader of three primaries, and a migration of count slots
// between the other two.
func moveAvoidingLeader(t *testing.T, nodes []*Node, count int) (m move, leader *Node) {
	t.Helper()
	leader = raftLeader(t, nodes)
	others := without(nodes, leader)
	first := slices.Index(slotOwners(t, others[0]), others[0].Addr())
	return move{others[0], others[1], first, first + count - 1}, leader
}

// checkSlots waits until all nodes agree on the owner of every slot and no slot is open, which is
// what redis-cli --cluster check verifies, and until only the owning shard has keys of each
// migrated slot.
func checkSlots(t *testing.T, nodes []*Node, m move) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		owners := slotOwners(t, nodes[0])
		for _, n := range nodes {
			if table := do(t, n, "CLUSTER", "NODES"); strings.Contains(table, "[") || slices.Contains(owners, "") || !slices.Equal(slotOwners(t, n), owners) {
				return fmt.Errorf("%v has open or unassigned slots, or disagrees with %v:\n%s", n, nodes[0], table)
			}
			if left := info(t, n, "cluster", "cluster_slot_migration_slots_to_drop"); left != "0" {
				return fmt.Errorf("%v has %q slots to drop", n, left)
			}
			shard := n.Addr()
			if primary := info(t, n, "replication", "master_host"); primary != "" {
				shard = net.JoinHostPort(primary, strconv.Itoa(Port))
			}
			conn := dial(t, n)
			for slot := m.first; slot <= m.last && owners[slot] != shard; slot++ {
				if v, err := conn.Must("CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(slot)); err != nil || v.Int() != 0 {
					return fmt.Errorf("%v has %v keys of slot %d: %v", n, v, slot, err)
				}
			}
		}
		return nil
	})
}

// TestKilledWhileSlotsMove kills the source or target at each migration step. Without intervention,
// the slots must end up with one owner, no data may be lost, and the next attempt must succeed.
func TestKilledWhileSlotsMove(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3, "--cluster-node-timeout", soak.Size("1000", "2000")), 3)
		m, _ := moveAvoidingLeader(t, nodes, soak.Size(41, 201)) // one migration group, so the slots move together
		static := loadKeys(t, nodes, soak.Size(2000, 5000))
		load, w := startWorkload(t, nodes, seeds.Next(t), soak.Size(1, 2)), startSlowWriter(t, nodes, tagIn(m.first))
		for _, step := range seeds.Sample(strings.Fields(`
			export:establish export:copy export:slot export:follow export:mark export:suspend
			export:finish export:propose export:conclude export:drop export:dropped
			import:begin import:import import:answer import:ready import:answered import:end import:ended`)) {
			victim := m.source
			if strings.HasPrefix(step, "import:") {
				victim = m.target
			}
			b := victim.BreakAt(step)
			m.start(t)
			b.Wait()
			victim.Kill()
			victim.Start()
			m.settle(t, nodes)
			m = m.reversed()
		}
		checkSlots(t, nodes, m)
		load.check()
		w.checkNothingLost()
		static.verify()
	})
}

// TestLeaderKilledWhileSlotsMove kills the Raft leader at each of the source's migration steps.
func TestLeaderKilledWhileSlotsMove(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3, "--cluster-node-timeout", "2000"), 3)
		static := loadKeys(t, nodes, soak.Size(2000, 5000))
		for step := range strings.FieldsSeq("copy mark suspend finish propose conclude drop") {
			m, leader := moveAvoidingLeader(t, nodes, soak.Size(41, 101))
			b := m.source.BreakAt("export:" + step)
			m.start(t)
			b.Wait()
			leader.Kill()
			b.Release()
			awaitState(t, m.source, "success")
			leader.Start()
			m.settle(t, nodes)
			checkSlots(t, nodes, m)
		}
		static.verify()
	})
}

// TestFailoverWhileSlotsMove fails over the source or target of a migration, planned or after a
// crash. Without intervention, the slots must end up with one owner and no data may be lost. The
// demoted node must keep no migration state, and the source shard must keep none of the migrated
// data.
func TestFailoverWhileSlotsMove(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		// While one node of a shard is down, the other delays its replies until it is back.
		nodes := formShards(t, s.StartNodes(4, "--replication-acks", "1", "--replication-acks-timeout", "60000"), 2)
		static := loadKeys(t, nodes, 3000)
		load, w := startWorkload(t, nodes, seeds.Next(t), soak.Size(1, 2)), startSlowWriter(t, nodes, tagIn(0))
		for _, c := range seeds.Sample([]struct {
			step         string // "" for the copy phase
			target, kill bool
		}{
			{"", true, false}, {"import:end", true, false}, {"import:answered", true, false}, {"import:end", true, true}, {"", true, true},
			{"", false, false}, {"export:propose", false, false}, {"export:drop", false, false}, {"", false, true}, {"export:drop", false, true},
		}) {
			s.Logf("case %+v", c)
			m := moveToOtherShard(t, nodes, 100)
			victim := m.source
			if c.target {
				m = moveToOtherShard(t, nodes, 300) // two migration groups; the source continues with the new primary
				victim = m.target
			}
			if c.step == "" {
				do(t, m.source, "CONFIG", "SET", "slot-migration-max-bandwidth", "500")
				m.start(t)
				awaitState(t, m.source, "snapshotting")
				if lincheck.CheckUnreserved(m.source.Do, m.first) == nil {
					t.Fatal("the source has not reserved the slots that it migrates")
				}
				failOver(t, nodes, victim, c.kill)
			} else {
				b := victim.BreakAt(c.step)
				m.start(t)
				b.Wait()
				failOver(t, nodes, victim, c.kill)
				b.Release()
			}
			if c.kill {
				victim.Start()
			}
			awaitHealthy(t, nodes, 2)
			do(t, m.source, "CONFIG", "SET", "slot-migration-max-bandwidth", "0")
			awaitNoMigration(t, nodes, m.first)
			ownerOfSlots(t, nodes, m.first, m.last)
			checkSlots(t, nodes, m)
		}
		m := moveToOtherShard(t, nodes, 100)
		m.start(t)
		awaitState(t, m.source, "success")
		checkSlots(t, nodes, m)
		load.check()
		w.checkNothingLost()
		static.verify()
	})
}

// moveToOtherShard returns a migration of the slots up to last in a cluster of two shards.
func moveToOtherShard(t *testing.T, nodes []*Node, last int) move {
	t.Helper()
	m := move{ownerOfSlots(t, nodes, 0, last), ownerOfSlots(t, nodes, slotmap.Slots-1, slotmap.Slots-1), 0, last}
	if m.source == m.target {
		m.target = ownerOfSlots(t, nodes, slotmap.Slots/2-1, slotmap.Slots/2-1)
	}
	return m
}

// failOver promotes a primary's replica, either by killing the primary or by a planned failover.
func failOver(t *testing.T, nodes []*Node, primary *Node, kill bool) {
	t.Helper()
	next := replicaOf(t, nodes, primary)
	if kill {
		primary.Kill()
	} else {
		do(t, next, "CLUSTER", "FAILOVER")
	}
	awaitRole(t, next, "master", time.Minute)
}

// awaitNoMigration waits until no node has a running migration, or reserves a slot for one.
func awaitNoMigration(t *testing.T, nodes []*Node, slot int) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		for _, n := range nodes {
			if migrating(t, n) {
				return fmt.Errorf("%v: %v", n, migrations(t, n))
			}
			if err := lincheck.CheckUnreserved(n.Do, slot); err != nil {
				return fmt.Errorf("%v: %w", n, err)
			}
		}
		return nil
	})
}

// TestBackToBackMigrations checks that slots can migrate again as soon as a node reports owning
// them, or as soon as a migration is cancelled. The new migration waits for the previous one to
// finish its remaining work.
func TestBackToBackMigrations(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3, "--cluster-node-timeout", "2000"), 3)
		m, _ := moveAvoidingLeader(t, nodes, 100)
		static := loadKeys(t, nodes, 20_000)

		b := m.target.BreakAt("import:ended")
		do(t, m.source, m.command(t)...)
		b.Wait()
		if owner := slotOwners(t, m.target)[m.first]; owner != m.target.Addr() {
			t.Fatalf("%s owns the slots", owner)
		}
		time.AfterFunc(100*time.Millisecond, b.Release)
		do(t, m.target, m.reversed().command(t)...)
		awaitState(t, m.target, "success")

		do(t, m.source, "CONFIG", "SET", "slot-migration-max-bandwidth", "10000")
		do(t, m.source, m.command(t)...)
		awaitState(t, m.source, "snapshotting")
		do(t, m.source, "CLUSTER", "CANCELSLOTMIGRATIONS")
		do(t, m.source, "CONFIG", "SET", "slot-migration-max-bandwidth", "0")
		do(t, m.source, m.command(t)...)
		awaitState(t, m.source, "success")
		checkSlots(t, nodes, m)
		static.verify()
	})
}

// TestMigrateOnReplica checks that a replica redirects MIGRATE, which a tool may send to it after a
// failover.
func TestMigrateOnReplica(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3, withAcks...), 2)
		key := tagIn(0)
		eventually(t, nodes[0], "SET", key, "v")
		v, err := nodes[2].Do("MIGRATE", nodes[1].IP.String(), strconv.Itoa(Port), key, "0", "1000")
		if want := "MOVED 0 " + nodes[0].Addr(); v.Text != want {
			t.Errorf("got %v, %v; want %s", v, err, want)
		}
	})
}

// TestMigrationAfterPowerLoss checks that a primary that lost the end of its log does not export
// a slot, whose acknowledged writes only its replica still has.
func TestMigrationAfterPowerLoss(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(4, withAcks...), 2)
		m := move{nodes[0], nodes[1], 0, 0}
		w := startWriter(t, nodes, tagIn(0))
		w.progress(250)
		w.stop()
		m.source.PowerOff()
		m.source.Start()
		_, _ = m.source.Do(m.command(t)...) // rejected if the failover is faster
		time.Sleep(time.Second)
		awaitHealthy(t, nodes, 2)
		w.checkNothingLost()
	})
}
