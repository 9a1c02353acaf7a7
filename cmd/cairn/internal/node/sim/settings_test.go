package sim

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/tools/poll"
)

// TestStandaloneRolesSurviveRestarts fails over a pair whose command lines state the old roles.
func TestStandaloneRolesSurviveRestarts(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		port := strconv.Itoa(Port)
		old := s.StartNodes(1, "--cluster-enabled", "no")[0]
		next := s.StartNodes(1, "--cluster-enabled", "no", "--replicaof", old.IP.String(), port)[0]
		linked := func(n *Node) {
			t.Helper()
			poll.Until(t, n.String()+" replicates", func() bool { return info(t, n, "replication", "master_link_status") == "up" })
		}
		linked(next)
		do(t, old, "FAILOVER", "TO", next.IP.String(), port)
		linked(old)
		old.PowerOff()
		do(t, next, "SET", "k", "new")
		next.PowerOff()
		old.Start()
		next.Start()
		linked(old)
		if role, got := info(t, next, "replication", "role"), do(t, next, "GET", "k"); role != "master" || got != "new" {
			t.Errorf("the promoted node is a %s with the value %q, want a master with the acknowledged write", role, got)
		}

		// A failover that fails leaves the saved role as it was.
		do(t, old, "ACL", "SETUSER", "default", "-replicaof")
		do(t, next, "FAILOVER", "TO", old.IP.String(), port)
		awaitLog(t, "failover failed", next)
		next.PowerOff()
		next.Start()
		do(t, next, "SET", "k", "newer")
	})
}

func setting(t *testing.T, n *Node, name string) string {
	t.Helper()
	v, err := n.Do("CONFIG", "GET", name)
	if err != nil || len(v.Elems) != 2 {
		t.Fatalf("CONFIG GET %s on %v: %v, %v", name, n, v, err)
	}
	return v.Elems[1].Text
}

func expectSetting(t *testing.T, name, want string, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		if got := setting(t, n, name); got != want {
			t.Errorf("%v: got %s %s, want %s", n, name, got, want)
		}
	}
}

func awaitSetting(t *testing.T, name, want string, nodes ...*Node) {
	t.Helper()
	poll.Succeeds(t, 5*time.Second, func() error {
		for _, n := range nodes {
			if got := setting(t, n, name); got != want {
				return fmt.Errorf("%v: got %s %s, want %s", n, name, got, want)
			}
		}
		return nil
	})
}

func TestJoiningNodeAdoptsSettings(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0, "--replication-acks", "1")
		do(t, nodes[1], "CONFIG", "SET", "backup-keep", "90", "maxclients", "77")
		expectSetting(t, "backup-keep", "90", nodes...)
		expectSetting(t, "maxclients", "10000", nodes[0])

		added := s.StartNodes(1, "--appendfsync", "no")[0]
		do(t, added, "CONFIG", "SET", "backup-keep", "1") // local, although it is the latest change
		follow(t, added, nodes[0])
		all := append(nodes, added)
		for range 2 {
			awaitSetting(t, "replication-acks", "1", all...)
			expectSetting(t, "appendfsync", "always", all...)
			expectSetting(t, "backup-keep", "90", all...)
			s.Isolate(added) // it must not depend on the others after a restart
			added.PowerOff()
			added.Start()
		}
	})
}

// onStateSave calls fn whenever n saves its state file, from its next start.
func onStateSave(n *Node, fn func() error) {
	n.Faults = errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, config.StateFile) {
			return fn()
		}
		return nil
	})
}

// A node saves that it has joined, and then the cluster's values. If it stops before either, it
// must not take itself for an upgraded member, which keeps its own values.
func TestRestartWhileJoiningAdoptsSettings(t *testing.T) {
	for saves := range int32(2) {
		t.Run(fmt.Sprintf("after %d saves", saves), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes, added := oneShard(t, s, 3, 0, "--replication-acks", "1"), s.AddNode()
				var joining atomic.Bool
				var saved atomic.Int32
				onStateSave(added, func() error {
					if joining.Load() && saved.Add(1) > saves {
						return errorfs.ErrInjected
					}
					return nil
				})
				added.Start()
				joining.Store(true)
				follow(t, added, nodes[0])
				awaitHealthy(t, append(nodes, added), 3)
				added.Stop()
				joining.Store(false)
				added.Start()
				awaitSetting(t, "replication-acks", "1", added)
			})
		})
	}
}

// A node that leaves must not carry its cluster's newer versions into another cluster.
func TestSettingsStayInTheirCluster(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		first, second := oneShard(t, s, 2, 0, "--backup-keep", "90"), oneShard(t, s, 4, 0)
		moved := second[3]
		do(t, moved, "CONFIG", "SET", "backup-keep", "1")
		eventually(t, moved, "CLUSTER", "RESET", "HARD")
		follow(t, moved, first[0])
		awaitSetting(t, "backup-keep", "90", append(first, moved)...)
		expectSetting(t, "backup-keep", "1", second[:3]...)
	})
}

// A transaction must not wait for the voters while it holds the locks of keys.
func TestSettingsChangeHoldsNoLocks(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		multi, change, exec := []string{"MULTI"}, []string{"CONFIG", "SET", "backup-keep", "90"}, []string{"EXEC"}
		v, _ := dial(t, nodes[0]).Pipeline(multi, []string{"SET", "{" + tagIn(0) + "}", "v"}, change, exec)
		if !strings.Contains(v.Text, "cannot share a transaction") {
			t.Errorf("with a key: got %v, want a rejection", v)
		}
		if v, err := dial(t, nodes[0]).Pipeline(multi, change, exec); err != nil || v.String() != "*[+OK]" {
			t.Errorf("alone: got %v, %v, want OK", v, err)
		}
		expectSetting(t, "backup-keep", "90", nodes...)
	})
}

func TestSettingsNeedQuorum(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		away := nodes[0]
		s.Isolate(away)
		expectError(t, away, "nothing was changed", "CONFIG", "SET", "appendfsync", "no")
		expectError(t, away, "nothing was changed", "CONFIG", "SET", "timeout", "5", "min-slaves-to-write", "2")
		expectSetting(t, "appendfsync", "always", away)
		expectSetting(t, "timeout", "0", away)

		// A primary that has missed a change applies it before it accepts a write.
		for i, comeBack := range []func(){s.Heal, away.Start} {
			poll.Until(t, "the primary has stopped serving", func() bool {
				v, err := away.Do("GET", "{"+tagIn(0)+"}")
				return err != nil || v.IsError()
			})
			do(t, nodes[1], "CONFIG", "SET", "min-replicas-to-write", "1")
			comeBack()
			poll.Until(t, "the primary requires a replica", func() bool {
				v, err := away.Do("SET", "{"+tagIn(0)+"}", "v")
				if err == nil && !v.IsError() {
					t.Fatalf("round %d: violation: the primary accepted a write without a replica", i)
				}
				return strings.HasPrefix(v.Text, "NOREPLICAS")
			})
			do(t, away, "CONFIG", "SET", "min-replicas-to-write", "0")
			away.Kill()
		}
	})
}

func TestStartingVoterConfirmsNoSetting(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		starting := nodes[1]
		nodes[2].Kill()
		starting.Stop()
		starting.args = []string{"--backup-keep", "90"} // which it saves late in its start
		release, started := make(chan struct{}), make(chan error)
		var blocked atomic.Bool
		onStateSave(starting, func() error {
			blocked.Store(true)
			<-release
			return nil
		})
		go func() { started <- starting.TryStart() }()
		poll.Until(t, "the voter is about to share its settings", blocked.Load)
		v, err := nodes[0].Do("CONFIG", "SET", "appendfsync", "no")
		close(release)
		if !strings.Contains(v.Text, "nothing was changed") {
			t.Errorf("got %v, %v, want a rejection", v, err)
		}
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	})
}

func TestUnsavedSettingIsNotConfirmed(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		s.Skip(5 * time.Second)
		nodes[1].FillDisk()
		nodes[2].FillDisk()
		expectError(t, nodes[0], "has not saved it", "CONFIG", "SET", "cluster-node-timeout", "2000")
		expectSetting(t, "cluster-node-timeout", "2000", nodes...)

		s.Heal()
		s.Skip(5 * time.Second)
		s.Isolate(nodes[1])
		nodes[1].PowerOff()
		nodes[1].Start()
		expectSetting(t, "cluster-node-timeout", "2000", nodes[1])
	})
}

// The replica is away too briefly to be marked as failed, and the node that would have repeated the
// change dies, so nothing but its lease informs it.
func TestPromotedReplicaUsesMissedSetting(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 3, "--cluster-node-timeout", "8000")
		primary, replica := nodes[0], nodes[1]
		s.Skip(5 * time.Second)
		s.Isolate(replica)
		do(t, primary, "CONFIG", "SET", "min-replicas-to-write", "1")
		primary.Kill()
		s.Heal()
		poll.Until(t, "the new primary requires a replica", func() bool {
			v, err := replica.Do("SET", "k", "v")
			if err == nil && !v.IsError() {
				t.Fatal("violation: the new primary accepted a write without a replica")
			}
			return strings.HasPrefix(v.Text, "NOREPLICAS")
		})
	})
}

func TestOnlyEditsChangeSettings(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0, "--backup-keep", "10")
		do(t, nodes[0], "CONFIG", "SET", "backup-keep", "20")
		nodes[1].Stop()
		nodes[1].Start()
		expectSetting(t, "backup-keep", "20", nodes...)

		nodes[2].Stop()
		nodes[2].args = []string{"--backup-keep", "40"}
		nodes[2].Start()
		awaitSetting(t, "backup-keep", "40", nodes...)
	})
}

// An operator adds a value that is in effect to the configuration. The node then misses a change.
func TestRecordedValueRevertsNothing(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		do(t, nodes[0], "CONFIG", "SET", "backup-keep", "20")
		nodes[2].Stop()
		nodes[2].args = []string{"--backup-keep", "20"}
		do(t, nodes[0], "CONFIG", "SET", "backup-keep", "90")
		nodes[2].Start()
		awaitSetting(t, "backup-keep", "90", nodes...)
	})
}

// The Helm chart raises replication-acks in the configuration before the replicas exist.
func TestEditOfManagedDirectiveBlocksNoWrites(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		args := func(acks string) []string {
			return []string{"--cluster-managed-directives", "replication-acks", "--replication-acks", acks}
		}
		nodes := formShards(t, s.StartNodes(3, args("0")...), 3)
		restart := func(n *Node, args ...string) {
			n.Stop()
			n.args = args
			n.Start()
		}
		restart(nodes[0], args("1")...)
		expectSetting(t, "replication-acks", "0", nodes...)
		eventually(t, nodes[0], "SET", "{"+tagIn(0)+"}", "v")

		// The same value is a command once the tool no longer manages it.
		restart(nodes[0], "--replication-acks", "1")
		awaitSetting(t, "replication-acks", "1", nodes...)
	})
}

func TestDifferingFoundersKeepTheirSettings(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, append(s.StartNodes(2), s.StartNodes(1, "--backup-keep", "90")...), 3)
		s.Skip(2 * time.Minute)
		expectSetting(t, "backup-keep", "30", nodes[:2]...)
		expectSetting(t, "backup-keep", "90", nodes[2])
		do(t, nodes[0], "CONFIG", "SET", "backup-keep", "30")
		expectSetting(t, "backup-keep", "30", nodes...)
	})
}

// The other nodes restart with a lower timeout, while the primary is partitioned with a long lease.
func TestLoweredNodeTimeoutKeepsOnePrimary(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1)
		primary, replica := nodes[0], nodes[1]
		do(t, primary, "CONFIG", "SET", "cluster-node-timeout", "20000")
		s.Skip(10 * time.Second)
		s.Isolate(primary)
		do(t, replica, "CONFIG", "SET", "cluster-node-timeout", "1000")
		for _, n := range nodes[1:] {
			n.Kill()
			n.Start()
		}
		s.Skip(2 * time.Second)
		do(t, primary, "GET", "k") // its lease is still valid
		poll.Succeeds(t, time.Minute, func() error {
			_, _ = replica.Do("CLUSTER", "FAILOVER", "FORCE") // an automatic failover may come first
			v, err := replica.Do("GET", "k")
			return errors.Join(err, v.Err())
		})
		if v, err := primary.Do("GET", "k"); err == nil && !v.IsError() {
			t.Error("violation: two primaries serve")
		}
	})
}
