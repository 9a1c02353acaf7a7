package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/config"
)

type clusterScrubCmd struct {
	target     `embed:""`
	Bandwidth  string `placeholder:"SIZE" xor:"action" help:"The bytes that each node reads per second, such as 200mb; 0 is unlimited (default: its scrub-max-bandwidth)."`
	Stop       bool   `xor:"action" help:"Stop the running passes instead, including scheduled ones. Repairs continue."`
	jsonFlag   `embed:""`
	adminFlags `embed:"" set:"timeout=5s"`
	Wait       time.Duration `default:"15s" help:"How long to wait for a node or disk that stops responding during the scrub."`
}

// Help is shown by "cairn cluster scrub --help".
func (clusterScrubCmd) Help() string {
	return `Every node verifies the checksums of its files, and every primary compares its replicas with itself, while the cluster
stays online. A running pass starts again. Cluster nodes repair corruption automatically; a standalone node and its
replicas only report it. After Ctrl-C, the passes continue on the nodes until they finish or you use --stop.

Exit codes: 0 everything is intact, 1 not everything was verified, 3 corruption or differences were found, even if they
have already been repaired.

  cairn cluster scrub 7000
  cairn cluster scrub 10.0.0.1:7000 --bandwidth 200mb --json
  cairn cluster scrub 7000 --stop`
}

func (c *clusterScrubCmd) Run(out *output, access *accessFlags) error {
	client, seeds, err := c.connect(access, c.Addr)
	if err != nil {
		return err
	}
	if c.Wait <= 0 {
		return usageError("--wait %v: must be positive", c.Wait)
	}
	meter := progress.NewMeter(out.stderr)
	scrub := &admin.Scrub{Client: *client, Seeds: seeds, Wait: c.Wait, Progress: meter.Update}
	if c.Bandwidth != "" {
		// Parse the flag as the directive, so that it accepts the same units.
		conf, _, err := config.Load("", []string{"--scrub-max-bandwidth", c.Bandwidth})
		if err != nil {
			return usageError("--bandwidth %s: expected a size, such as 200mb, or 0 for no limit", c.Bandwidth)
		}
		limit := conf.ScrubMaxBandwidth()
		scrub.Bandwidth = &limit
	}
	ctx, stop := interruptible()
	defer stop()
	if c.Stop {
		return c.stop(ctx, out, scrub)
	}
	result, err := scrub.Run(ctx)
	meter.End()
	if err != nil {
		return c.finish(out, map[string]string{"result": admin.ScrubIncomplete, "error": err.Error()}, err)
	}
	fmt.Fprint(c.text(out), result)
	if ctx.Err() != nil {
		fmt.Fprintf(out.stderr, "Interrupted. The passes continue on the nodes, and cairn cluster status shows them. To end them: cairn cluster scrub %s --stop\n", seeds[0])
	}
	if err = result.Err(); result.Result == admin.ScrubDamaged {
		err = exitError{exitCorrupt, err}
	}
	return c.finish(out, result, err)
}

func (c *clusterScrubCmd) stop(ctx context.Context, out *output, scrub *admin.Scrub) error {
	stopped, err := scrub.Stop(ctx)
	if len(stopped) > 0 {
		fmt.Fprintf(c.text(out), "Stopped the scrub on %s.\n", strings.Join(stopped, " "))
	} else if err == nil {
		fmt.Fprintln(c.text(out), "No scrub is running.")
	}
	return c.finish(out, map[string]any{"stopped": stopped, "done": err == nil}, err)
}
