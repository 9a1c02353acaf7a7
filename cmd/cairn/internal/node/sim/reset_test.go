package sim

import (
	"bytes"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// resetMarker is a value that compression leaves intact.
const resetMarker = "q7Zk2Xw9Lp4Vb8Ty1Rm6Hc3Jd5Ng0Fs"

// filesWithMarker returns the files below a directory that contain resetMarker.
func filesWithMarker(disk vfs.FS, dir string) (found []string) {
	names, _ := disk.List(dir)
	for _, name := range names {
		name = path.Join(dir, name)
		if stat, err := disk.Stat(name); err == nil && stat.IsDir() {
			found = append(found, filesWithMarker(disk, name)...)
		} else if content, _ := fsutil.ReadFile(disk, name); bytes.Contains(content, []byte(resetMarker)) {
			found = append(found, name)
		}
	}
	return found
}

func wantMarker(t *testing.T, n *Node, want bool) {
	t.Helper()
	if files := filesWithMarker(n.CopyDisk(), DataDir); len(files) > 0 != want {
		t.Fatalf("%v has the value in %q, want it in any file: %v", n, files, want)
	}
}

func wantFailure(t *testing.T, err error, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want an error with %q", err, want)
		}
	}
}

// markedShard returns a cluster whose second node is a replica with resetMarker on its disk.
func markedShard(t *testing.T, s *Sim) []*Node {
	nodes := oneShard(t, s, 2, 2)
	do(t, nodes[0], "SET", "key", resetMarker)
	poll.Until(t, "the replica has the value", func() bool { return len(filesWithMarker(nodes[1].CopyDisk(), DataDir)) > 0 })
	return nodes
}

func TestForcedRemovalErasesUnarchivedLog(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for _, name := range []string{"member", "forgotten while down"} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes, _ := drainDuringOutage(t, s, resetMarker)
				drained, id := nodes[1], idOf(t, nodes[1])
				time.Sleep(5 * time.Second)
				if name != "member" {
					drained.Stop()
					time.Sleep(time.Minute)
					for _, n := range []*Node{nodes[0], nodes[2], nodes[3]} {
						_, _ = n.Do("CLUSTER", "FORGET", id) // it may have learned of the removal already
					}
					drained.Start()
					time.Sleep(5 * time.Second)
				}
				wantFailure(t, removeNode(t, s, nodes[0], drained, false), lacksLog, "--force")
				wantMarker(t, drained, true)
				if err := removeNode(t, s, nodes[0], drained, true); err != nil {
					t.Fatal(err)
				}
				wantMarker(t, drained, false)
			})
		})
	}
}

func TestRemovalReportsFailedErasure(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := markedShard(t, s)
		replica, repaired := nodes[1], DataDir+"/log-damaged-1"
		if err := replica.Disk.MkdirAll(repaired, 0o755); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			wantFailure(t, removeNode(t, s, nodes[0], replica, true), "has not erased its data", repaired, "delete its data directory")
		}
		if err := replica.Disk.RemoveAll(repaired); err != nil {
			t.Fatal(err)
		}
		if err := removeNode(t, s, nodes[0], replica, false); err != nil {
			t.Fatal(err)
		}
		wantMarker(t, replica, false)
	})
}

// A checkpoint that is never closed blocks the erasure.
func TestRemovalGivesUpOnStuckErasure(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := markedShard(t, s)
		if err := nodes[1].Disk.MkdirAll(DataDir+"/checkpoints/99", 0o755); err != nil {
			t.Fatal(err)
		}
		wantFailure(t, removeNode(t, s, nodes[0], nodes[1], false), "--wait", "reading a checkpoint", "delete its data directory")
	})
}

// The node loses power before each rename and deletion of its reset. It then either is still a
// replica with its keys, or completes the erasure without a further command.
func TestResetResumesAfterCrash(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := markedShard(t, s)
		replica, id := nodes[1], idOf(t, nodes[1])
		var armed atomic.Bool
		crashes := make(chan *vfs.MemFS, 1000)
		replica.Stop()
		replica.Faults = errorfs.InjectorFunc(func(op errorfs.Op) error {
			if armed.Load() && (op.Kind == errorfs.OpRename || op.Kind == errorfs.OpRemove) {
				crashes <- replica.Disk.CrashClone(vfs.CrashCloneCfg{})
			}
			return nil
		})
		replica.Start()
		awaitHealthy(t, nodes, 1)
		armed.Store(true)
		do(t, replica, "CLUSTER", "RESET", "HARD")
		armed.Store(false)
		s.Isolate(replica)
		stayed, resumed := 0, 0
		for len(crashes) > 0 {
			replica.RestoreDisk(<-crashes)
			replica.Start()
			poll.Until(t, "no erasure is unfinished", func() bool { return info(t, replica, "server", "reset_state") == "none" })
			member := idOf(t, replica) == id
			wantMarker(t, replica, member)
			if member {
				stayed++
			} else {
				resumed++
			}
		}
		if stayed == 0 || resumed == 0 {
			t.Fatalf("got %d crashes before the departure and %d after it, want both kinds", stayed, resumed)
		}
	})
}

// rolledBack returns a cluster whose first node is a replica with resetMarker in a rollback file.
func rolledBack(t *testing.T, s *Sim) []*Node {
	nodes := oneShard(t, s, 3, 0)
	old := nodes[0]
	do(t, nodes[2], "CONFIG", "SET", "replica-priority", "0")
	storeOldKey(t, old, 2)
	s.Isolate(old)
	do(t, old, "SET", "divergent", resetMarker)
	old.Kill()
	awaitRole(t, nodes[1], "master", time.Minute)
	eventually(t, nodes[1], "SET", "later", "v")
	s.Heal()
	old.Start()
	awaitLog(t, "discarded_keys=1 saved_keys=1", old)
	awaitInSync(t, old)
	time.Sleep(5 * time.Second) // for the new roles to spread
	return nodes
}

func TestRemovalNeedsForceForRollbackFiles(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := rolledBack(t, s)
		wantFailure(t, removeNode(t, s, nodes[1], nodes[0], false), "rollback files", "cairn load", "--force")
		wantMarker(t, nodes[0], true)
		if err := removeNode(t, s, nodes[1], nodes[0], true); err != nil {
			t.Fatal(err)
		}
		wantMarker(t, nodes[0], false)
	})
}

func TestReconcilerKeepsRollbackFiles(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := rolledBack(t, s)
		old := nodes[0]
		o := &lifecycle.Operator{Access: wire.Access{Dialer: s.Dial, Pin: new(wire.Pin)}, Timeout: 10 * time.Second, Wait: 40 * time.Second, Logf: s.Logf}
		defer o.Close()
		goal := lifecycle.Goal{Nodes: []string{nodes[1].Addr(), nodes[2].Addr(), old.Addr()}, Shards: 1, Replicas: 1}
		var results string
		for steps := 1; steps > 0; {
			plan, err := o.AwaitPlan(t.Context(), goal)
			if err == nil {
				err = o.Execute(t.Context(), plan)
			}
			if err != nil {
				t.Fatal(err)
			}
			steps, results = len(plan.Steps), results+plan.Result
		}
		if want := old.Addr() + " was not erased, because its rollback files"; !strings.Contains(results, want) {
			t.Errorf("got %q, want %q", results, want)
		}
		if files := filesWithMarker(old.CopyDisk(), DataDir); len(files) != 1 || path.Dir(files[0]) != DataDir+"/rollback" {
			t.Errorf("got the value in %q, want it in a rollback file only", files)
		}
	})
}
