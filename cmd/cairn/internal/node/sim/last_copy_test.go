package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/poll"
)

// These tests check that, without replication-acks, no change of roles discards old data.

// storeOldKey writes a key in slot 0, and waits until the primary and some replicas have synced it.
func storeOldKey(t *testing.T, primary *Node, replicas int) {
	t.Helper()
	eventually(t, primary, "GET", tagIn(0))
	conn := dial(t, primary)
	for _, command := range [][]string{{"SET", tagIn(0), "old"}, {"WAITAOF", "1", strconv.Itoa(replicas), "0"}} {
		if _, err := conn.Must(command...); err != nil {
			t.Fatal(err)
		}
	}
}

func checkOldKey(t *testing.T, nodes []*Node) {
	t.Helper()
	if got := do(t, owner(t, nodes, tagIn(0)), "GET", tagIn(0)); got != "old" {
		t.Fatalf("the key is lost: got %q, want old", got)
	}
}

// moveReplicaTo makes n a replica of primary, and waits until it has completed its first sync.
func moveReplicaTo(t *testing.T, n, primary *Node) {
	t.Helper()
	eventually(t, n, "CLUSTER", "REPLICATE", idOf(t, primary))
	poll.Until(t, "the replica has synced", func() bool {
		return info(t, n, "replication", "master_host") == primary.IP.String() &&
			info(t, n, "replication", "master_link_status") == "up" && info(t, n, "cluster", "cluster_log_epoch") != "0"
	})
}

// TestEmptyNodeAtThePrimarysAddress restarts a primary with a new disk before its replicas have
// noticed the failure. They must not sync from it.
func TestEmptyNodeAtThePrimarysAddress(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		storeOldKey(t, nodes[0], 2)
		nodes[0].Kill()
		nodes[0].Disk = vfs.NewCrashableMem()
		nodes[0].Start()
		checkOldKey(t, nodes)
	})
}

// TestPowerLossAfterTheFirstSync checks that a new replica is a candidate only once its data is on
// disk.
func TestPowerLossAfterTheFirstSync(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 1, 2)
		storeOldKey(t, nodes[0], 0)
		moveReplicaTo(t, nodes[1], nodes[0])
		time.Sleep(100 * time.Millisecond)
		nodes[1].PowerOff()
		nodes[0].Kill()
		nodes[1].Start()
		checkOldKey(t, nodes)
	})
}

// TestRestartDoesNotRenewCandidacy starts a replica that was down for long, while its primary is
// down. If it were promoted, it would overwrite the primary.
func TestRestartDoesNotRenewCandidacy(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 1)
		time.Sleep(5 * time.Second)
		nodes[1].Kill()
		storeOldKey(t, nodes[0], 0)
		time.Sleep(35 * time.Second)
		nodes[0].Kill()
		nodes[1].Start()
		time.Sleep(10 * time.Second)
		nodes[0].Start()
		checkOldKey(t, nodes)
	})
}

// TestRestartAfterAChangeOfShards restarts a voter that has moved to another shard, and has that
// shard's last copy. It must not return to its earlier shard.
func TestRestartAfterAChangeOfShards(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(3)
		formShards(t, nodes[:2], 2)
		moved := nodes[2]
		follow(t, moved, nodes[1])
		awaitHealthy(t, nodes, 1)
		moveReplicaTo(t, moved, nodes[0])
		storeOldKey(t, nodes[0], 1)
		time.Sleep(time.Second)
		moved.Kill()
		nodes[0].Kill()
		moved.Start()
		checkOldKey(t, nodes)
	})
}

// TestLastCopyStaysInItsShard checks that a replica whose primary is down is not moved or reset.
func TestLastCopyStaysInItsShard(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 2)
		do(t, nodes[2], "CONFIG", "SET", "cluster-replica-no-failover", "yes")
		storeOldKey(t, nodes[0], 1)
		nodes[0].Kill()
		time.Sleep(3 * time.Second)
		for _, command := range [][]string{{"CLUSTER", "REPLICATE", idOf(t, nodes[1])}, {"CLUSTER", "RESET"}} {
			if v, err := nodes[2].Do(command...); !strings.Contains(v.Text, "only copy") {
				t.Fatalf("%v: got %v, %v; want a rejection", command, v, err)
			}
		}
		eventually(t, nodes[2], "CLUSTER", "FAILOVER", "FORCE")
		checkOldKey(t, nodes)
	})
}

// TestUnsyncedReplicaIsNoSubstitute gives a primary a second replica that cannot sync. The first one
// must not migrate to the shard without replicas, and the second one must not be promoted.
func TestUnsyncedReplicaIsNoSubstitute(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(4)
		if idOf(t, nodes[3]) < idOf(t, nodes[2]) { // the smaller ID migrates
			nodes[2], nodes[3] = nodes[3], nodes[2]
		}
		formShards(t, nodes[:3], 2)
		storeOldKey(t, nodes[0], 1)
		do(t, nodes[3], "CONFIG", "SET", "masterauth", "wrong")
		follow(t, nodes[3], nodes[0])
		time.Sleep(8 * time.Second)
		nodes[0].Kill()
		checkOldKey(t, nodes)
	})
}

// TestSetSlotRespectsReplicate sends CLUSTER REPLICATE to a node that has missed the formation of
// the Raft group, which lists it as a primary. It must not be granted a slot.
func TestSetSlotRespectsReplicate(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(4)
		primary, late := nodes[0], nodes[3]
		for _, n := range nodes[1:] {
			meet(t, n, primary)
		}
		time.Sleep(5 * time.Second)
		s.Isolate(late)
		do(t, primary, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
		raftLeader(t, nodes)
		do(t, late, "CLUSTER", "REPLICATE", idOf(t, primary))
		if v, err := primary.Do("CLUSTER", "SETSLOT", "5", "NODE", idOf(t, late)); err != nil || !v.IsError() {
			t.Fatalf("got %v, %v; want a rejection", v, err)
		}
		s.Heal()
		awaitHealthy(t, nodes, 1)
	})
}

// TestForgetOnFullDisk checks that a node keeps listing a peer until it can save its removal.
func TestForgetOnFullDisk(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 4, 0)
		id := idOf(t, nodes[3])
		nodes[1].FillDisk()
		expectError(t, nodes[1], "no space", "CLUSTER", "FORGET", id)
		do(t, nodes[1], "CLUSTER", "COUNT-FAILURE-REPORTS", id) // fails for an unknown node
		s.Heal()
		eventually(t, nodes[1], "CLUSTER", "FORGET", id)
		expectError(t, nodes[1], "Unknown node", "CLUSTER", "COUNT-FAILURE-REPORTS", id)
	})
}
