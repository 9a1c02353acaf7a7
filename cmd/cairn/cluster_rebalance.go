package main

import (
	"fmt"
	"math"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

type clusterRebalanceCmd struct {
	target      `embed:""`
	By          string        `enum:"keys,bytes,slots,load" default:"keys" help:"The quantity to balance: keys, bytes (of keys and values, uncompressed), slots, or load (command execution time on the primaries)."`
	Over        time.Duration `default:"10s" help:"With --by load: how long to measure."`
	Tolerance   *float64      `help:"Move nothing if every shard is within this percentage of the mean (default: 2, or 10 with --by load, which fluctuates)."`
	Drain       []string      `placeholder:"NODE" help:"Move all slots off these primaries (node ID, port or host:port)."`
	Force       bool          `help:"Move slots even to shards that lack the capacity, make no backups, or have other function libraries."`
	changeFlags `embed:""`
	adminFlags  `embed:"" set:"timeout=10s"`
	Wait        time.Duration `default:"1m" help:"How long to wait for a node that fails or restarts during the rebalance."`
}

// Help is shown by "cairn cluster rebalance --help".
func (clusterRebalanceCmd) Help() string {
	return `Shows the planned slot migrations, asks for confirmation, and runs them with CLUSTER MIGRATESLOTS while the cluster stays online.
You can interrupt the command and run it again: running migrations are canceled, and completed ones remain. If a node fails, the command waits
for the cluster to recover, and then continues. It stops if a shard that is to receive slots lacks the capacity, or has a replica that is down.
"cairn cluster add" and "cairn cluster remove" move slots themselves.

  cairn cluster rebalance 10.0.0.1:7000 --dry-run
  cairn cluster rebalance 10.0.0.1:7000 --by bytes --yes
  cairn cluster rebalance 10.0.0.1:7000 --by load --over 1m
  cairn cluster rebalance 10.0.0.1:7000 --drain 10.0.0.4:7000`
}

func (c *clusterRebalanceCmd) Run(out *output, access *accessFlags) error {
	if c.tolerance() < 0 || math.IsNaN(c.tolerance()) || c.Timeout <= 0 || c.Wait < 0 || c.Over <= 0 {
		return usageError("--tolerance and --wait must not be negative; --timeout and --over must be positive")
	}
	client, addrs, err := c.connect(access, c.Addr)
	if err != nil {
		return err
	}
	for i, node := range c.Drain {
		if addr, _, err := access.resolve(node, ""); err == nil { // otherwise it is a node ID
			c.Drain[i] = addr
		}
	}
	ctx, stop := interruptible()
	defer stop()
	r := &admin.Rebalance{
		Seeds: addrs, By: c.By, Tolerance: c.tolerance(), Drain: c.Drain, Access: client.Access, Over: c.Over, Timeout: c.Timeout, Wait: c.Wait, Force: c.Force,
		Logf: func(format string, args ...any) { fmt.Fprintf(c.text(out), format+"\n", args...) },
		Moving: func(slots int) (set func(int64), end func()) {
			bar := progress.NewBar(c.text(out), "Moving", "slots", int64(slots))
			return bar.Set, bar.End
		},
	}
	if c.By == admin.ByLoad {
		r.Logf("Measuring the load for %v.", c.Over)
	}
	plan, err := r.Plan(ctx)
	if err != nil {
		return err
	}
	fmt.Fprint(c.text(out), plan)
	done := true
	if err = plan.Err(); err != nil {
		done = false
	} else if plan.Slots() == 0 {
		r.Logf("Nothing to move.")
		err = r.FinishDrain(ctx, plan)
	} else if done, err = c.approve(ctx, out, "Move these slots?"); done {
		err = r.Execute(ctx, plan)
	}
	return c.finish(out, map[string]any{"plan": plan, "done": done && err == nil}, err)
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
