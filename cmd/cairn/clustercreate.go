package main

import (
	"context"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/admin"
)

type clusterCreateCmd struct {
	Addr          []string      `arg:"" help:"The nodes (host:port), at the addresses by which they reach each other."`
	Replicas      int           `required:"" help:"Replicas of each primary. Nodes that are left over become further ones."`
	SeparateZones bool          `help:"Fail unless the members of each shard have different availability-zone values."`
	Yes           bool          `short:"y" help:"Do not ask for confirmation."`
	Password      string        `env:"CAIRN_PASSWORD,REDISCLI_AUTH" help:"Send AUTH with it to every node."`
	Timeout       time.Duration `default:"5s" help:"How long a node may take to answer."`
	Wait          time.Duration `default:"1m" help:"How long the nodes may take to find each other, and replicas to follow."`
}

// Help is shown by "cairn cluster create --help".
func (clusterCreateCmd) Help() string {
	return `The nodes run with cluster-enabled yes, are empty, and know no other node. The first ones become primaries, spread over the hosts;
each replica goes to a primary of another host if there is one. Any number of shards will do: three nodes with --replicas 2 are one
database that outlives the loss of a node, also for programs that know no cluster (see cluster-sentinel-name).
If every node has an availability-zone, shards are spread over the zones instead.
If this is cut midway, give the same command again: it goes on.

  cairn cluster create 10.0.0.1:7000 10.0.0.2:7000 10.0.0.3:7000 --replicas 2`
}

func (c *clusterCreateCmd) Run(out *output) error {
	switch {
	case c.Replicas < 0:
		return usageError("--replicas %d: give 0 or more", c.Replicas)
	case len(c.Addr) <= c.Replicas:
		return usageError("a primary with %s needs %d nodes, and %d are named: name more, or give a smaller --replicas",
			admin.Counted(c.Replicas, "replica", "replicas"), c.Replicas+1, len(c.Addr))
	case c.Wait <= 0:
		return usageError("--wait %v: give more than 0", c.Wait)
	}
	nodes, err := (&clusterStatusCmd{Addr: c.Addr, Timeout: c.Timeout}).seeds()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	asker := &admin.Asker{Password: c.Password, Timeout: c.Timeout}
	plan, err := asker.PlanCreation(ctx, nodes, c.Replicas)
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
	if err := plan.Form(forming, asker); err != nil {
		return err
	}
	fmt.Fprintf(out.stdout, "formed: %s in %s, all slots are served\n", admin.Counted(len(nodes), "node", "nodes"), admin.Counted(plan.Shards(), "shard", "shards"))
	return nil
}
