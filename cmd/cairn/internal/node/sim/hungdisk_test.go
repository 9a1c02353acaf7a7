package sim

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/daemon"
	"github.com/cairndb/cairn/tools/poll"
)

// hangingDisk blocks a node's disk probes and the writes to its Raft log. Most other writes happen
// under a mutex, so blocking them would stop the clock; tools/e2e covers those.
type hangingDisk struct{ atomic.Bool }

func (d *hangingDisk) inject(op errorfs.Op) error {
	for d.Load() && op.Kind == errorfs.OpFileSync && (strings.HasSuffix(op.Path, "disk-probe") || strings.Contains(op.Path, "/epochs/raft-")) {
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}

// runWithHangingDisks runs a test on one shard, whose primary is the first node.
func runWithHangingDisks(t *testing.T, size int, test func(t *testing.T, nodes []*Node, hang func(bool, ...*Node))) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes, disks := make([]*Node, size), map[*Node]*hangingDisk{}
		for i := range nodes {
			n := s.AddNode("--disk-stall-timeout", "2")
			nodes[i], disks[n] = n, new(hangingDisk)
			n.Faults = errorfs.InjectorFunc(disks[n].inject)
			n.Start()
		}
		hang := func(on bool, some ...*Node) {
			for _, n := range some {
				disks[n].Store(on)
			}
		}
		defer hang(false, nodes...)
		for _, n := range nodes[1:] {
			follow(t, n, nodes[0])
		}
		do(t, nodes[0], "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
		awaitHealthy(t, nodes, size-1)
		test(t, nodes, hang)
	})
}

func wantNoAbort(t *testing.T, when string, nodes []*Node) {
	t.Helper()
	time.Sleep(8 * time.Second)
	for _, n := range nodes {
		if err := n.process.daemon.FatalErr(); err != nil {
			t.Fatalf("%s: %v exits: %v", when, n, err)
		}
	}
}

func TestHungPrimaryExits(t *testing.T) {
	runWithHangingDisks(t, 3, func(t *testing.T, nodes []*Node, hang func(bool, ...*Node)) {
		primary := nodes[0]
		do(t, primary, "CONFIG", "SET", "auto-repair", "no")
		hang(true, primary)
		wantNoAbort(t, "without auto-repair", nodes)
		do(t, primary, "CONFIG", "SET", "disk-stall-timeout", "0", "auto-repair", "yes")
		wantNoAbort(t, "without a timeout", nodes)
		do(t, primary, "SET", "k", "v")
		do(t, primary, "CONFIG", "SET", "disk-stall-timeout", "2")
		poll.Until(t, "the primary exits", func() bool { return errors.Is(primary.process.daemon.FatalErr(), daemon.ErrDiskHung) })
		primary.Kill()
		if got := do(t, owner(t, nodes[1:], "k"), "GET", "k"); got != "v" {
			t.Errorf("the new primary returns %q", got)
		}
	})
}

func TestHungShardKeepsItsRoles(t *testing.T) {
	runWithHangingDisks(t, 3, func(t *testing.T, nodes []*Node, hang func(bool, ...*Node)) {
		do(t, nodes[0], "SET", "k", "v")
		hang(true, nodes...)
		for _, n := range nodes {
			awaitLog(t, "the disk does not respond; waiting", n)
		}
		wantNoAbort(t, "while all disks hang", nodes)
		do(t, nodes[0], "GET", "k")
		hang(false, nodes[1:]...)
		time.Sleep(500 * time.Millisecond) // shared storage does not return to all nodes at once
		hang(false, nodes[0])
		wantNoAbort(t, "after the outage", nodes)
		awaitLog(t, "the disk responds again", nodes[0])
		do(t, nodes[0], "SET", "k", "w")
	})
}

func TestHungRaftLeaderIsReplaced(t *testing.T) {
	runWithHangingDisks(t, 3, func(t *testing.T, nodes []*Node, hang func(bool, ...*Node)) {
		for _, n := range nodes { // the leader may be the primary, which would exit
			do(t, n, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
		}
		leader := raftLeader(t, nodes)
		hang(true, leader)
		raftLeader(t, without(nodes, leader))
		wantNoAbort(t, "without a successor", nodes)
		do(t, nodes[0], "SET", "k", "v")
	})
}
