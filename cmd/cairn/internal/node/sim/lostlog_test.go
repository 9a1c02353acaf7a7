package sim

import (
	"bytes"
	"errors"
	"io"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/tools/poll"
)

// TestPrimaryLosesSyncedLog restarts a primary without writes that its replica has.
func TestPrimaryLosesSyncedLog(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1)
		a, b := nodes[0], nodes[1]
		write := func(n *Node, value string) {
			for _, key := range []string{"key", "later"} {
				eventually(t, n, "SET", key, value)
				time.Sleep(2 * time.Second) // both nodes sync their logs
			}
		}
		expect := func(n *Node, value string) {
			awaitRole(t, n, "master", time.Minute)
			awaitHealthy(t, nodes, 1)
			if got := do(t, n, "GET", "key"); got != value {
				t.Fatalf("got %q, want %q", got, value)
			}
		}

		// A primary whose log was repaired is replaced automatically.
		write(a, "in a corrupt record")
		killAll(nodes)
		if err := corruptAndRepairLog(a, "in a corrupt record"); err != nil {
			t.Fatal(err)
		}
		startAll(nodes)
		expect(b, "in a corrupt record")

		// A primary cannot know that its disk was rolled back, but it asks its replica.
		snapshot := b.CopyDisk()
		write(b, "after the snapshot")
		killAll(nodes)
		b.Disk = snapshot
		startAll(nodes)
		expect(a, "after the snapshot")
	})
}

// TestLostDataSurvivesOperations checks that a replica keeps the data that its primary has lost
// while the cluster changes around it.
func TestLostDataSurvivesOperations(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, operate := range map[string]func(t *testing.T, primary, replica, spare *Node){
		"failover to a new replica": func(t *testing.T, primary, _, spare *Node) {
			moveReplicaTo(t, spare, primary)
			eventually(t, spare, "CLUSTER", "FAILOVER")
			awaitRole(t, spare, "master", time.Minute)
		},
		"last slot moves": func(t *testing.T, primary, _, spare *Node) {
			do(t, primary, "CLUSTER", "DELSLOTSRANGE", "1", "16383")
			eventually(t, spare, "CLUSTER", "ADDSLOTSRANGE", "1", "16383")
			eventually(t, primary, "GET", tagIn(0))
			move{primary, spare, 0, 0}.start(t)
			time.Sleep(20 * time.Second)
			expectError(t, primary, "MOVED", "GET", tagIn(0))
		},
		"replica is removed": func(t *testing.T, primary, replica, spare *Node) {
			expectError(t, replica, "has lost", "CLUSTER", "REPLICATE", idOf(t, spare))
			expectError(t, replica, "has lost", "CLUSTER", "RESET", "SOFT")
			eventually(t, primary, "CLUSTER", "FORGET", idOf(t, replica))
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := oneShard(t, s, 2, 2)
				primary, replica := nodes[0], nodes[1]
				snapshot := primary.CopyDisk()
				storeOldKey(t, primary, 1)
				storeOldKey(t, primary, 1) // this record shows that the first one was synced
				killAll(nodes)
				primary.Disk = snapshot
				startAll(without(nodes, replica))
				eventually(t, primary, "GET", "key")
				replica.Start()
				poll.Until(t, "the replica keeps its data", func() bool {
					return info(t, replica, "engine", "replication_primary_lost_data") == "1"
				})
				operate(t, primary, replica, nodes[2])
				time.Sleep(3 * time.Second)
				replica.Kill()
				replica.Start()
				time.Sleep(5 * time.Second)
				if got := do(t, replica, "CLUSTER", "COUNTKEYSINSLOT", "0"); got != "1" {
					t.Fatalf("the key is lost: the replica has %s keys", got)
				}
			})
		})
	}
}

// TestPromotedReplicaHasLostData promotes a replica whose disk was rolled back while the whole shard
// was down. The other members must keep the writes that all of them had synced.
func TestPromotedReplicaHasLostData(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 3)
		primary, damaged, intact := nodes[0], nodes[1], nodes[2]
		eventually(t, primary, "SET", "earlier", "value")
		time.Sleep(2 * time.Second)
		snapshot := damaged.CopyDisk()
		storeOldKey(t, primary, 2)
		time.Sleep(2 * time.Second) // the members learn that all have synced it
		killAll(nodes[:3])
		damaged.Disk = snapshot
		damaged.Start()
		eventually(t, damaged, "CLUSTER", "FAILOVER", "TAKEOVER")
		eventually(t, damaged, "GET", "earlier")
		for _, n := range []*Node{primary, intact} {
			n.Start()
			poll.Until(t, "the member keeps its data", func() bool {
				return info(t, n, "engine", "replication_primary_lost_data") == "1"
			})
		}
		eventually(t, primary, "CLUSTER", "FAILOVER", "FORCE")
		awaitRole(t, primary, "master", time.Minute)
		awaitHealthy(t, nodes, 2)
		checkOldKey(t, nodes)
	})
}

// corruptLogRecord corrupts the first record that contains text in the oldest log segment of a
// stopped node.
func corruptLogRecord(n *Node, text string) error {
	names, err := n.Disk.List(path.Join(DataDir, "log"))
	if err != nil {
		return err
	}
	segment := path.Join(DataDir, "log", slices.Min(names))
	f, err := n.Disk.Open(segment)
	if err != nil {
		return err
	}
	content, err := io.ReadAll(f)
	content = bytes.Replace(content, []byte(text), make([]byte, len(text)), 1)
	return errors.Join(err, f.Close(), fsutil.WriteFile(n.Disk, segment, content))
}

func corruptAndRepairLog(n *Node, text string) error {
	if err := corruptLogRecord(n, text); err != nil {
		return err
	}
	plan, err := engine.PlanLogRepair(DataDir, engine.Options{FS: n.Disk})
	if err != nil {
		return err
	}
	defer plan.Close()
	if plan.Damage == nil {
		return errors.New("the log is intact")
	}
	_, err = plan.Apply()
	return err
}
