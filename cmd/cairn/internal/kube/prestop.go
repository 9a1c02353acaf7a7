package kube

import (
	"context"
	"net/http"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// Membership is a node's relation to its cluster.
type Membership int

// A node that does not respond counts as a Member.
const (
	Member    Membership = iota
	Forgotten            // removed, but not yet erased
	Unjoined
)

const (
	preStopPoll = 2 * time.Second
	// eraseWait is how long a forgotten node waits for the reconciler to erase it.
	eraseWait = 30 * time.Second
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
	Membership  func(context.Context) Membership
	SafeToStop  func(context.Context) error
}

// Run returns when the pod may stop, or with the reason why it should not after Wait.
func (p *PreStop) Run(ctx context.Context) error {
	var set *StatefulSet // the last one read; it stays valid while the API is unavailable
	var held bool
	var forgotten time.Duration
	for deadline := time.Now().Add(p.Wait); ; {
		current, err := p.StatefulSet(ctx)
		switch {
		case hasStatus(err, http.StatusNotFound), err == nil && current.Stopped():
			return nil // all pods are stopping, so waiting cannot help
		case hasStatus(err, http.StatusUnauthorized, http.StatusForbidden):
			set, err = nil, nil // an uninstallation also deletes the permission
		case err == nil:
			set = current
		case set != nil:
			err = nil
		}
		switch membership := p.Membership(ctx); {
		case membership == Unjoined:
			return wake.Sleep(ctx, preStopPoll) // lets the reconciler see that the node is empty
		case membership == Forgotten:
			if forgotten += preStopPoll; forgotten > eraseWait {
				return nil
			}
		case set != nil && p.Ordinal >= min(set.Wanted(), set.Spec.Replicas):
			held, deadline = true, time.Time{}
		default:
			if deadline.IsZero() {
				deadline = time.Now().Add(p.Wait + p.round(set))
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
func (p *PreStop) round(set *StatefulSet) time.Duration {
	if set == nil {
		return 0
	}
	return time.Duration(set.Wanted()) * turnLength
}

// hasTurn keeps the pods of a canceled scale-in from all finding it safe to restart at once.
func (p *PreStop) hasTurn(set *StatefulSet) bool {
	if set == nil {
		return true
	}
	elapsed := time.Duration(time.Now().UnixNano())%p.round(set) - time.Duration(p.Ordinal)*turnLength
	return elapsed >= 0 && elapsed < turnLength/3
}
