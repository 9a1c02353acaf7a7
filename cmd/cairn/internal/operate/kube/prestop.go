package kube

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// Node is the state of the node in a terminating pod. The zero value is a member of the cluster.
type Node struct {
	Unjoined  bool
	Forgotten bool // removed, but not yet erased
	Hung      bool
}

// StopCheck describes what stopping the node would do to its cluster.
type StopCheck struct {
	RunID   string   // of the node's process
	Running []string // the run IDs of the other nodes that respond
	Risk    error    // nil if the cluster can spare the node
	Last    bool     // the node's shard has other members, and none of them runs
}

const (
	preStopPoll = 2 * time.Second
	// eraseWait is how long a forgotten node waits for the reconciler to erase it.
	eraseWait = 30 * time.Second
	// hangWait replaces the liveness probe, which the kubelet stops for a terminating pod.
	hangWait = 3 * time.Minute
	// stagger separates pods that cannot reach the Lease. It exceeds the usual time from a check
	// until the node has stopped responding.
	stagger = 15 * time.Second
)

// PreStop decides when a terminating pod may stop. Kubernetes deletes surplus pods as soon as the
// StatefulSet shrinks, so this hook is what keeps them serving until they are drained. It does not
// depend on the reconciler.
type PreStop struct {
	Ordinal int
	// Wait limits the wait for a degraded cluster. Only the pod's grace period limits the wait for
	// a drain, for a turn, and for a second pod of the shard.
	Wait        time.Duration
	StatefulSet func(context.Context) (*StatefulSet, error)
	Node        func(context.Context) Node
	// ServiceDeleted reports whether DNS denies that the headless Service exists.
	ServiceDeleted func(context.Context) bool
	Check          func(context.Context) StopCheck
	Turns          Turns
}

// ErrHung means that the node has stopped responding, and may not react to SIGTERM either.
var ErrHung = errors.New("the node does not respond")

// Run returns when the pod may stop, or with the reason why it should not after Wait.
func (p *PreStop) Run(ctx context.Context) error {
	var set *StatefulSet // the last one read; it stays valid while the API is unavailable
	var queue waiter
	var forgotten time.Duration
	responded := time.Now()
	for {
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
			queue = waiter{}
		default:
			if done, err := p.tryToStop(ctx, &queue, err); done {
				return err
			}
		}
		if err := wake.Sleep(ctx, preStopPoll); err != nil {
			return err
		}
	}
}

// waiter is the state of a pod that waits to restart.
type waiter struct {
	turn  string    // the last version of the Lease
	since time.Time // the start of PreStop.Wait
	known StopCheck // the last check that the node has answered
}

// tryToStop reports whether the pod may stop now and, if so, the risk that it takes. setErr is set
// if it is unknown whether the pod will restart.
func (p *PreStop) tryToStop(ctx context.Context, w *waiter, setErr error) (done bool, risk error) {
	// The Lease is read first, so Take fails if any pod was allowed to stop during the check.
	turn, turnErr := p.Turns.Current(ctx)
	check := p.Check(ctx)
	if check.RunID != "" {
		w.known = check
	}
	keepsShardAlive := w.known.Last && !p.ServiceDeleted(ctx)
	newTurn := turnErr == nil && turn.Metadata.ResourceVersion != w.turn
	if newTurn {
		w.turn = turn.Metadata.ResourceVersion
	}
	if newTurn || keepsShardAlive || w.since.IsZero() { // every pod gets Wait to return, and to sync
		w.since = time.Now()
	}
	risk = errors.Join(setErr, check.Risk)
	// A rollback to a chart without the Lease deletes it, and must not wait for it.
	if !hasStatus(turnErr, http.StatusNotFound, http.StatusForbidden) {
		risk = errors.Join(risk, turnErr)
	}
	var wait time.Duration
	if risk != nil {
		wait = p.Wait
	}
	anotherIsStopping := turnErr == nil && slices.Contains(w.known.Running, turn.Spec.HolderIdentity)
	if keepsShardAlive || anotherIsStopping || time.Since(w.since) < wait {
		return false, nil
	}
	if turnErr == nil {
		if turnErr = p.Turns.Take(ctx, turn, w.known.RunID); turnErr == nil || hasStatus(turnErr, http.StatusConflict) {
			return turnErr == nil, risk
		}
		wait, risk = p.Wait, errors.Join(risk, turnErr)
	}
	return time.Since(w.since) >= wait+time.Duration(p.Ordinal)*stagger, risk
}
