package sim

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

var (
	seedRange  = flag.String("seeds", "", "the seeds of TestRandomDurability and TestRandomFaults, as FIRST-LAST")
	onlyFaults = flag.String("faults", "", "limit those tests to some of "+strings.Join(durability.FaultNames(), ","))
	oneScript  = flag.String("script", "", "space-separated scripts for TestDurabilityScenarios, such as move+kill,start")
)

// briefFaults are the faults of a run without the soak tag and -seeds. Their rounds take seconds of
// virtual time, where others can take minutes.
const briefFaults = "kill,kill-all,stop,swap,power,vanish,pause,isolate,split,mute,deafen,link,slow-raft,promote,force-promote,move,reshard,replace"

// runSeeds runs two random rounds for each seed. The seed also selects the cluster's layout.
func runSeeds(t *testing.T, count uint64, args func(seed uint64) []string) {
	t.Parallel()
	first := seeds.Next(t) % 1e9
	last, faults := first+count-1, soak.Size(briefFaults, "")
	if testing.Short() {
		last = first
	}
	if *seedRange != "" {
		faults = ""
		if _, err := fmt.Sscanf(*seedRange, "%d-%d", &first, &last); err != nil || last < first {
			t.Fatalf("-seeds %s: want FIRST-LAST", *seedRange)
		}
	}
	layouts := []layout{{3, 2}, {2, 2}, {2, 3}}
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				run := startRun(t, s, layouts[seed%3], seed, cmp.Or(*onlyFaults, faults), args(seed)...)
				if soak.Enabled || *seedRange != "" {
					addFeedCheck(s, run)
					addStandbyCheck(t, s, run)
				}
				for range 2 {
					if _, err := run.RandomRound(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				t.Logf("%v in %v", run, time.Since(s.log.start).Round(time.Second))
			})
		})
	}
}

// TestRandomDurability checks the four promises with default settings, and that no sequence of
// faults and operator commands loses a write that WAITAOF has confirmed on its whole shard.
func TestRandomDurability(t *testing.T) {
	skipVariant(t)
	runSeeds(t, soak.Size[uint64](1, 30), func(uint64) []string { return nil })
}

// TestRandomFaults checks that with replication-acks, the same faults lose no acknowledged write,
// and the history of every key is linearizable.
func TestRandomFaults(t *testing.T) {
	runSeeds(t, soak.Size[uint64](2, 12), func(seed uint64) []string {
		return []string{"--replication-acks", "1", "--appendfsync", []string{"everysec", "always"}[seed%2]}
	})
}

// TestDurabilityScenarios runs sequences of faults that leave one good copy, with default settings.
func TestDurabilityScenarios(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	scripts := []string{
		"stop-replica,move,swap", "stop-replica,reshard,swap", "outrun-replica,flip", "stop-replica,wipe", "flip-all,break-repair",
	}
	if soak.Enabled {
		scripts = append(scripts, "stop-replica,swap-gracefully", "slow-link,stop", "slow-link,restart-all", "restart",
			"swap-stale", "blackout", "restore", "lag-replica,restore", "stop-replica,restore", "forget,kill", "forget-quorum",
			"tight-resync", "tight-resync+power", "stop-replica,wait,wipe-data")
	}
	if *oneScript != "" {
		scripts = strings.Fields(*oneScript)
	}
	for _, script := range scripts {
		t.Run(script, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				shards := 3 // so that the quorum outlasts a shard
				if script == "forget-quorum" {
					shards = 2 // which leaves enough spares
				}
				run := startRun(t, s, layout{shards, 2}, 3, "")
				if _, err := run.ScriptedRound(t.Context(), script); err != nil {
					t.Fatal(err)
				}
				t.Logf("%v in %v", run, time.Since(s.log.start).Round(time.Second))
			})
		})
	}
}

// TestLedgerDetectsLoss checks that the durability tests can fail.
func TestLedgerDetectsLoss(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 0)
		ledger, err := durability.NewLedger(t.Context(), target(nodes), 1)
		if err != nil {
			t.Fatal(err)
		}
		verify := func(want error) {
			t.Helper()
			if err := ledger.Verify(t.Context(), &durability.Report{Members: []string{nodes[0].Addr()}}); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		verify(nil)
		key := do(t, nodes[0], "RANDOMKEY")
		do(t, nodes[0], "EXPIRE", key, "1000")
		verify(durability.ErrLost)
		do(t, nodes[0], "DEL", key)
		verify(durability.ErrLost)
	})
}

// misbehavingBed kills a node that should shut down, and hides rollback files.
type misbehavingBed struct{ testbed }

func (b misbehavingBed) Stop(m int) error           { b.Kill(m); return nil }
func (misbehavingBed) DataDir(int) (vfs.FS, string) { return vfs.NewMem(), DataDir }

// TestViolationsAreDetected checks that the checks of the promises can fail.
func TestViolationsAreDetected(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for _, c := range []struct {
		script, noFailover string
		want               error
	}{
		{"slow-link,stop,start", "no", durability.ErrNeedlessLoss},
		{"slow-link,kill,start", "no", durability.ErrSilentLoss},
		{"kill", "yes", durability.ErrOutage},
	} {
		t.Run(c.script, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				run := startRun(t, s, layout{2, 2}, 1, "", anyLag...)
				for _, n := range s.nodes[:4] {
					do(t, n, "CONFIG", "SET", "cluster-replica-no-failover", c.noFailover)
				}
				if errors.Is(c.want, durability.ErrOutage) {
					run.Checks = nil // the round itself detects it
				}
				run.Testbed = misbehavingBed{testbed{s}}
				if _, err := run.ScriptedRound(t.Context(), c.script); !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}

// TestLostWritesAreDetected checks that the workload can fail. Without replication-acks, an
// isolated primary acknowledges writes until its lease ends, and the failover loses them.
func TestLostWritesAreDetected(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 3, 0)
		load := startWorkload(t, nodes, seeds.Next(t), 4)
		time.Sleep(time.Second)
		s.Isolate(nodes[0])
		time.Sleep(5 * time.Second)
		s.Heal()
		awaitHealthy(t, nodes, 2)
		if len(load.violations()) == 0 {
			t.Error("all histories are linearizable")
		}
	})
}
