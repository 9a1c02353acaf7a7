package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// rebalancing is a running "cairn cluster rebalance".
type rebalancing struct {
	t    *testing.T
	cmd  *exec.Cmd
	out  output
	done chan error
}

// output is a concurrency-safe buffer for a process's output.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func startRebalance(t *testing.T, args ...string) *rebalancing {
	t.Helper()
	r := &rebalancing{t: t, cmd: exec.CommandContext(t.Context(), testnode.Binary(t), append([]string{"cluster", "rebalance"}, args...)...), done: make(chan error, 1)}
	r.cmd.Stdout, r.cmd.Stderr = &r.out, &r.out
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { r.done <- r.cmd.Wait() }()
	return r
}

// end waits for the command to succeed and returns its output.
func (r *rebalancing) end() string {
	r.t.Helper()
	if err := r.wait(); err != nil {
		r.t.Fatalf("cairn cluster rebalance: %v\n%s", err, r.out.String())
	}
	return r.out.String()
}

func (r *rebalancing) wait() (err error) {
	r.t.Helper()
	select {
	case err = <-r.done:
	case <-time.After(soak.Size(3*time.Minute, 6*time.Minute)):
		r.t.Fatalf("cairn cluster rebalance did not exit\n%s", r.out.String())
	}
	return err
}

// awaitExport waits until a node is sending slots.
func awaitExport(t *testing.T, n *testnode.Node) {
	t.Helper()
	poll.Within(t, fmt.Sprintf("port %d sends slots", n.Port), time.Minute, func() bool {
		m := migrations(t, n)
		return len(m) > 0 && m[0]["state"] == "snapshotting"
	})
}

// lastNodeLacksSlots holds the slot counts of four nodes. A rebalance by slots leaves each with
// 4096.
var lastNodeLacksSlots = soak.Size([]int{4352, 4224, 4224, 3584}, []int{5461, 5461, 5462, 0})

// TestRebalanceResumesAfterKills checks that a new primary gets its share of slots although it is
// killed during the rebalance. A source, which is also the seed node, is then killed and stays down
// for a while. A second run must have nothing to do.
func TestRebalanceResumesAfterKills(t *testing.T) {
	testnode.Parallel(t)
	all := startUnevenCluster(t, lastNodeLacksSlots)
	nodes, added := all[:3], all[3]
	const keys = 20_000
	load(t, nodes, "still", keys)
	for _, n := range nodes {
		do(t, n, "CONFIG", "SET", "slot-migration-max-bandwidth", slowBandwidth)
	}
	r := startRebalance(t, nodes[0].Addr(), "--yes", "--by", "slots")
	awaitExport(t, nodes[0])
	added.Kill()
	if err := added.Start(); err != nil {
		t.Fatal(err)
	}
	awaitExport(t, nodes[0])
	nodes[0].Kill()
	for _, n := range nodes[1:] {
		do(t, n, "CONFIG", "SET", "slot-migration-max-bandwidth", "0")
	}
	poll.Within(t, "it waits for the source", 2*time.Minute, func() bool { return strings.Contains(r.out.String(), "Waiting for the cluster to recover") })
	if err := nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s", r.end())
	if got := slotsOf(t, added); got < 4000 || got > 4200 {
		t.Errorf("the new node has %d slots", got)
	}
	poll.Within(t, "the sources drop the migrated keys", time.Minute, func() bool { return sizeOf(t, all) == keys })
	verify(t, all, "still", keys)
	for _, by := range []string{"bytes", "keys"} {
		if out := startRebalance(t, added.Addr(), "--yes", "--by", by, "--tolerance", "5").end(); !strings.Contains(out, "Nothing to move.") {
			t.Errorf("a second rebalance by %s moved slots:\n%s", by, out)
		}
	}
}

// TestRebalanceResumesAfterFailover checks that if a source never returns, the remaining slots
// migrate from its promoted replica.
func TestRebalanceResumesAfterFailover(t *testing.T) {
	testnode.Parallel(t)
	args := []string{"--cluster-node-timeout", testnode.NodeTimeout}
	nodes := startUnevenCluster(t, append(slices.Clone(lastNodeLacksSlots), 0), args...)
	added, replica := nodes[3], nodes[4]
	poll.Succeeds(t, time.Minute, func() error {
		v, err := replica.Do("CLUSTER", "REPLICATE", idOf(t, nodes[0]))
		return errors.Join(err, v.Err())
	})
	poll.Within(t, "the replica is up", time.Minute, func() bool {
		f, err := replica.Info("replication")
		return err == nil && f["master_link_status"] == "up"
	})
	const keys = 5_000
	load(t, nodes, "still", keys)
	awaitReplicaOf(t, nodes[0], replica)
	if err := testnode.WaitVoters(nodes, 3, time.Minute); err != nil {
		t.Fatal(err)
	}
	do(t, nodes[0], "CONFIG", "SET", "slot-migration-max-bandwidth", slowBandwidth)
	r := startRebalance(t, nodes[0].Addr(), "--yes", "--by", "slots")
	awaitExport(t, nodes[0])
	nodes[0].Kill()
	out := r.end()
	t.Logf("%s", out)
	if got := slotsOf(t, added); got < 4000 || got > 4200 {
		t.Errorf("the new node has %d slots", got)
	}
	if got := slotsOf(t, replica); got < 4000 || got > 4200 {
		t.Errorf("the replica that was promoted has %d slots", got)
	}
	verify(t, []*testnode.Node{nodes[1], nodes[2], replica, added}, "still", keys)
}

// TestRebalanceByLoad checks that hot slots are spread over the nodes while clients keep running,
// and that no other slots move.
func TestRebalanceByLoad(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3)
	const keys = 2_000
	load(t, nodes, "still", keys)
	if out := startRebalance(t, nodes[0].Addr(), "--yes", "--by", "load", "--over", "200ms").end(); !strings.Contains(out, "There is almost no load") || !strings.Contains(out, "Nothing to move.") {
		t.Errorf("without load:\n%s", out)
	}
	const hot, size = 8, 16 << 10
	slots, first := slotsOf(t, nodes[0]), firstSlot(t, nodes[0])
	var names []string
	for i := range hot {
		names = append(names, tagIn(uint16(first+100*i)))
		do(t, nodes[0], "SETRANGE", names[i], strconv.Itoa(size-1), "\xff")
	}
	end := count(t, nodes, names)
	t.Logf("%s", startRebalance(t, nodes[1].Addr(), "--yes", "--by", "load", "--over", soak.Size("1s", "2s")).end())
	end()
	text := do(t, nodes[0], "CLUSTER", "NODES")
	has := map[string]int{}
	for i := range hot {
		has[slotOwner(text, first+100*i)]++
	}
	if has[idOf(t, nodes[0])] == hot {
		t.Error("no hot slot was migrated")
	}
	// Load is the time that commands take. On a busy machine, one slot can seem to have most of it.
	for _, n := range nodes {
		if soak.Enabled && has[idOf(t, n)] == 0 {
			t.Errorf("port %d has none of the %d hot slots", n.Port, hot)
		}
	}
	if got, want := slotsOf(t, nodes[0]), slots-hot+has[idOf(t, nodes[0])]; got != want {
		t.Errorf("the loaded node has %d slots, should have %d", got, want)
	}
	poll.Within(t, "the source drops the migrated keys", time.Minute, func() bool { return sizeOf(t, nodes) == keys+hot })
	verify(t, nodes, "still", keys)
}

// TestRebalanceDrains drains a primary under load, interrupts the command and runs it again. The
// primary must end up with no slots and can then leave the cluster.
func TestRebalanceDrains(t *testing.T) {
	testnode.Parallel(t)
	nodes := startUnevenCluster(t, smallFirstNode)
	const keys = 20_000
	load(t, nodes, "still", keys)
	w := startWriters(t, nodes, 4, false)
	leaving, others, id := nodes[0], nodes[1:], idOf(t, nodes[0])
	do(t, leaving, "CONFIG", "SET", "slot-migration-max-bandwidth", slowBandwidth)
	r := startRebalance(t, others[0].Addr(), "--yes", "--drain", leaving.Addr())
	awaitExport(t, leaving)
	if err := r.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := r.wait(); err == nil || !strings.Contains(r.out.String(), "run the command again to resume") {
		t.Fatalf("interrupted: %v\n%s", err, r.out.String())
	}
	do(t, leaving, "CONFIG", "SET", "slot-migration-max-bandwidth", "0")
	poll.Within(t, "the running migration is cancelled", time.Minute, func() bool { return infoField(t, leaving, "cluster_slot_migration_exports") == "0" })
	out := startRebalance(t, others[0].Addr(), "--yes", "--drain", id).end()
	t.Logf("%s", out)
	wants(t, "the next step", out, "cairn cluster remove ", leaving.Addr())
	if got := slotsOf(t, leaving); got != 0 {
		t.Errorf("the drained node has %d slots", got)
	}
	for _, n := range others {
		if got := slotsOf(t, n); got < 7500 || got > 9000 {
			t.Errorf("port %d has %d slots", n.Port, got)
		}
	}
	written, failed := w.end()
	for _, err := range failed {
		t.Error(err)
	}
	t.Logf("%d writes", written)
	wants(t, "drained once more", startRebalance(t, others[1].Addr(), "--yes", "--drain", id, "--tolerance", "5").end(), "Nothing to move.", "cairn cluster remove")
	manage(t, "del-node", others[0].Addr(), id)
	if err := testnode.WaitClusterOK(others, time.Minute); err != nil {
		t.Fatal(err)
	}
	verify(t, others, "still", keys)
}

// count runs BITCOUNT on the keys until end is called. Each value has 8 bits set.
func count(t *testing.T, nodes []*testnode.Node, names []string) (end func()) {
	w := startWriters(t, nodes, 0, false)
	ctx, stop := context.WithCancel(t.Context())
	w.wg.Go(func() {
		ticker := time.NewTicker(writePause)
		defer ticker.Stop()
		for ctx.Err() == nil {
			<-ticker.C
			pipe := w.db.Pipeline()
			for i := range 20 * len(names) {
				pipe.BitCount(context.Background(), names[i%len(names)], nil)
			}
			replies, err := pipe.Exec(context.Background())
			if err != nil {
				t.Errorf("BITCOUNT: %v", err)
			}
			for _, r := range replies {
				if bits := r.(*redis.IntCmd).Val(); err == nil && bits != 8 {
					t.Errorf("%v: %d bits are set", r.Args(), bits)
				}
			}
		}
	})
	end = func() {
		stop()
		w.wg.Wait()
	}
	t.Cleanup(end)
	return end
}
