// Package reconciler keeps a cluster at a lifecycle.Goal, for "cairn cluster reconcile --watch". On
// Kubernetes, it also maintains the pods and volumes. The cluster never depends on it to serve.
package reconciler

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/lifecycle"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// The pauses between rounds while the goal is reached, and while it is not.
	idleInterval = 5 * time.Second
	busyInterval = time.Second
	// returnWait is how long a leaving node that is down may take to return. Unlike a lost node, one
	// that returns is erased, so its volume can be used again.
	returnWait = 2 * time.Minute
)

// errRolling means that the cluster is at the goal, but that more pods will restart. A rollout that
// is stuck has an unavailable pod, which causes another error.
var errRolling = errors.New("a rolling update is in progress")

// Reconciler executes the plans of an Operator, without asking.
type Reconciler struct {
	Operator *lifecycle.Operator
	Goal     lifecycle.Goal
	Log      *slog.Logger
	Release  *Release // nil outside Kubernetes

	// reached is set while the cluster is at the goal, and blocked while no step is possible.
	reached, blocked atomic.Bool
	// complete is set once everything has been at the goal. It is never cleared, so that a later
	// failure of a node does not also make the reconciler's pod unready.
	complete atomic.Bool
	failing  bool // the last plan failed
}

// Run reconciles until ctx is done.
func (r *Reconciler) Run(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	if r.Release != nil {
		// A step can take hours, and may need a pod or a larger volume in order to finish.
		background.Go(func() { r.repeat(ctx, r.maintainRelease) })
	}
	unblocked := time.Now()
	r.repeat(ctx, func(ctx context.Context) (string, error) {
		goal := r.Goal
		goal.AwaitLeaving = time.Since(unblocked) < returnWait
		result, err := r.round(ctx, goal)
		if r.blocked.Store(err != nil && !errors.Is(err, errRolling)); !r.blocked.Load() {
			unblocked = time.Now()
		}
		return result, err
	})
}

// repeat calls round until ctx is done, and logs each outcome that differs from the previous one.
func (r *Reconciler) repeat(ctx context.Context, round func(context.Context) (string, error)) {
	for previous := ""; ctx.Err() == nil; {
		outcome, err := round(ctx)
		if err != nil {
			outcome = err.Error()
		}
		switch {
		case outcome == previous || outcome == "" || ctx.Err() != nil:
		case err != nil:
			r.Log.Warn("waiting", "reason", outcome)
		default:
			r.Log.Info("done", "result", outcome)
		}
		previous = outcome
		pause := busyInterval
		if r.converged() {
			r.complete.Store(true)
			pause = idleInterval
		}
		wake.Sleep(ctx, pause)
	}
}

func (r *Reconciler) converged() bool {
	return r.reached.Load() && (r.Release == nil || r.Release.current.Load())
}

// round executes the next plan, and returns its result.
func (r *Reconciler) round(ctx context.Context, goal lifecycle.Goal) (string, error) {
	p, err := r.plan(ctx, goal)
	if r.reached.Store(err == nil && len(p.Steps) == 0); err != nil {
		return "", err
	}
	// After a failed step, blocked stays set until a plan succeeds, so that retries do not hide it.
	r.blocked.Store(r.failing)
	err = r.Operator.Execute(ctx, p)
	r.failing = err != nil
	return strings.Join(append(p.Warnings, p.Result), " "), err
}

func (r *Reconciler) plan(ctx context.Context, goal lifecycle.Goal) (*lifecycle.Plan, error) {
	if r.Release == nil {
		return r.Operator.Reconcile(ctx, goal)
	}
	set, err := r.statefulSet(ctx)
	if err != nil {
		return nil, err
	}
	// A shard that has lent its only replica would be unavailable during its primary's restart.
	goal.KeepPlacement = goal.KeepPlacement || set.Rolling()
	p, err := r.Operator.Reconcile(ctx, r.managed(goal))
	if err == nil && len(p.Steps) == 0 && set.Rolling() {
		return nil, errRolling
	}
	return p, err
}
