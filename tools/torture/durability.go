package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/feedcheck"
)

// checkDurability runs the rounds of package durability on nodes with default settings.
func (c *campaign) checkDurability(ctx context.Context) (err error) {
	c.began, c.fleet.logf = time.Now(), c.logf
	c.fleet.shards, c.fleet.replicas, c.fleet.spares, c.fleet.defaults = 3, 1, durability.Machines-6, true
	c.logf("seed %d, default settings, directory %s", c.seed, c.fleet.dir)
	if c.cluster, err = newFleet(ctx, c.fleet); err != nil {
		return err
	}
	bed := c.newTestbed()
	defer func() {
		if err = errors.Join(err, bed.Heal()); err != nil {
			c.cluster.saveDiagnostics()
			c.logf("logs are kept in %s; seed %d", c.fleet.dir, c.seed)
		}
		c.cluster.close(err != nil)
	}()
	ledger, err := durability.NewLedger(ctx, c.cluster.Cluster, c.seed)
	if err != nil {
		return err
	}
	site, err := newFleet(ctx, fleetOptions{
		binary: c.fleet.binary, dir: filepath.Join(c.fleet.dir, "standby"), shards: 3, defaults: true, timeout: time.Minute, logf: c.logf,
	})
	if err != nil {
		return err
	}
	defer func() { site.close(err != nil) }()
	run, err := durability.Start(durability.Options{
		Testbed: bed, Cluster: c.cluster.Cluster, Seed: c.seed, Logf: c.logf, Faults: c.faultNames,
		Checks: []durability.Check{&durability.Scrubber{Cluster: c.cluster.Cluster}, ledger, c.feedCheck(), c.standbyCheck(site.addrs()[0])},
	})
	if err != nil {
		return err
	}
	for round := 1; round == 1 || time.Since(c.began) < c.duration; round++ {
		if _, err := run.RandomRound(ctx); ctx.Err() != nil {
			return errInterrupted
		} else if err != nil {
			return violation{err.Error()}
		}
		c.logf("after round %d: %v", round, run)
	}
	c.logf("No violations found.")
	return nil
}

// runCairn runs a command, which the end of ctx kills.
func (c *campaign) runCairn(ctx context.Context, out io.Writer, args ...string) error {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, c.fleet.binary, args...)
	cmd.Stdout, cmd.Stderr = cmp.Or[io.Writer](out, &stderr), &stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("cairn %s: %w: %s", args[0], err, &stderr)
	}
	return nil
}

// feedCheck returns the check of a consumer of "cairn changes".
func (c *campaign) feedCheck() durability.Check {
	return &feedcheck.Check{
		Members: c.cluster.Addrs()[:c.fleet.shards], Logf: c.logf,
		Follow: func(ctx context.Context, addr, from string, once bool, out io.Writer) error {
			return c.runCairn(ctx, out, "changes", addr, "--from", from, "--resync", fmt.Sprint("--once=", once))
		},
		Export: func(ctx context.Context, addr string, out io.Writer) error {
			return c.runCairn(ctx, out, "export", addr, "--no-snapshot")
		},
	}
}

// standbyCheck returns the check of the standby cluster that has a node at site.
func (c *campaign) standbyCheck(site string) durability.Check {
	return &feedcheck.Standby{
		Members: c.cluster.Addrs()[:c.fleet.shards], Logf: c.logf,
		Run: func(ctx context.Context, addr string) error {
			return c.runCairn(ctx, nil, "standby", "run", addr, site)
		},
		Compare: func(ctx context.Context, addr string) error { return c.runCairn(ctx, nil, "compare", addr, site) },
	}
}
