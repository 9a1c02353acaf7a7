package main

import (
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
)

type clusterCreateCmd struct {
	Addr          []string `arg:"" help:"The nodes (port, host:port or URL), at the addresses by which they reach each other."`
	Replicas      int      `required:"" help:"The number of replicas per primary. Remaining nodes become additional replicas."`
	SeparateZones bool     `help:"Fail unless the members of each shard have different availability-zone values."`
	Yes           bool     `short:"y" help:"Do not ask for confirmation."`
	adminFlags    `embed:"" set:"timeout=5s"`
	Wait          time.Duration `default:"1m" help:"How long to wait for the nodes to discover each other and the replicas to connect."`
}

// Help is shown by "cairn cluster create --help".
func (clusterCreateCmd) Help() string {
	return `The nodes must be running with cluster-enabled yes, be empty, and know no other node. The first nodes become primaries, spread
across hosts, and each replica is assigned to a primary on another host if possible. If every node has an availability-zone, shards are spread
across zones first. A node's host is its cluster-host-label, or else its IP address.

Any number of shards is allowed. Three nodes with --replicas 2 form one highly available database that survives the loss of a node, even for
clients that are not cluster-aware (see cluster-sentinel-name).

To resume after an interruption, run the same command again.

  cairn cluster create 10.0.0.1:7000 10.0.0.2:7000 10.0.0.3:7000 --replicas 2`
}

func (c *clusterCreateCmd) Run(out *output, access *accessFlags) error {
	switch {
	case c.Replicas < 0:
		return usageError("--replicas %d: must not be negative", c.Replicas)
	case len(c.Addr) <= c.Replicas:
		return usageError("a primary with %s needs %d nodes, but %d were given: add nodes or lower --replicas",
			human.Count(c.Replicas, "replica", "replicas"), c.Replicas+1, len(c.Addr))
	case c.Wait <= 0:
		return usageError("--wait %v: must be positive", c.Wait)
	}
	client, addrs, err := c.connect(access, c.Addr...)
	if err != nil {
		return err
	}
	client.Access.Pin = nil // the plan explains which nodes are already in a cluster
	ctx, stop := interruptible()
	defer stop()
	plan, err := client.PlanCreation(ctx, addrs, c.Replicas)
	if err != nil {
		return err
	}
	fmt.Fprint(out.stdout, plan)
	if c.SeparateZones {
		if err := plan.CheckZones(); err != nil {
			return fmt.Errorf("--separate-zones: %w", err)
		}
	}
	if !c.Yes {
		if err := out.confirm(ctx, "Form this cluster?"); err != nil {
			return err
		}
	}
	forming, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	if err := plan.Form(forming, client); err != nil {
		return err
	}
	fmt.Fprintf(out.stdout, "formed: %s in %s, all slots are served\n", human.Count(len(c.Addr), "node", "nodes"), human.Count(plan.Shards(), "shard", "shards"))
	return nil
}
