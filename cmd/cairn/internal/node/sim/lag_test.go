package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
)

// These tests check the lag limit of the in-sync set, with default settings.

// defaultTimeout gives a primary a lease that far exceeds the lag limit.
var defaultTimeout = []string{"--cluster-node-timeout", "15000"}

// anyLag keeps a replica in the in-sync set although it is cut off.
var anyLag = []string{"--cluster-replica-validity-factor", "0"}

func awaitInSync(t *testing.T, replica *Node) {
	t.Helper()
	poll.Within(t, "the replica is in the in-sync set", time.Minute, func() bool {
		return info(t, replica, "cluster", "cluster_promotion_blocked") == ""
	})
}

// TestFailoverLosesOneSecond isolates a primary, which keeps its lease and its client.
func TestFailoverLosesOneSecond(t *testing.T) {
	t.Parallel()
	runShard(t, "isolated primary", defaultTimeout, func(t *testing.T, s *Sim, primary, replica, _ *Node) {
		conn := dial(t, primary)
		conn.Timeout = time.Minute
		s.Isolate(primary)
		for began := time.Now(); ; time.Sleep(writeInterval) {
			v, err := conn.Do("INCR", "key")
			if err != nil {
				t.Fatal(err)
			}
			if v.IsError() {
				if !strings.HasPrefix(v.Text, resp.ErrWriteUncertain) { // as MIGRATE requires
					t.Errorf("got %v for a write that has run, want an uncertain outcome", v)
				}
				break
			}
			if age := time.Since(began); age > replication.MaxLag+writeInterval {
				t.Fatalf("a write was acknowledged %v after the first one that will be lost", age)
			}
		}
		if v, _ := conn.Do("INCR", "key"); !strings.HasPrefix(v.Text, "NOREPLICAS Not enough") {
			t.Errorf("got %v from a stalled primary, want a rejection", v)
		}
		primary.PowerOff()
		awaitRole(t, replica, "master", time.Minute)
	})
	runShard(t, "flush", defaultTimeout, func(t *testing.T, s *Sim, primary, _, _ *Node) {
		do(t, primary, "SET", "key", "value")
		time.Sleep(time.Second)
		s.Isolate(primary)
		if v, err := primary.Do("FLUSHALL"); err == nil && !v.IsError() {
			t.Error("a flush was acknowledged that a failover would undo")
		}
	})
}

// TestFailedReplicaBarelyDelaysWrites ends a replica in several ways, also while it leads the Raft
// group.
func TestFailedReplicaBarelyDelaysWrites(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, c := range map[string]struct {
		fail            func(*Node)
		follower, leads time.Duration // the longest gaps between two writes
	}{
		"stop":  {(*Node).Stop, 200 * time.Millisecond, 200 * time.Millisecond},
		"kill":  {(*Node).Kill, 50 * time.Millisecond, 2 * time.Second},
		"pause": {(*Node).Pause, 50 * time.Millisecond, 2 * time.Second},
	} {
		for _, leads := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/leader=", leads), func(t *testing.T) {
				Run(t, func(t *testing.T, s *Sim) {
					nodes := oneShard(t, s, 3, 0, defaultTimeout...)
					leader := raftLeader(t, nodes)
					if leader == nodes[0] {
						do(t, nodes[1], "CLUSTER", "FAILOVER")
						awaitRole(t, nodes[1], "master", time.Minute)
						awaitHealthy(t, nodes, 2)
					}
					primary := owner(t, nodes, "a")
					victim, limit := without(nodes, primary, leader)[0], c.follower
					if leads {
						victim, limit = leader, c.leads
					}
					w := startWriterWithTimeout(t, []*Node{primary}, "a", time.Minute)
					w.progress(100)
					w.resetGap()
					c.fail(victim)
					time.Sleep(2 * time.Second)
					w.progress(100)
					if gap := w.longestGap(); gap > limit {
						t.Errorf("writes stalled for %v, want at most %v", gap, limit)
					}
					w.checkNothingLost()
				})
			})
		}
	}
}

// TestHealthyShardLeavesRaftAlone also checks that a replica that is never elected delays nothing.
func TestHealthyShardLeavesRaftAlone(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		do(t, nodes[2], "CONFIG", "SET", "replica-priority", "0")
		time.Sleep(3 * time.Second)
		if v, err := nodes[0].Do("WAIT", "2", "1000"); err != nil || v.Int() != 2 {
			t.Errorf("WAIT: got %v, %v; want both replicas", v, err)
		}
		before := info(t, nodes[0], "cluster", "cluster_group_applied")
		s.Throttle(nodes[0], nodes[2], 5000)
		w := startWriter(t, nodes, "a")
		w.progress(1000)
		if after := info(t, nodes[0], "cluster", "cluster_group_applied"); after != before || w.longestGap() > 50*time.Millisecond {
			t.Errorf("the Raft log has grown from %s to %s, and writes stalled for %v", before, after, w.longestGap())
		}
		s.Heal()
		do(t, nodes[2], "CLUSTER", "FAILOVER")
		awaitRole(t, nodes[2], "master", time.Minute)
		awaitInSync(t, nodes[0])
		w.checkNothingLost()
	})
}

// hideStore leaves a stopped node only its cluster files, as if its volume were not mounted.
func hideStore(t *testing.T, n *Node) (restore func()) {
	t.Helper()
	each := func(do func(path, away string) error) {
		for _, name := range []string{"store", "log", "CAIRN"} {
			if err := do(DataDir+"/"+name, DataDir+"/lost+found/"+name); err != nil {
				t.Fatal(err)
			}
		}
	}
	each(func(path, away string) error {
		return errors.Join(n.Disk.MkdirAll(n.Disk.PathDir(away), 0o700), n.Disk.Rename(path, away))
	})
	return func() {
		each(func(path, away string) error { return errors.Join(n.Disk.RemoveAll(path), n.Disk.Rename(away, path)) })
	}
}

// TestMissingStoreIsNotEmpty starts a node without its store, while no other copy is current.
func TestMissingStoreIsNotEmpty(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, form := range map[string]func(*testing.T, *Sim) []*Node{
		"stale replica": func(t *testing.T, s *Sim) []*Node { return oneShard(t, s, 2, 1) },
		"no replica":    func(t *testing.T, s *Sim) []*Node { return oneShard(t, s, 1, 2) },
		"single node": func(t *testing.T, s *Sim) []*Node {
			nodes := s.StartNodes(1)
			do(t, nodes[0], "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
			return nodes
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := form(t, s)
				primary, stale := nodes[0], nodes[1:min(2, len(nodes))]
				killAll(stale)
				storeOldKey(t, primary, 0)
				time.Sleep(2 * time.Second)
				expectOutage := func() {
					t.Helper()
					primary.Start()
					time.Sleep(electionTime)
					if slices.ContainsFunc(nodes, func(n *Node) bool {
						v, err := n.Do("GET", "key")
						return err == nil && !v.IsError()
					}) {
						t.Fatal("the shard serves without its data")
					}
					if v, _ := primary.Do("SCAN", "0"); !strings.Contains(v.Text, "without its store") {
						t.Fatalf("SCAN: got %v, want an error that names the cause", v)
					}
				}
				primary.Stop()
				restore := hideStore(t, primary)
				startAll(stale)
				expectOutage()
				primary.Stop()
				expectOutage()
				primary.Stop()
				restore()
				primary.Start()
				checkOldKey(t, nodes)

				killAll(stale)
				eventually(t, primary, "SET", "key", "value")
				time.Sleep(2 * time.Second)
				primary.Stop()
				hideStore(t, primary)
				startAll(stale)
				expectOutage()
				endWait(t, s, primary)
				do(t, owner(t, nodes, "key"), "SET", "key", "value")
			})
		})
	}
	t.Run("replica", func(t *testing.T) {
		Run(t, func(t *testing.T, s *Sim) {
			nodes := oneShard(t, s, 2, 3)
			primary, replica := nodes[0], nodes[1]
			awaitInSync(t, replica)
			storeOldKey(t, primary, 1)
			time.Sleep(2 * time.Second)
			killAll(nodes[:2])
			restore := hideStore(t, replica)
			replica.Start()
			time.Sleep(electionTime)
			replica.Stop()
			restore()
			replica.Start()
			checkOldKey(t, nodes[1:])
		})
	})
}

// TestRestoredPrimaryIsDisproved restores the only current copy from a disk snapshot.
func TestRestoredPrimaryIsDisproved(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 1, 2)
		primary := nodes[0]
		time.Sleep(electionTime)
		snapshot := primary.CopyDisk()
		storeOldKey(t, primary, 0)
		time.Sleep(longOutage)
		primary.Kill()
		primary.RestoreDisk(snapshot)
		for range 2 {
			primary.Start()
			time.Sleep(electionTime)
			if v, err := primary.Do("GET", tagIn(0)); err == nil && !v.IsError() {
				t.Fatalf("got %v from a restored disk, which has lost the key", v)
			}
			primary.Stop()
		}
		primary.Start()
		time.Sleep(electionTime)
		endWait(t, s, primary)
		eventually(t, primary, "SET", "key", "value")
	})
}
