package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os/signal"
	"syscall"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/admin"
)

type clusterRebalanceCmd struct {
	Addr      string        `arg:"" help:"Any node of the cluster (host:port)."`
	By        string        `enum:"keys,bytes,slots,load" default:"keys" help:"What to even out: keys, bytes (of keys and values, before compression), slots, or load (the time that commands take on the primaries)."`
	Over      time.Duration `default:"10s" help:"With --by load: how long to measure."`
	Tolerance *float64      `help:"Move nothing while every shard is within so many percent of the mean (default: 2; with --by load, which is never the same twice, 10)."`
	Drain     []string      `placeholder:"NODE" help:"Primaries (node ID or host:port) that are to have no slots, and give theirs to the others."`
	DryRun    bool          `help:"Show the plan and do nothing."`
	Yes       bool          `short:"y" help:"Do not ask for confirmation."`
	Password  string        `env:"CAIRN_PASSWORD,REDISCLI_AUTH" help:"Send AUTH with it to every node."`
	Timeout   time.Duration `default:"10s" help:"How long a node may take to answer."`
	Wait      time.Duration `default:"1m" help:"How long to wait for a node that fails or is restarted on the way."`
}

// Help is shown by "cairn cluster rebalance --help".
func (clusterRebalanceCmd) Help() string {
	return `Shows which slots would move where, asks, and has their owners move them with CLUSTER MIGRATESLOTS while clients go on. It can be
interrupted (what is on its way is cancelled, what has moved has moved) and run again. When a node fails on the way, it waits until the
node is back or a replica has taken its place, and goes on with what is left. Name a primary with --drain to take it out of the cluster.

  cairn cluster rebalance 10.0.0.1:7000 --dry-run
  cairn cluster rebalance 10.0.0.1:7000 --by bytes --yes
  cairn cluster rebalance 10.0.0.1:7000 --by load --over 1m
  cairn cluster rebalance 10.0.0.1:7000 --drain 10.0.0.4:7000`
}

func (c *clusterRebalanceCmd) Run(out *output) error {
	if c.tolerance() < 0 || math.IsNaN(c.tolerance()) || c.Timeout <= 0 || c.Wait < 0 || c.Over <= 0 {
		return usageError("--tolerance and --wait: give no less than 0; --timeout and --over: give more")
	}
	seeds, err := (&clusterStatusCmd{Addr: []string{c.Addr}, Timeout: c.Timeout}).seeds()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	r := &admin.Rebalance{
		Seeds: seeds, By: c.By, Tolerance: c.tolerance(), Drain: c.Drain, Password: c.Password, Over: c.Over, Timeout: c.Timeout, Wait: c.Wait,
		Say: func(format string, args ...any) { fmt.Fprintf(out.stdout, format+"\n", args...) },
		Moving: func(slots int) (set func(int64), end func()) {
			bar := newProgress(out.stdout, "Moving", "slots", int64(slots))
			return bar.set, bar.end
		},
	}
	if c.By == admin.ByLoad {
		r.Say("Measuring the load for %v.", c.Over)
	}
	plan, err := r.Plan(ctx)
	if err != nil {
		return err
	}
	fmt.Fprint(out.stdout, plan)
	if plan.Slots() == 0 {
		r.Say("Nothing to move.")
		return r.Drained(ctx, plan)
	}
	if c.DryRun {
		return nil
	}
	if !c.Yes {
		if err := out.confirm(ctx, "Move these slots?"); errors.Is(err, errNoTerminal) {
			return usageError("%w, or --dry-run to see only the plan", err)
		} else if err != nil {
			return err
		}
	}
	return r.CarryOut(ctx, plan)
}

func (c *clusterRebalanceCmd) tolerance() float64 {
	switch {
	case c.Tolerance != nil:
		return *c.Tolerance
	case c.By == admin.ByLoad:
		return 10
	}
	return 2
}
