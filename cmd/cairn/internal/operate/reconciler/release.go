package reconciler

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/kube"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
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

// neededPods returns the size of the StatefulSet with which every member has a pod. A surplus pod
// that still runs is held by its preStop hook. One that is empty would block a rolling update.
func (r *Reconciler) neededPods(set *kube.StatefulSet, members []admin.Peer) int {
	pods := set.Wanted()
	if len(members) == 0 {
		return max(pods, set.Spec.Replicas)
	}
	for _, m := range members {
		if ordinal := r.ordinal(m.Hostname); m.Failing || ordinal < set.Spec.Replicas {
			pods = max(pods, ordinal+1)
		}
	}
	return pods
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
		pods = r.neededPods(set, release.Observer.Members(ctx, r.managed(r.Goal)))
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
	if r.Goal.Restored && release.Observer.Access.Pin.Bound() { // in every round, because an upgrade can undo it
		err = errors.Join(err, release.API.FinishRestore(ctx, set))
	}
	if reached && release.TLSStage != "" && !release.guarded {
		problem := release.API.GuardTLS(ctx, set, release.TLSStage)
		release.guarded, err = problem == nil, errors.Join(err, problem)
	}
	return result, err
}
