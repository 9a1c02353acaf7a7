package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
	"github.com/cairndb/cairn/server/wire"
)

// lifecycleFlags are the flags of the commands that change a cluster's members or their roles.
type lifecycleFlags struct {
	changeFlags `embed:""`
	adminFlags  `embed:"" set:"timeout=20s"`
	Wait        time.Duration `default:"2m" help:"How long a step may make no progress. Data transfers are not limited."`
}

// missingFlag is the --ignore-missing flag of the commands that remove nodes.
type missingFlag struct {
	IgnoreMissing bool `help:"Treat an address that is not in the cluster as already removed."`
}

// newNodeFlags are the flags of a command that adds nodes, which may have their own password.
type newNodeFlags struct {
	Login secondPassword `embed:"" prefix:"new-node-" envprefix:"CAIRN_NEW_NODE_" set:"server=a new node"`
}

// newNodes is like otherNodes, for nodes that are not yet members.
func (f *newNodeFlags) newNodes(out *output, o *lifecycle.Operator, addrs ...string) ([]lifecycle.NewNode, error) {
	var password string
	var source wire.PasswordSource
	if err := f.Login.override(out, &password, &source); err != nil { // only once: the file may be a pipe
		return nil, err
	}
	nodes, err := otherNodes(o, addrs...)
	for i := 0; i < len(nodes) && password != ""; i++ {
		nodes[i].Access.Password, nodes[i].Access.Source = password, source
	}
	return nodes, err
}

type clusterAddCmd struct {
	target         `embed:""`
	New            []string `arg:"" help:"The new, empty nodes. By default they form one shard, with the first as its primary."`
	ReplicaOf      string   `xor:"role" placeholder:"NODE" help:"Add the nodes as replicas to the shard of this node."`
	AsReplicas     bool     `xor:"role" help:"Add the nodes as replicas to the shards that have the fewest."`
	Replicas       *int     `xor:"role" placeholder:"N" help:"Form several shards, each with this many replicas."`
	NoRebalance    bool     `help:"Do not move slots to the new shards."`
	By             string   `enum:"keys,bytes,slots" default:"keys" help:"The quantity to balance: keys, bytes or slots."`
	Force          bool     `help:"Add nodes even if they differ from the others, or lack the capacity for their data."`
	newNodeFlags   `embed:""`
	lifecycleFlags `embed:""`
}

// Help is shown by "cairn cluster add --help".
func (clusterAddCmd) Help() string {
	return `Checks that the new nodes are empty and match the others in version, backup settings, functions and users. Then joins them, waits
until the replicas are in sync, and moves a share of the slots to each new shard while the cluster stays online. A standalone node gets the
new nodes as replicas. To resume after an interruption, run the same command again.

  cairn cluster add 10.0.0.1:7000 10.0.0.7:7000 10.0.0.8:7000            # a shard with one replica
  cairn cluster add 10.0.0.1:7000 10.0.0.9:7000 --replica-of 10.0.0.2:7000
  cairn cluster add 7000 7006 7007 7008 7009 --replicas 1                # two shards`
}

func (c *clusterAddCmd) Run(out *output, access *accessFlags) error {
	a := lifecycle.Addition{Replicas: -1, AsReplicas: c.AsReplicas || c.ReplicaOf != "", NoRebalance: c.NoRebalance, By: c.By}
	if c.Replicas != nil {
		if a.Replicas = *c.Replicas; a.Replicas < 0 {
			return usageError("--replicas %d: must not be negative", a.Replicas)
		}
	}
	return c.execute(out, access, c.Addr, c.Force, func(ctx context.Context, o *lifecycle.Operator) (_ *lifecycle.Plan, err error) {
		if a.Nodes, err = c.newNodes(out, o, c.New...); err != nil {
			return nil, err
		}
		if c.ReplicaOf != "" {
			primary, err := otherNodes(o, c.ReplicaOf)
			if err != nil {
				return nil, err
			}
			a.ReplicaOf = primary[0].Addr
		}
		return o.Add(ctx, a)
	})
}

type clusterRemoveCmd struct {
	target         `embed:""`
	Nodes          []string `arg:"" name:"node" help:"The nodes to remove, running or lost. To remove a shard, list its primary and its replicas."`
	KeepShards     bool     `help:"Promote a replica that stays instead of draining its primary."`
	Force          bool     `help:"Proceed even if a shard then lacks the capacity or the replicas to accept writes, other copies of the data cannot be confirmed, or the backup gets a gap."`
	missingFlag    `embed:""`
	lifecycleFlags `embed:""`
}

// Help is shown by "cairn cluster remove --help".
func (clusterRemoveCmd) Help() string {
	return `Moves a primary's slots to the other shards first; its replicas that are not listed then join another shard. If there is only one
shard, a replica is promoted instead. The nodes then leave the Raft group and the cluster, and keep running without data until you stop them.
A removal that would lose data or the quorum is rejected. To resume after an interruption, run the same command again.

  cairn cluster remove 10.0.0.1:7000 10.0.0.7:7000 10.0.0.8:7000     # a shard with its replica
  cairn cluster remove 10.0.0.1:7000 10.0.0.9:7000                   # a replica, or a lost node
  cairn cluster remove 10.0.0.1:7000 10.0.0.2:7000 --keep-shards     # a primary, but not its shard`
}

func (c *clusterRemoveCmd) Run(out *output, access *accessFlags) error {
	return c.execute(out, access, c.Addr, c.Force, func(ctx context.Context, o *lifecycle.Operator) (*lifecycle.Plan, error) {
		nodes, err := otherNodes(o, c.Nodes...)
		if err != nil {
			return nil, err
		}
		r := lifecycle.Removal{KeepShards: c.KeepShards}
		for _, n := range nodes {
			r.Nodes = append(r.Nodes, n.Addr)
		}
		o.IgnoreMissing = c.IgnoreMissing
		return o.Remove(ctx, r)
	})
}

type clusterReplaceCmd struct {
	target         `embed:""`
	Old            string `arg:"" help:"The node to replace, lost or running."`
	New            string `arg:"" optional:"" help:"The new, empty node (default: the node that now runs at the old address)."`
	Force          bool   `help:"Add the new node even if it differs from the others, or lacks the capacity for the data."`
	newNodeFlags   `embed:""`
	missingFlag    `embed:""`
	lifecycleFlags `embed:""`
}

// Help is shown by "cairn cluster replace --help".
func (clusterReplaceCmd) Help() string {
	return `Checks the new node as "cairn cluster add" does, makes it an in-sync replica in the old node's shard, and removes the old node. A lost
primary is succeeded by one of its replicas; a running primary fails over to the new node. To resume after an interruption, run the same
command again.

  cairn cluster replace 10.0.0.1:7000 10.0.0.4:7000 10.0.0.9:7000
  cairn cluster replace 10.0.0.1:7000 10.0.0.4:7000      # an empty node now runs at the lost node's address`
}

func (c *clusterReplaceCmd) Run(out *output, access *accessFlags) error {
	return c.execute(out, access, c.Addr, c.Force, func(ctx context.Context, o *lifecycle.Operator) (*lifecycle.Plan, error) {
		nodes, err := c.newNodes(out, o, c.Old, cmp.Or(c.New, c.Old))
		if err != nil {
			return nil, err
		}
		o.IgnoreMissing = c.IgnoreMissing
		return o.Replace(ctx, nodes[0].Addr, nodes[1])
	})
}

type clusterFailoverCmd struct {
	target         `embed:""`
	Node           string `arg:"" optional:"" help:"The replica to promote (default: the first argument)."`
	Demote         bool   `xor:"mode" help:"The node is a primary: promote its most up-to-date replica."`
	Force          bool   `xor:"mode" help:"Do not contact the primary. Writes that the replica has not received are lost."`
	Takeover       bool   `xor:"mode" help:"Like --force, but even without a quorum, or if the replica lacks acknowledged writes."`
	Replace        bool   `help:"Promote a replica even if a scrub has found that it differs from its primary."`
	lifecycleFlags `embed:""`
}

// Help is shown by "cairn cluster failover --help".
func (clusterFailoverCmd) Help() string {
	return `Promotes a replica without losing writes, and waits until all nodes know the new primary. Works for a standalone primary with replicas
too. If the node already has the requested role, nothing changes, so it is safe to run the command again.

  cairn cluster failover 10.0.0.4:7000              # promote this replica
  cairn cluster failover 10.0.0.1:7000 --demote     # before maintenance on this primary
  cairn cluster failover 10.0.0.4:7000 --force      # its primary is down`
}

func (c *clusterFailoverCmd) Run(out *output, access *accessFlags) error {
	return c.execute(out, access, c.Addr, false, func(ctx context.Context, o *lifecycle.Operator) (*lifecycle.Plan, error) {
		nodes, err := otherNodes(o, cmp.Or(c.Node, o.Seed))
		if err != nil {
			return nil, err
		}
		o.Policy = out.policy(map[loss.Option]bool{loss.Replace: c.Replace})
		f := lifecycle.Failover{Node: nodes[0].Addr, Demote: c.Demote}
		if c.Force {
			f.Mode = "FORCE"
		} else if c.Takeover {
			f.Mode = "TAKEOVER"
		}
		return o.Failover(ctx, f)
	})
}

// otherNodes parses the addresses that follow the first argument. They inherit its TLS settings,
// and its credentials unless they have their own.
func otherNodes(o *lifecycle.Operator, addrs ...string) (nodes []lifecycle.NewNode, err error) {
	for _, raw := range addrs {
		flags := accessFlags{settings: o.Access}
		var n lifecycle.NewNode
		if n.Addr, n.Access, err = flags.resolve(raw, o.Access.Password); err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// lifecycleReport is the output of --json.
type lifecycleReport struct {
	// Status is "planned" (--dry-run), "done", "unchanged" or "failed".
	Status string `json:"status"`
	*lifecycle.Plan
	Result string `json:"result,omitempty"`
	Error  string `json:"error,omitempty"`
}

type planFunc func(context.Context, *lifecycle.Operator) (*lifecycle.Plan, error)

// operator returns an Operator that reports its progress to text.
func (f *lifecycleFlags) operator(text io.Writer) (*lifecycle.Operator, error) {
	if f.Timeout <= 0 || f.Wait <= 0 {
		return nil, usageError("--timeout and --wait must be positive")
	}
	return &lifecycle.Operator{
		Timeout: f.Timeout, Wait: f.Wait,
		Logf: func(format string, args ...any) { fmt.Fprintf(text, format+"\n", args...) },
		Progress: func(label, unit string, total int64) (func(int64), func()) {
			bar := progress.NewBar(text, label, unit, total)
			return bar.Set, bar.End
		},
	}, nil
}

// execute prints the plan of an operation, asks for confirmation, and executes it.
func (f *lifecycleFlags) execute(out *output, access *accessFlags, seed string, force bool, plan planFunc) (err error) {
	o, err := f.operator(f.text(out))
	if err != nil {
		return err
	}
	o.Force = force
	defer o.Close()
	if dir, err := os.UserCacheDir(); err == nil {
		o.JournalDir = filepath.Join(dir, "cairn", "removed")
	}
	if o.Seed, o.Access, err = access.resolve(seed, f.Password); err != nil {
		return err
	}
	report, err := f.planAndRun(out, o, plan)
	if err != nil {
		report.Status, report.Error = "failed", err.Error()
	}
	if f.JSON {
		return cmp.Or(err, printJSON(out, report))
	}
	return err
}

func (f *lifecycleFlags) planAndRun(out *output, o *lifecycle.Operator, plan planFunc) (report lifecycleReport, err error) {
	ctx, stop := interruptible()
	defer stop()
	p, err := plan(ctx, o)
	if err != nil {
		return report, err
	}
	report = lifecycleReport{Status: "planned", Plan: p}
	fmt.Fprint(f.text(out), p)
	status := "done"
	if len(p.Steps) == 0 {
		status = "unchanged"
		o.Logf("Nothing to change.")
		if f.DryRun {
			return report, nil
		}
	} else if ok, err := f.approve(ctx, out, "Proceed?"); !ok {
		return report, err
	}
	if err := o.Execute(ctx, p); err != nil {
		return report, err
	}
	o.Logf("%s", p.Result)
	report.Status, report.Result = status, p.Result
	return report, nil
}
