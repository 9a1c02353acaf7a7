package main

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/kube"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/reconciler"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/statusmetrics"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
)

type clusterReconcileCmd struct {
	Nodes           []string `arg:"" name:"node" help:"The nodes (port, host:port or URL). If there are more than needed, the first ones are used."`
	Shards          int      `required:"" help:"The wanted number of shards."`
	Replicas        int      `required:"" help:"The wanted number of replicas per shard."`
	ReplicationAcks *int     `placeholder:"N" help:"Lower replication-acks to this value before replicas are removed, and raise it once they are in sync."`
	Tolerance       float64  `default:"10" help:"Rebalance if a shard is this many percent below the mean in both slots and keys. 100 never does."`
	SeparateZones   bool     `help:"Form a cluster only if the members of each shard have different availability-zone values."`
	KeepPlacement   bool     `help:"Do not exchange replicas between shards whose members share a zone or host."`
	AllowSingleCopy bool     `help:"Also exchange a shard's only replica. If its primary is destroyed meanwhile, the shard's data is lost."`
	Restored        bool     `help:"Form the cluster from the nodes that cairn cluster restore has prepared, and never from empty ones."`
	Watch           bool     `short:"w" help:"Keep reconciling until Ctrl-C. Needs --yes."`
	MetricsAddress  string   `placeholder:"HOST:PORT" help:"With --watch: serve /metrics and /ready on this address."`
	lifecycleFlags  `embed:""`

	StatefulSet string `name:"statefulset" group:"For the Helm chart" placeholder:"NAME" help:"With --watch: also maintain this StatefulSet, whose pods are the nodes."`
	VolumeSize  string `group:"For the Helm chart" placeholder:"SIZE" help:"Grow the pods' volumes to this size, such as 20Gi."`
	TLSStage    string `group:"For the Helm chart" enum:",off,listen,prefer,require,on" default:"" placeholder:"STAGE" help:"Block the upgrades that cannot follow this stage of TLS."`
}

// Help is shown by "cairn cluster reconcile --help".
func (clusterReconcileCmd) Help() string {
	return `Takes one safe step after another until the first shards * (replicas + 1) nodes form the cluster: forms it, adds shards and
replicas, replaces nodes that have returned empty, and drains, removes and erases all other members. It never forces a step, never accepts
data loss, and never forms a cluster while a node has data or is unreachable. A further run changes nothing, or resumes an interrupted one.

  cairn cluster reconcile 7000 7001 7002 7003 7004 7005 --shards 3 --replicas 1 --yes
  cairn cluster reconcile 7000 7001 7002 7003 --shards 2 --replicas 1 --dry-run     # show the next step
  cairn cluster reconcile a:6379 b:6379 c:6379 --shards 1 --replicas 2 --watch --yes`
}

func (c *clusterReconcileCmd) checkFlags() error {
	switch {
	case c.Shards < 1:
		return usageError("--shards %d: must be positive", c.Shards)
	case c.Replicas < 0:
		return usageError("--replicas %d: must not be negative", c.Replicas)
	case c.Replicas >= len(c.Nodes)/c.Shards:
		return usageError("too few nodes for %s with %s each: %d were given",
			human.Count(c.Shards, "shard", "shards"), human.Count(c.Replicas, "replica", "replicas"), len(c.Nodes))
	case c.ReplicationAcks != nil && (*c.ReplicationAcks < 0 || *c.ReplicationAcks > c.Replicas):
		return usageError("--replication-acks %d: must be from 0 to --replicas", *c.ReplicationAcks)
	case !(c.Tolerance >= 1 && c.Tolerance <= 100):
		return usageError("--tolerance %v: must be from 1 to 100", c.Tolerance)
	case c.Watch && (!c.Yes || c.DryRun || c.JSON):
		return usageError("--watch needs --yes, and cannot be combined with --dry-run or --json")
	case !c.Watch && (c.MetricsAddress != "" || c.StatefulSet != ""):
		return usageError("--metrics-address and --statefulset need --watch")
	case c.StatefulSet == "" && (c.VolumeSize != "" || c.TLSStage != ""):
		return usageError("--volume-size and --tls-stage need --statefulset")
	}
	if _, err := kube.ParseSize(c.VolumeSize); c.VolumeSize != "" && err != nil {
		return usageError("--volume-size %s: expected a size such as 20Gi", c.VolumeSize)
	}
	return nil
}

func (c *clusterReconcileCmd) Run(out *output, access *accessFlags) error {
	if err := c.checkFlags(); err != nil {
		return err
	}
	o, err := c.operator(c.text(out))
	if err != nil {
		return err
	}
	defer o.Close()
	goal := lifecycle.Goal{
		Shards: c.Shards, Replicas: c.Replicas, Acks: c.ReplicationAcks, Tolerance: c.Tolerance,
		SeparateZones: c.SeparateZones, KeepPlacement: c.KeepPlacement, AllowSingleCopy: c.AllowSingleCopy, Restored: c.Restored,
	}
	if goal.Nodes, o.Access, err = access.resolveAll(c.Nodes, c.Password); err != nil {
		return err
	}
	if c.Watch {
		return c.watch(out, o, goal)
	}
	report, err := c.converge(out, o, goal)
	if err != nil {
		report.Status, report.Error = "failed", err.Error()
	}
	return c.finish(out, report, err)
}

// converge executes plans until none is left, and reports them as one.
func (c *clusterReconcileCmd) converge(out *output, o *lifecycle.Operator, goal lifecycle.Goal) (lifecycleReport, error) {
	next := func(ctx context.Context, o *lifecycle.Operator) (*lifecycle.Plan, error) {
		return o.AwaitPlan(ctx, goal)
	}
	total, err := c.planAndRun(out, o, next)
	for last := total; err == nil && last.Status == "done"; {
		if last, err = c.planAndRun(out, o, next); last.Plan != nil {
			total.Steps, total.Result = append(total.Steps, last.Steps...), last.Result
			total.Notes, total.Warnings = append(total.Notes, last.Notes...), append(total.Warnings, last.Warnings...)
		}
	}
	return total, err
}

func (c *clusterReconcileCmd) watch(out *output, o *lifecycle.Operator, goal lifecycle.Goal) error {
	log := slog.New(slog.NewTextHandler(out.stdout, nil))
	o.Logf = func(format string, args ...any) { log.Info("progress", "step", fmt.Sprintf(format, args...)) }
	r := &reconciler.Reconciler{Operator: o, Goal: goal, Log: log}
	if c.StatefulSet != "" {
		api, err := kube.InCluster(kube.AccountDir)
		if err != nil {
			return fmt.Errorf("--statefulset: %w", err)
		}
		observer := &lifecycle.Operator{Access: o.Access, Timeout: o.Timeout}
		defer observer.Close()
		r.Release = &reconciler.Release{API: api, StatefulSet: c.StatefulSet, VolumeSize: c.VolumeSize, TLSStage: c.TLSStage, Observer: observer}
	}
	ctx, stop := interruptible()
	defer stop()
	if c.MetricsAddress != "" {
		client := &admin.Client{Access: o.Access, Timeout: min(o.Timeout, 5*time.Second), Pool: new(remote.Pool)}
		defer client.Pool.Close()
		status := statusmetrics.New(client, func() []string {
			if !client.Access.Pin.Bound() { // only the reconciler may choose the cluster
				return nil
			}
			return goal.Nodes
		})
		stop, err := serveMetrics(c.MetricsAddress, r.Handler(status))
		if err != nil {
			return err
		}
		defer stop()
		go status.Run(ctx)
	}
	log.Info("reconciling", "shards", goal.Shards, "replicas", goal.Replicas, "version", programVersion())
	r.Run(ctx)
	return nil
}
