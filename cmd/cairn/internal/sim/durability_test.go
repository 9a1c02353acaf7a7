package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/lifecycle"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

var (
	seedRange  = flag.String("seeds", "", "the seeds of TestRandomDurability, as FIRST-LAST")
	onlyFaults = flag.String("faults", "", "limit TestRandomDurability to some of "+strings.Join(durability.FaultNames(), ","))
)

// TestRandomDurability checks that with default settings, no sequence of faults and operator
// commands loses a write that WAITAOF has confirmed on all members of its shard.
func TestRandomDurability(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	first := seeds.Next(t) % 1e9
	last := first + soak.Size[uint64](1, 20)
	if *seedRange != "" {
		if _, err := fmt.Sscanf(*seedRange, "%d-%d", &first, &last); err != nil || last < first {
			t.Fatalf("-seeds %s: want FIRST-LAST", *seedRange)
		}
	}
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				run := startDurability(t, s, seed)
				for range 2 {
					if err := run.RandomRound(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				t.Logf("%v in %v", run, time.Since(s.log.start).Round(time.Second))
			})
		})
	}
}

// TestDurabilityScenarios checks the same for sequences of faults that leave one good copy.
func TestDurabilityScenarios(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for _, script := range []string{
		"stop-replica,move,swap", "stop-replica,reshard,swap", "outrun-replica,flip", "stop-replica,wipe", "flip-all,break-repair",
	} {
		t.Run(script, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				if err := startDurability(t, s, 3).ScriptedRound(t.Context(), strings.Split(script, ",")...); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// TestLedgerDetectsLoss checks that the durability tests can fail.
func TestLedgerDetectsLoss(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := oneShard(t, s, 2, 0)
		ledger := durability.NewLedger(target(nodes), 1)
		if err := errors.Join(ledger.Load(t.Context()), ledger.Verify(t.Context(), nodes[0].Addr())); err != nil {
			t.Fatal(err)
		}
		do(t, nodes[0], "DEL", do(t, nodes[0], "RANDOMKEY"))
		if err := ledger.Verify(t.Context(), nodes[0].Addr()); !errors.Is(err, durability.ErrLost) {
			t.Errorf("got %v, want %v", err, durability.ErrLost)
		}
	})
}

// startDurability forms a cluster of two shards, or of three for every third seed. Odd seeds
// disable log retention, so that replicas need full syncs.
func startDurability(t *testing.T, s *Sim, seed uint64) *durability.Run {
	t.Helper()
	shards := 2
	if seed%3 == 0 {
		shards = 3
	}
	for m := range durability.Machines {
		n := s.AddNode("--availability-zone", durability.Zone(m), "--replication-max-held", "1mb")
		n.RetainLog = seed%2 == 0
		if m < 2*shards {
			n.Start()
		}
	}
	formShards(t, s.nodes[:2*shards], shards)
	run, err := durability.Start(t.Context(), durability.Options{
		Testbed: testbed{s}, Cluster: target(s.nodes), Seed: seed, Logf: s.Logf,
		Faults: strings.FieldsFunc(*onlyFaults, func(r rune) bool { return r == ',' }),
	})
	if err != nil {
		t.Fatal(err)
	}
	return run
}

// testbed implements durability.Testbed.
type testbed struct{ *Sim }

func (b testbed) Start(m int) error              { return b.nodes[m].TryStart() }
func (b testbed) Running(m int) bool             { return b.nodes[m].Running() }
func (b testbed) Stop(m int) error               { return b.nodes[m].TryStop() }
func (b testbed) Kill(m int)                     { b.nodes[m].Kill() }
func (b testbed) PowerOff(m int)                 { b.nodes[m].PowerOff() }
func (b testbed) DataDir(m int) (vfs.FS, string) { return b.nodes[m].Disk, DataDir }

func (b testbed) Lag(m int, by time.Duration) error { b.nodes[m].SlowDown(by, 0); return nil }
func (b testbed) Isolate(m int) error               { b.Sim.Isolate(b.nodes[m]); return nil }
func (b testbed) FillDisk(m int) error              { b.nodes[m].FillDisk(); return nil }
func (b testbed) Heal() error                       { b.Sim.Heal(); return nil }

// Operate calls the code behind a command, as package main does.
func (b testbed) Operate(ctx context.Context, seed string, c durability.Command) (err error) {
	o := &lifecycle.Operator{
		Seed: seed, Access: wire.Access{Dialer: b.Dial}, Timeout: 10 * time.Second, Wait: durability.CommandWait, IgnoreMissing: true, Logf: b.Logf,
		Progress: func(string, string, int64) (func(int64), func()) { return func(int64) {}, func() {} },
	}
	defer o.Close()
	var nodes []lifecycle.NewNode
	for _, addr := range c.Nodes {
		nodes = append(nodes, lifecycle.NewNode{Addr: addr, Access: o.Access})
	}
	var plan *lifecycle.Plan
	switch c.Name {
	case "add":
		plan, err = o.Add(ctx, lifecycle.Addition{Nodes: nodes, Replicas: -1, AsReplicas: c.Flag != "", By: "keys"})
	case "remove":
		plan, err = o.Remove(ctx, lifecycle.Removal{Nodes: c.Nodes, KeepShards: c.Flag != ""})
	case "replace":
		plan, err = o.Replace(ctx, c.Nodes[0], nodes[1])
	case "failover":
		plan, err = o.Failover(ctx, lifecycle.Failover{Node: c.Nodes[0], Mode: strings.ToUpper(strings.TrimPrefix(c.Flag, "--"))})
	case "rebalance":
		return b.rebalance(ctx, o)
	case "recover":
		return b.recoverQuorum(ctx, o)
	}
	if err != nil {
		return err
	}
	return o.Execute(ctx, plan)
}

func (testbed) rebalance(ctx context.Context, o *lifecycle.Operator) error {
	r := &admin.Rebalance{
		Seeds: []string{o.Seed}, By: "keys", Tolerance: 2, Access: o.Access, Timeout: o.Timeout, Wait: o.Wait, Logf: o.Logf,
		Moving: func(int) (func(int64), func()) { return o.Progress("", "", 0) },
	}
	plan, err := r.Plan(ctx)
	if err != nil {
		return err
	}
	return r.Execute(ctx, plan)
}

func (testbed) recoverQuorum(ctx context.Context, o *lifecycle.Operator) error {
	client := &admin.Client{Access: o.Access, Timeout: o.Timeout}
	states, err := client.Cluster(ctx, []string{o.Seed})
	if err != nil {
		return err
	}
	plan, err := admin.PlanRecovery(states)
	if err != nil {
		return err
	}
	return plan.Recover(ctx, client)
}
