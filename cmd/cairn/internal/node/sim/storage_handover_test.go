package sim

import (
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/tools/poll"
)

// These tests disable auto-repair, and start each handover themselves.

// awaitUnwritable waits until a node rejects writes and its peers know it.
func awaitUnwritable(t *testing.T, nodes []*Node, n *Node) {
	t.Helper()
	c := n.process.daemon.Node().Cluster
	poll.Until(t, "the store rejects writes", func() bool {
		_, err := n.process.daemon.Store().TryAdmitWrite()
		return err != nil
	})
	c.SetStorage(cluster.StorageUnwritable)
	for _, peer := range nodes {
		poll.Until(t, "gossip has spread the health", func() bool {
			return peer.process.daemon.Node().View().Node(c.View().Self().ID).Storage == cluster.StorageUnwritable
		})
	}
}

func handOverUnwritable(t *testing.T, nodes []*Node, n *Node) error {
	t.Helper()
	awaitUnwritable(t, nodes, n)
	_, err := n.process.daemon.Node().Cluster.HandOverForStorage(t.Context())
	return err
}

func wantErrorReply(t *testing.T, n *Node, want string, args ...string) {
	t.Helper()
	if v, err := n.Do(args...); err != nil || !v.IsError() || !strings.Contains(v.Text, want) {
		t.Fatalf("%v: %q: got %q, %v, want an error with %q", n, args, v.Text, err, want)
	}
}

// writeErrorShard starts a shard of three nodes. The writes of the node in failing return EIO,
// except for Pebble's, whose retries would stop the clock.
func writeErrorShard(t *testing.T, s *Sim, failing *atomic.Pointer[Node], args ...string) (nodes []*Node) {
	t.Helper()
	for range 3 {
		n := s.AddNode(args...)
		n.Faults = errorfs.InjectorFunc(func(op errorfs.Op) error {
			writes := op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt || op.Kind == errorfs.OpCreate
			if writes && failing.Load() == n && !strings.Contains(op.Path, "/store/") {
				return syscall.EIO
			}
			return nil
		})
		n.Start()
		nodes = append(nodes, n)
	}
	return formShards(t, nodes, 1)
}

// makePrimary performs a planned failover to n, unless it is a primary.
func makePrimary(t *testing.T, n *Node) {
	t.Helper()
	if info(t, n, "replication", "role") != "master" {
		do(t, n, "CLUSTER", "FAILOVER")
		awaitRole(t, n, "master", time.Minute)
	}
}

func TestUnwritablePrimaryHandsOver(t *testing.T) {
	for _, tc := range []struct{ fault, raft, acks string }{
		{"reserve", "leader", "1"}, {"full", "leader", "0"}, {"full", "follower", "1"}, {"EIO", "leader", "1"}, {"EIO", "follower", "0"},
	} {
		t.Run(tc.fault+"/"+tc.raft+"/acks="+tc.acks, func(t *testing.T) {
			if tc.fault != "EIO" {
				skipVariant(t)
			}
			Run(t, func(t *testing.T, s *Sim) {
				var failing atomic.Pointer[Node]
				defer failing.Store(nil)
				nodes := writeErrorShard(t, s, &failing, "--auto-repair", "no", "--replication-acks", tc.acks, "--free-space-reserve", "100mb")
				old := raftLeader(t, nodes)
				if tc.raft == "follower" {
					old = without(nodes, old)[0]
				}
				makePrimary(t, old)
				awaitHealthy(t, nodes, 2)
				w := startSlowWriter(t, nodes, "a")
				w.progress(20)
				switch tc.fault {
				case "reserve":
					old.Disk.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 80 << 20})
				case "full":
					old.FillDisk()
				default:
					failing.Store(old)
					awaitUnwritable(t, nodes, old)
					do(t, old, "CLIENT", "KILL", "TYPE", "replica") // they reconnect although the log is stalled
					time.Sleep(3 * time.Second)
				}
				if err := handOverUnwritable(t, nodes, old); err != nil {
					t.Fatal(err)
				}
				wantErrorReply(t, old, "READONLY", "FLUSHALL")
				wantErrorReply(t, old, "MOVED", "GET", "a")
				w.progress(50)
				wantErrorReply(t, old, "MOVED", "SET", "a", "1")

				failing.Store(nil)
				old.Disk.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 40})
				s.Heal()
				awaitHealthy(t, nodes, 2)
				makePrimary(t, old)
				w.progress(10)
				w.checkNothingLost()
			})
		})
	}
}

// TestUnwritablePrimaryKeepsServingReads covers the clusters in which a handover is impossible or
// would not help.
func TestUnwritablePrimaryKeepsServingReads(t *testing.T) {
	skipVariant(t)
	for reason, setUp := range map[string]func(*testing.T, *Sim) (nodes []*Node, primary *Node){
		"cannot commit": func(t *testing.T, s *Sim) ([]*Node, *Node) {
			nodes := oneShard(t, s, 2, 0, "--auto-repair", "no")
			return nodes, raftLeader(t, nodes) // the only voter
		},
		"too few voters": func(t *testing.T, s *Sim) ([]*Node, *Node) {
			nodes := oneShard(t, s, 2, 1, "--auto-repair", "no")
			nodes[2].Kill()
			raftLeader(t, nodes[:2])
			return nodes[:2], nodes[0]
		},
		"replication-acks": func(t *testing.T, s *Sim) ([]*Node, *Node) {
			nodes := oneShard(t, s, 2, 1, "--auto-repair", "no", "--replication-acks", "1")
			return nodes, nodes[0]
		},
	} {
		t.Run(reason, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes, primary := setUp(t, s)
				makePrimary(t, primary)
				time.Sleep(3 * time.Second) // until the Raft log is idle
				eventually(t, primary, "SET", "a", "1")
				primary.FillDisk()
				if err := handOverUnwritable(t, nodes, primary); !errors.Is(err, cluster.ErrNoSuccessor) || !strings.Contains(err.Error(), reason) {
					t.Fatalf("got %v", err)
				}
				do(t, primary, "GET", "a")
				wantErrorReply(t, primary, "MISCONF", "SET", "a", "2")
				s.Heal()
				eventually(t, primary, "SET", "a", "2")
			})
		})
	}
}

// TestFullVoterKeepsItsLease checks that a voter learns the entries that it cannot store. The other
// voters' promises do not count until then.
func TestFullVoterKeepsItsLease(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		m, leader := moveAvoidingLeader(t, nodes, 1)
		m.source.FillDisk()
		wantErrorReply(t, leader, "has a quorum", "CLUSTER", "RECOVER") // commits a no-op
		time.Sleep(3 * time.Second)
		do(t, m.source, "GET", tagIn(m.first))
		s.Heal()
	})
}

func TestUnwritablePrimaryDuringMigration(t *testing.T) {
	skipVariant(t)
	for _, side := range []string{"source", "target"} {
		t.Run(side, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := formShards(t, s.StartNodes(4, "--auto-repair", "no"), 2)
				m := move{nodes[0], nodes[1], 0, 9}
				w := startSlowWriter(t, nodes, tagIn(0))
				w.progress(20)
				b := m.source.BreakAt("export:suspend")
				m.start(t)
				b.Wait()
				full := map[string]*Node{"source": m.source, "target": m.target}[side]
				next := replicaOf(t, nodes, full)
				full.FillDisk()
				if err := handOverUnwritable(t, nodes, full); err != nil {
					t.Fatal(err)
				}
				b.Release()
				w.progress(50)
				s.Heal()
				if side == "source" {
					awaitState(t, full, "failed")
					m.source = next
					m.start(t)
				}
				awaitState(t, m.source, "success")
				w.progress(10)
				w.checkNothingLost()
			})
		})
	}
}

func TestUnwritablePrimaryPassesOnOpenSlots(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3, "--auto-repair", "no"), 2)
		do(t, nodes[1], "CLUSTER", "SETSLOT", "0", "IMPORTING", idOf(t, nodes[0]))
		do(t, nodes[0], "CLUSTER", "SETSLOT", "0", "MIGRATING", idOf(t, nodes[1]))
		nodes[0].FillDisk()
		if err := handOverUnwritable(t, nodes, nodes[0]); err != nil {
			t.Fatal(err)
		}
		wantErrorReply(t, nodes[2], "ASK", "GET", tagIn(0))
		s.Heal()
	})
}

func TestUnwritableNodeRejectsImports(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(2, "--free-space-reserve", "100mb"), 2)
		m, source := move{nodes[0], nodes[1], 0, 9}, idOf(t, nodes[0])
		do(t, m.target, "CLUSTER", "SETSLOT", "20", "IMPORTING", source)
		m.target.Disk.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 80 << 20})
		awaitUnwritable(t, nodes, m.target)
		const reason = "storage is unwritable"
		do(t, m.target, "CLUSTER", "SETSLOT", "20", "IMPORTING", source)
		wantErrorReply(t, m.target, reason, "CLUSTER", "SETSLOT", "21", "IMPORTING", source)
		do(t, m.target, "CLUSTER", "SETSLOT", "20", "STABLE")
		wantErrorReply(t, m.target, reason, "CLUSTER", "MIGRATION", "IMPORT", "0", "9")
		m.start(t)
		awaitState(t, m.source, "failed")
		if job := migrations(t, m.source)[0]; !strings.Contains(job["message"], reason) {
			t.Errorf("got %v", job)
		}
	})
}

// TestStalledPrimaryHandsOver checks that a client that waits in a write stall does not block the
// handover, and is redirected.
func TestStalledPrimaryHandsOver(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		var blocking atomic.Bool
		release := make(chan struct{})
		defer close(release)
		old := s.AddNode("--auto-repair", "no")
		old.Faults = errorfs.InjectorFunc(func(op errorfs.Op) error {
			if blocking.Load() && op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".sst") {
				<-release
			}
			return nil
		})
		old.Start()
		nodes := formShards(t, append([]*Node{old}, s.StartNodes(1)...), 1)
		blocking.Store(true)
		var acked atomic.Int64
		reply, conn := make(chan string, 1), dial(t, old)
		go func() {
			for value := strings.Repeat("x", 32<<10); ; acked.Add(1) {
				if v, err := conn.Do("SET", "{a}"+strconv.FormatInt(acked.Load(), 10), value); err != nil || v.IsError() {
					reply <- v.Text
					return
				}
				time.Sleep(writeInterval)
			}
		}()
		poll.Until(t, "writes stall", func() bool {
			before := acked.Load()
			time.Sleep(time.Second)
			return acked.Load() == before
		})
		makePrimary(t, nodes[1])
		if got := <-reply; !strings.HasPrefix(got, "MOVED ") {
			t.Errorf("the waiting client got %q", got)
		}
		if got := do(t, nodes[1], "DBSIZE"); got != strconv.FormatInt(acked.Load(), 10) {
			t.Errorf("the successor has %s of %d keys", got, acked.Load())
		}
	})
}
