package main

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/kube"
)

type clusterPreStopCmd struct {
	target     `embed:""`
	Pod        string        `required:"" env:"POD_NAME" help:"The name of the node's pod."`
	Wait       time.Duration `default:"5m" help:"How long a pod that will restart waits until the cluster can spare it."`
	adminFlags `embed:"" set:"timeout=2s"`
}

func (c *clusterPreStopCmd) Run(access *accessFlags) error {
	name, ordinal, ok := kube.SplitPodName(c.Pod)
	if !ok {
		return usageError("--pod %s: expected the name of a StatefulSet's pod", c.Pod)
	}
	client, addrs, err := c.connect(access, c.Addr)
	if err != nil {
		return err
	}
	api, apiErr := kube.InCluster(kube.AccountDir)
	hook := kube.PreStop{
		Ordinal: ordinal, Wait: c.Wait,
		StatefulSet: func(ctx context.Context) (*kube.StatefulSet, error) {
			if apiErr != nil { // failing at once would stop the pod at once
				return nil, apiErr
			}
			return api.StatefulSet(ctx, name)
		},
		Membership: func(ctx context.Context) kube.Membership {
			switch node := client.Node(ctx, addrs[0]); {
			case node.Fields()["cluster_slots_assigned"] == "0":
				return kube.Unjoined
			case node.Fields()["cluster_excluded"] != "":
				return kube.Forgotten
			}
			return kube.Member
		},
		SafeToStop: func(ctx context.Context) error { return client.SafeToStop(ctx, addrs[0]) },
	}
	ctx, stop := interruptible()
	defer stop()
	return hook.Run(ctx)
}
