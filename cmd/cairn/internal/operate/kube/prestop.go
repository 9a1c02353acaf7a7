package kube

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// Node is the state of the node in a terminating pod. The zero value is a member of the cluster.
type Node struct {
	Unjoined  bool
	Forgotten bool // removed, but not yet erased
	Hung      bool
}

const (
	preStopPoll = 2 * time.Second
	// eraseWait is how long a forgotten node waits for the reconciler to erase it.
	eraseWait = 30 * time.Second
	// hangWait replaces the liveness probe, which the kubelet stops for a terminating pod.
	hangWait = 3 * time.Minute
	// turnLength exceeds the time from a successful check until the node has stopped responding.
	turnLength = 15 * time.Second
)

// PreStop decides when a terminating pod may stop. Kubernetes deletes surplus pods as soon as the
// StatefulSet shrinks, so this hook is what keeps them serving until they are drained. It does not
// depend on the reconciler.
type PreStop struct {
	Ordinal int
	// Wait limits the wait for SafeToStop. Only the pod's grace period limits the wait for a drain.
	Wait        time.Duration
	StatefulSet func(context.Context) (*StatefulSet, error)
	Node        func(context.Context) Node
	// ServiceDeleted reports whether DNS denies that the headless Service exists.
	ServiceDeleted func(context.Context) bool
	SafeToStop     func(context.Context) error
}

// ErrHung means that the node has stopped responding, and may not react to SIGTERM either.
var ErrHung = errors.New("the node does not respond")

// Run returns when the pod may stop, or with the reason why it should not after Wait.
func (p *PreStop) Run(ctx context.Context) error {
	var set *StatefulSet // the last one read; it stays valid while the API is unavailable
	var held bool
	var forgotten time.Duration
	responded := time.Now()
	for deadline := time.Now().Add(p.Wait); ; {
		node := p.Node(ctx)
		if !node.Hung {
			responded = time.Now()
		}
		current, err := p.StatefulSet(ctx)
		// An uninstallation deletes the permission too. Unlike an expired token, it also deletes the
		// Service.
		gone := hasStatus(err, http.StatusNotFound, http.StatusUnauthorized, http.StatusForbidden)
		stopping := gone && p.ServiceDeleted(ctx) || err == nil && current.Stopped()
		if err == nil {
			set = current
		} else if gone || set != nil {
			err = nil
		}
		switch {
		case time.Since(responded) > hangWait:
			return ErrHung
		case node.Hung:
		case stopping: // all pods are stopping, so waiting cannot help
			return nil
		case node.Unjoined:
			return wake.Sleep(ctx, preStopPoll) // lets the reconciler see that the node is empty
		case node.Forgotten:
			if forgotten += preStopPoll; forgotten > eraseWait {
				return nil
			}
		case set != nil && !set.keeps(p.Ordinal):
			held, deadline = true, time.Time{}
		default:
			if deadline.IsZero() {
				deadline = time.Now().Add(p.Wait + round(set))
			}
			if held && !p.hasTurn(set) {
				break
			}
			if err == nil {
				err = p.SafeToStop(ctx)
			}
			if err == nil || time.Now().After(deadline) {
				return err
			}
		}
		if err := wake.Sleep(ctx, preStopPoll); err != nil {
			return err
		}
	}
}

// round returns the time in which each pod has one turn.
func round(set *StatefulSet) time.Duration {
	return time.Duration(set.Wanted()) * turnLength
}

// hasTurn keeps the pods of a canceled scale-in from all finding it safe to restart at once.
func (p *PreStop) hasTurn(set *StatefulSet) bool {
	elapsed := time.Duration(time.Now().UnixNano())%round(set) - time.Duration(p.Ordinal)*turnLength
	return elapsed >= 0 && elapsed < turnLength/3
}
