package main

import (
	"context"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/admin"
)

type clusterRecoverCmd struct {
	Addr     []string      `arg:"" help:"Nodes that are left (host:port): the first that answers tells of the others."`
	Password string        `env:"CAIRN_PASSWORD,REDISCLI_AUTH" help:"Send AUTH with it to every node."`
	Timeout  time.Duration `default:"2s" help:"How long a node may take to answer."`
	Yes      bool          `short:"y" help:"Do not ask for confirmation."`
}

// Help is shown by "cairn cluster recover --help".
func (clusterRecoverCmd) Help() string {
	return `Up to five nodes vote about who owns which slot. When most of them are lost, nothing is decided any more and nothing is served. If they come back,
all goes on by itself: start them. If they never will, this command has the node that knows most form the group anew, of those that are left; these take the places of
primaries that are lost, and elect new voters.

What only the lost voters knew is lost: slots that were moved, and primaries that were replaced, in the last moments. Nodes that come back later join as what the new group says. As
long as they reach none of the nodes that are left, they must not be started: most of the old voters by themselves would decide, too.

  cairn cluster recover 10.0.0.4:7000`
}

func (c *clusterRecoverCmd) Run(out *output) error {
	seeds, err := (&clusterStatusCmd{Addr: c.Addr, Timeout: c.Timeout}).seeds()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	asker := &admin.Asker{Password: c.Password, Timeout: c.Timeout}
	answers, err := asker.Cluster(ctx, seeds)
	if err != nil {
		return err
	}
	plan, err := admin.PlanRecovery(answers)
	if err != nil {
		return err
	}
	fmt.Fprint(out.stdout, plan)
	if !c.Yes {
		if err := out.confirm(ctx, "Form the group anew without the lost voters?"); err != nil {
			return err
		}
	}
	if err := plan.Recover(ctx, asker); err != nil {
		return err
	}
	fmt.Fprintf(out.stdout, "recovered: %d nodes follow the new group, and serve within about one cluster-node-timeout\n", plan.Left())
	return nil
}
