package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/durability"
)

// testbedReserve is a free-space-reserve in proportion to the memtables and log segments.
const testbedReserve = 4 << 20

// testbed implements durability.Testbed.
type testbed struct{ *Sim }

func (b testbed) Start(m int) error              { return b.nodes[m].TryStart() }
func (b testbed) Running(m int) bool             { return b.nodes[m].Running() }
func (b testbed) Stop(m int) error               { b.Net.Resume(b.nodes[m].IP); return b.nodes[m].TryStop() }
func (b testbed) Kill(m int)                     { b.nodes[m].Kill() }
func (b testbed) PowerOff(m int)                 { b.nodes[m].PowerOff() }
func (b testbed) DataDir(m int) (vfs.FS, string) { return b.nodes[m].Disk, DataDir }

func (b testbed) ChangePort(int) error   { return errors.ErrUnsupported }
func (b testbed) Pause(m int) error      { b.nodes[m].Pause(); return nil }
func (b testbed) Resume(m int) error     { b.nodes[m].Resume(); return nil }
func (b testbed) FillDisk(m int) error   { b.nodes[m].FillDisk(); return nil }
func (b testbed) Cut(from, to int) error { b.Net.Cut(b.nodes[from].IP, b.nodes[to].IP); return nil }

func (b testbed) Lag(m int, by time.Duration) error       { b.nodes[m].SlowDown(by, 0); return nil }
func (b testbed) SlowSyncs(m int, by time.Duration) error { b.nodes[m].SlowDown(by/4, by); return nil }
func (b testbed) StepClock(m int, by time.Duration) error { b.nodes[m].StepClock(by); return nil }

func (b testbed) Throttle(from, to, rate int) error {
	b.Sim.Throttle(b.nodes[from], b.nodes[to], rate)
	return nil
}

func (b testbed) ShrinkDisk(m int, share float64) error {
	b.nodes[m].SetDiskSize(int64(float64(b.nodes[m].DiskUsed())/share) + testbedReserve)
	return nil
}

func (b testbed) GrowDisk(m int) error { b.nodes[m].space.size.Store(0); return nil }
func (b testbed) Heal() error          { b.Sim.Heal(); return nil }

func (b testbed) Status(ctx context.Context, seed string) ([]byte, error) {
	client := &admin.Client{Access: wire.Access{Dialer: b.Dial}, Timeout: 10 * time.Second}
	report, err := client.Status(ctx, []string{seed})
	if err != nil {
		return nil, err
	}
	return json.Marshal(report)
}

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
	case "restart":
		return b.restart(ctx, o, c.Restart)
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

func (testbed) restart(ctx context.Context, o *lifecycle.Operator, exec func(addr string) error) error {
	r := &lifecycle.Restart{
		Operator: o, FailBack: true,
		Exec: func(_ context.Context, addr, _ string) error { return exec(addr) },
	}
	plan, err := r.Plan(ctx)
	if err != nil {
		return err
	}
	return r.Execute(ctx, plan)
}

// layout is the number of shards, and of the members of each.
type layout struct{ shards, members int }

// startRun forms a cluster with spares, on which all checks run. Unless args has more, only the
// node timeout and sizes differ from the defaults.
func startRun(t *testing.T, s *Sim, l layout, seed uint64, faults string, args ...string) *durability.Run {
	t.Helper()
	for m := range durability.Machines {
		n := s.AddNode(append([]string{
			"--availability-zone", durability.Zone(m), "--replication-max-held", "1mb", "--free-space-reserve", strconv.Itoa(testbedReserve),
		}, args...)...)
		if n.RetainLog = true; m < l.shards*l.members {
			n.Start()
		}
	}
	formShards(t, s.nodes[:l.shards*l.members], l.shards)
	cluster, histories := target(s.nodes), &histories{sim: s, seed: seed}
	ledger, err := durability.NewLedger(t.Context(), cluster, seed)
	if err != nil {
		t.Fatal(err)
	}
	run, err := durability.Start(durability.Options{
		Testbed: testbed{s}, Cluster: cluster, Seed: seed, Faults: faults, Logf: s.Logf, Keys: histories.keys,
		Checks: []durability.Check{&durability.Scrubber{Cluster: cluster}, ledger, histories},
	})
	if err != nil {
		t.Fatal(err)
	}
	return run
}

// histories is a durability.Check that every key is linearizable in rounds that may lose no write.
type histories struct {
	sim     *Sim
	seed    uint64
	load    *workload // nil in other rounds
	checked int64
}

func (h *histories) String() string { return fmt.Sprint(h.checked, " linearizable operations") }

func (h *histories) keys() []string {
	if h.load == nil {
		return nil
	}
	return h.load.KeysInUse()
}

func (h *histories) Begin(_ context.Context, lossless bool) (stop func() error) {
	if h.load = nil; !lossless {
		return func() error { return nil }
	}
	h.seed++ // the names of the keys depend on it
	h.load = startWorkload(h.sim.t, h.sim.nodes[:durability.Machines], h.seed, 3)
	return func() error { h.load.stop(); return nil }
}

func (h *histories) Verify(_ context.Context, round *durability.Report) error {
	if h.load == nil || !round.Lossless {
		return nil
	}
	if illegal := h.load.violations(); len(illegal) > 0 {
		return fmt.Errorf("%d histories are not linearizable, such as that of %v", len(illegal), illegal[0])
	}
	operations, _, _ := h.load.Counts()
	h.checked += operations
	return nil
}
