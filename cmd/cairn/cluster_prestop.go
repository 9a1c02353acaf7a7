package main

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/kube"
)

type clusterPreStopCmd struct {
	target     `embed:""`
	Pod        string        `required:"" env:"POD_NAME" help:"The name of the node's pod."`
	Service    string        `required:"" help:"The DNS name of the pods' headless Service."`
	Wait       time.Duration `default:"5m" help:"How long a pod that will restart waits until the cluster can spare it."`
	DNSCache   time.Duration `default:"35s" name:"dns-cache" help:"How long clients can keep the old address of a restarted pod."`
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
	if apiErr != nil { // failing at once would stop the pod at once
		api = kube.Unavailable(apiErr)
	}
	hook := kube.PreStop{
		Ordinal: ordinal, Wait: c.Wait,
		StatefulSet: func(ctx context.Context) (*kube.StatefulSet, error) { return api.StatefulSet(ctx, name) },
		Node:        func(ctx context.Context) kube.Node { return describePod(client.Node(ctx, addrs[0])) },
		ServiceDeleted: func(ctx context.Context) bool {
			_, err := net.DefaultResolver.LookupHost(ctx, c.Service)
			failure, ok := errors.AsType[*net.DNSError](err)
			return ok && failure.IsNotFound
		},
		Check: func(ctx context.Context) kube.StopCheck {
			return kube.StopCheck(client.CheckStop(ctx, addrs[0], c.DNSCache))
		},
		Turns: api.Turns(name),
	}
	ctx, stop := interruptible()
	defer stop()
	if err = hook.Run(ctx); errors.Is(err, kube.ErrHung) && apiErr == nil {
		err = errors.Join(err, abortNode())
	}
	return err
}

// abortNode ends the container's first process, if that is this program. The kubelet would kill it
// only after the grace period, which is long enough for a drain. That process ignores SIGKILL from
// inside its container, whereas SIGQUIT makes it print its stacks and exit.
func abortNode() error {
	first, err := os.Stat("/proc/1/exe")
	self, selfErr := os.Stat("/proc/self/exe")
	if err := errors.Join(err, selfErr); err != nil || !os.SameFile(first, self) {
		return err
	}
	return syscall.Kill(1, syscall.SIGQUIT)
}

func describePod(state admin.NodeState) kube.Node {
	fields := state.Fields()
	return kube.Node{
		Unjoined: fields["cluster_slots_assigned"] == "0", Forgotten: fields["cluster_excluded"] != "",
		Hung: errors.Is(state.Err, admin.ErrNoAnswer),
	}
}
