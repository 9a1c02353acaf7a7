package reconciler

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	"github.com/cairndb/cairn/cmd/cairn/internal/kube"
	"github.com/cairndb/cairn/cmd/cairn/internal/lifecycle"
)

// Release is an installation of the Helm chart. The goal lists its pods in order, by DNS name.
type Release struct {
	API         *kube.Client
	StatefulSet string
	VolumeSize  string // empty if the volumes keep their size
	TLSStage    string // empty if changes of TLS are not guarded
	// Observer inspects the cluster while the reconciler's Operator is busy.
	Observer *lifecycle.Operator

	current atomic.Bool // the pods and volumes are at the goal
	guarded bool
}

// statefulSet returns the StatefulSet, or an error if the reconciler must not act on it.
func (r *Reconciler) statefulSet(ctx context.Context) (*kube.StatefulSet, error) {
	set, err := r.Release.API.StatefulSet(ctx, r.Release.StatefulSet)
	switch {
	case err != nil:
		return nil, err
	case set.Stopped():
		return nil, errors.New("the StatefulSet is stopped")
	case set.Wanted() != r.Goal.Size(): // an upgrade has changed only one of the two so far
		return nil, fmt.Errorf("the StatefulSet is configured for %d pods, but the reconciler for %d", set.Wanted(), r.Goal.Size())
	}
	return set, nil
}

// ordinal returns the number of the release's pod that has the given DNS name, or -1.
func (r *Reconciler) ordinal(hostname string) int {
	first, _, _ := net.SplitHostPort(r.Goal.Nodes[0])
	_, want, _ := strings.Cut(first, ".")
	_, domain, _ := strings.Cut(hostname, ".")
	if set, ordinal, ok := kube.SplitPodName(hostname); ok && set == r.Release.StatefulSet && domain == want {
		return ordinal
	}
	return -1
}

// managed limits a goal to the release's pods.
func (r *Reconciler) managed(goal lifecycle.Goal) lifecycle.Goal {
	goal.Manages = func(hostname string) bool { return r.ordinal(hostname) >= 0 }
	return goal
}

// maintainRelease updates the Kubernetes objects, and describes what it has changed.
func (r *Reconciler) maintainRelease(ctx context.Context) (result string, err error) {
	release, reached := r.Release, r.reached.Load()
	defer func() { release.current.Store(reached && err == nil) }()
	set, err := r.statefulSet(ctx)
	if err != nil {
		return "", err
	}
	pods := set.Wanted()
	if !reached {
		// A failure to inspect the cluster is reported by the round that plans.
		failed, _ := release.Observer.FailedHostnames(ctx, r.managed(r.Goal))
		pods = max(pods, set.Spec.Replicas)
		for _, hostname := range failed {
			pods = max(pods, r.ordinal(hostname)+1)
		}
	}
	if pods != set.Spec.Replicas {
		result = fmt.Sprintf("The StatefulSet has %d pods instead of %d.", pods, set.Spec.Replicas)
	}
	err = release.API.Scale(ctx, set, pods)
	if release.VolumeSize != "" {
		grown, problems := release.API.GrowVolumes(ctx, set, release.VolumeSize)
		if err = errors.Join(err, problems); len(grown) > 0 {
			r.Log.Info("growing volumes", "claims", grown, "size", release.VolumeSize)
		}
	}
	if reached && release.TLSStage != "" && !release.guarded {
		problem := release.API.GuardTLS(ctx, set, release.TLSStage)
		release.guarded, err = problem == nil, errors.Join(err, problem)
	}
	return result, err
}
