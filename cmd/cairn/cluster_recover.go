package main

import (
	"fmt"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

type clusterRecoverCmd struct {
	Addr       []string `arg:"" help:"Surviving nodes (port, host:port or URL). The others are discovered through the first that responds."`
	adminFlags `embed:"" set:"timeout=2s"`
	Yes        bool `short:"y" help:"Do not ask for confirmation."`
}

// Help is shown by "cairn cluster recover --help".
func (clusterRecoverCmd) Help() string {
	return `A Raft group of up to five voters decides slot ownership. If it loses its quorum, the cluster makes no decisions and serves no
requests. If the lost voters can be restarted, restart them: the cluster resumes automatically. If they are permanently lost, this command
rebuilds the Raft group from the surviving nodes, starting with the most up-to-date one. It replaces each lost primary with its most
up-to-date surviving replica, and exits with 0 only when all slots are served.

Decisions known only to the lost voters, such as the most recent slot migrations and failovers, are lost. Nodes that return later take the
role that the new Raft group assigns. Do not start them unless they can reach a surviving node: a majority of the old voters would make its own
decisions (split brain).

  cairn cluster recover 10.0.0.4:7000`
}

func (c *clusterRecoverCmd) Run(out *output, access *accessFlags) error {
	client, addrs, err := c.connect(access, c.Addr...)
	if err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	answers, err := client.Cluster(ctx, addrs)
	if err != nil {
		return err
	}
	plan, err := admin.PlanRecovery(answers)
	if err != nil {
		return err
	}
	fmt.Fprint(out.stdout, plan)
	if !c.Yes {
		if err := out.confirm(ctx, "Rebuild the Raft group without the lost voters?"); err != nil {
			return err
		}
	}
	if err := plan.Recover(ctx, client); err != nil {
		return err
	}
	fmt.Fprintf(out.stdout, "recovered: %d nodes follow the new Raft group, and all slots are served\n", plan.Survivors())
	return nil
}
