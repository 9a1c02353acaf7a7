package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

// These tests check that automatic repair never makes things worse.

// slowRepair makes the repair of a storedShard take a few seconds.
var slowRepair = []string{"--replication-sync-bandwidth", "64kb"}

func reportsDamage(s durability.ScrubStatus) bool { return len(s.CorruptFiles()) > 0 }
func isFetching(s durability.ScrubStatus) bool    { return s.RepairState() == "fetching" }

// checkOnlyReports checks that a node has kept a damaged file, reports it, and explains why it does
// not repair it.
func (h *storedShard) checkOnlyReports(n *Node, f durability.Flip) {
	h.t.Helper()
	if !f.Persists(n.Disk, DataDir) {
		h.t.Fatalf("%v has discarded %s", n, f.File)
	}
	s := h.status(n)
	if !slices.Contains(s.CorruptFiles(), f.File) || s.Field("repair-reason").Text == "" ||
		info(h.t, n, "engine", "engine_health") != "corrupt" || info(h.t, n, "engine", "engine_repair_blocked") != "1" {
		h.t.Fatalf("%v does not report that %s awaits a repair: %v", n, f.File, s)
	}
}

// TestBothMembersDamaged flips the same bit on both members. Latent damage is found only when the
// other member's repair reads it.
func TestBothMembersDamaged(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, c := range map[string]struct {
		scrubbed []int
		primary  int // at the end
	}{"known": {[]int{1, 0}, 0}, "latent on the primary": {[]int{1}, 0}, "latent on the replica": {[]int{0}, 1}} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				h := startStoredShard(t, s)
				h.skip(0) // empties the caches
				var flips []durability.Flip
				seed := h.rng.Uint64()
				for _, n := range h.nodes[:2] {
					h.rng = rand.New(rand.NewPCG(seed, 0))
					flips = append(flips, h.flip(n, durability.Blob))
				}
				w := newWriter(t, h.nodes, "stored1", time.Second, 200*time.Millisecond)
				for _, i := range c.scrubbed {
					do(t, h.nodes[i], "CAIRN.SCRUB", "START")
					h.await(h.nodes[i], "damaged", reportsDamage)
				}
				time.Sleep(5 * time.Second)
				primary := h.nodes[c.primary]
				awaitRole(t, primary, "master", 0)
				epoch := info(t, primary, "cluster", "cluster_log_epoch")
				w.resetGap()
				time.Sleep(soak.Size(15*time.Second, 12*time.Minute)) // beyond the limit on handovers
				if got := info(t, primary, "cluster", "cluster_log_epoch"); got != epoch || w.longestGap() > 2*w.interval {
					t.Errorf("the epoch went from %s to %s, and writes paused for %v", epoch, got, w.longestGap())
				}
				for i, n := range h.nodes[:2] {
					h.checkOnlyReports(n, flips[i])
					h.checkDamagedSlots(n)
				}
				h.awaitReplica(primary)
				w.progress(3)
				w.checkNothingLost()
			})
		})
	}
}

// checkDamagedSlots checks that a node with a damaged blob file can read the keys outside that file,
// and names the slots of those that it cannot read.
func (h *storedShard) checkDamagedSlots(n *Node) {
	h.t.Helper()
	slots := h.status(n).Slots("damaged-slots")
	if len(slots) == 0 {
		h.t.Errorf("%v names no damaged slot", n)
	}
	for _, key := range h.unreadable(n, true) {
		if len(h.values[key]) <= 100 || !slices.Contains(slots, keys.Slot([]byte(key))) {
			h.t.Fatalf("%v cannot read %s, which should be intact: %v", n, key, h.status(n))
		}
	}
}

// TestCrashDuringRepair ends either member at a random time between the discovery of damage and the
// end of its repair.
func TestCrashDuringRepair(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for _, i := range soak.Size([]int{0, 3, 6}, slices.Repeat([]int{0, 1, 2, 3, 4, 5, 6, 7}, 6)) {
		damaged, crashed, power := i&1, i>>1&1, i&4 != 0
		t.Run(fmt.Sprintf("damaged=%d,crashed=%d,power=%v", damaged, crashed, power), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				h := startStoredShard(t, s, append([]string{"--replication-acks", "1", "--appendfsync", "always"}, slowRepair...)...)
				w := newWriter(t, h.nodes, "stored1", time.Second, 50*time.Millisecond)
				h.damage(h.nodes[damaged])
				h.await(h.nodes[damaged], "damaged", reportsDamage)
				time.Sleep(time.Duration(h.rng.Int64N(int64(3*time.Second))) >> (4 * h.rng.IntN(3)))
				if power {
					h.nodes[crashed].PowerOff()
				} else {
					h.nodes[crashed].Kill()
				}
				time.Sleep(time.Duration(h.rng.IntN(2)) * 3 * time.Second) // with or without an election
				h.nodes[crashed].Start()
				// A node that has handed over and is then elected must wait for the limit on handovers.
				for began := time.Now(); !h.status(h.nodes[damaged]).Intact(); time.Sleep(250 * time.Millisecond) {
					status := h.status(h.nodes[damaged])
					if time.Since(began) > 3*time.Minute {
						t.Fatalf("the node has not repaired itself: %v", status)
					}
					if status.RepairState() == "waiting" && status.NeedsOperator() && status.Succeeded("handover", time.Time{}) == 1 {
						w.stop()
						h.skip(10 * time.Minute)
						h.await(h.nodes[damaged], "intact", durability.ScrubStatus.Intact)
					}
				}
				h.checkHealed()
				w.checkNothingLost()
			})
		})
	}
}

// TestPowerLossAtEachStepOfRepair cuts a replica's power at one of the syncs and renames of its
// repair. They take no virtual time, so a timer cannot separate them.
func TestPowerLossAtEachStepOfRepair(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for step := soak.Size[int64](20, 1); step <= 70; step += soak.Size[int64](30, 1) {
		t.Run(fmt.Sprint(step), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				h := startStoredShard(t, s)
				n := h.nodes[1]
				var left atomic.Int64
				var disk atomic.Pointer[vfs.MemFS]
				n.Faults = errorfs.InjectorFunc(func(op errorfs.Op) error {
					if (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpRename) && !strings.Contains(op.Path, "raft") && left.Add(-1) == 0 {
						s.Logf("cutting the power of %v at %s", n, op.Path)
						n.process.host.Crash()
						disk.Store(n.Disk.CrashClone(vfs.CrashCloneCfg{}))
					}
					return nil
				})
				h.emptyCaches(n)
				w := startSlowWriter(t, h.nodes, "stored1")
				h.flip(n, durability.Blob)
				left.Store(step)
				_, _ = n.Do("CAIRN.SCRUB", "START") // the power may fail first
				time.Sleep(2 * time.Second)
				if left.Swap(0) > 0 {
					t.Log("the repair has fewer steps")
				}
				if n.PowerOff(); disk.Load() != nil {
					n.Disk = disk.Load()
				}
				n.Start()
				if err := durability.AwaitRepair(t.Context(), target(h.nodes), n.Addr()); err != nil {
					t.Fatal(err)
				}
				h.checkHealed(w)
			})
		})
	}
}

// TestRepairKeepsShardWritable repairs the only replica, which must acknowledge every write.
func TestRepairKeepsShardWritable(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		h := startStoredShard(t, s, append([]string{"--replication-acks", "1"}, slowRepair...)...)
		w := startSlowWriter(t, h.nodes, "stored1")
		w.progress(3)
		h.damage(h.nodes[1])
		h.await(h.nodes[1], "fetching", isFetching)
		began := time.Now()
		h.awaitRepairs(h.nodes[1], 1)
		took := time.Since(began)
		h.checkHealed(w)
		if gap := w.longestGap(); took < time.Second || gap > 300*time.Millisecond {
			t.Errorf("writes paused for %v during a repair of %v; errors: %v", gap, took, w.errors)
		}
	})
}

// TestDamagedElectionWinner checks that a damaged replica is still elected, and hands over once the
// intact member has returned.
func TestDamagedElectionWinner(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		h := startStoredShard(t, s)
		intact, winner := h.nodes[0], h.nodes[1]
		intact.Kill()
		f := h.damage(winner)
		awaitRole(t, winner, "master", 10*time.Second)
		w := startSlowWriter(t, h.nodes, "stored1")
		w.progress(50)
		h.checkOnlyReports(winner, f)
		intact.Start()
		h.awaitRepairs(winner, 1)
		awaitRole(t, intact, "master", 0)
		h.checkHealed(w)
	})
}

// TestRepairLimit checks that the third repair in a day is left to the operator, even after a
// restart.
func TestRepairLimit(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		h := startStoredShard(t, s)
		n := h.nodes[1]
		for i := range 2 {
			h.damage(n)
			h.awaitRepairs(n, i+1)
		}
		f := h.damage(n)
		h.await(n, "blocked", durability.ScrubStatus.NeedsOperator)
		h.skip(23 * time.Hour)
		time.Sleep(5 * time.Second)
		h.checkOnlyReports(n, f)
		do(t, n, "CAIRN.SCRUB", "REPAIR")
		h.awaitRepairs(n, 3)
		h.skip(time.Hour)
		h.damage(n)
		h.awaitRepairs(n, 4)
		h.checkHealed()
	})
}

// TestRepeatedHandover checks that a recent handover does not keep the role on a corrupt node.
func TestRepeatedHandover(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		h := startStoredShard(t, s)
		n := h.nodes[0]
		h.damage(n)
		h.awaitRepairs(n, 1)
		awaitHealthy(t, h.nodes, 1)
		h.promote(n)
		h.damage(n)
		h.awaitRepairs(n, 2)
		h.checkHealed()
	})
}

// TestAutoRepairOff checks that neither a primary nor a replica acts until auto-repair is enabled.
func TestAutoRepairOff(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		h := startStoredShard(t, s, "--auto-repair", "no")
		n := h.nodes[0]
		f := h.damage(n)
		time.Sleep(5 * time.Second)
		awaitRole(t, n, "master", 0)
		h.checkOnlyReports(n, f)
		h.promote(h.nodes[1])
		time.Sleep(5 * time.Second)
		h.checkOnlyReports(n, f)
		do(t, n, "CONFIG", "SET", "auto-repair", "yes")
		h.awaitRepairs(n, 1)
		h.checkHealed()
	})
}

// TestStandaloneOnlyReportsDamage checks that standalone nodes act only on request.
func TestStandaloneOnlyReportsDamage(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := s.StartNodes(2, "--cluster-enabled", "no")
		primary, replica := nodes[0], nodes[1]
		do(t, replica, "REPLICAOF", primary.IP.String(), strconv.Itoa(Port))
		poll.Until(t, "the replica has synced", func() bool { return info(t, replica, "replication", "master_link_status") == "up" })
		h := fillShard(t, nodes)
		f := h.damage(replica)
		time.Sleep(15 * time.Second)
		h.checkOnlyReports(replica, f)
		do(t, replica, "CAIRN.SCRUB", "REPAIR")
		h.awaitRepairs(replica, 1)
		f = h.damage(primary)
		time.Sleep(15 * time.Second)
		h.checkOnlyReports(primary, f)
		expectError(t, primary, "replica", "CAIRN.SCRUB", "REPAIR")
		h.awaitReplica(primary)
		if failed := h.unreadable(replica, false); len(failed) > 0 {
			t.Errorf("the replica cannot read %v", failed)
		}
	})
}
