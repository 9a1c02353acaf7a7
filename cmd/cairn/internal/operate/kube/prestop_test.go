package kube

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/bubble"
)

func statefulSet(wanted, replicas int) *StatefulSet {
	s := new(StatefulSet)
	s.Metadata.Annotations, s.Spec.Replicas = map[string]string{podsAnnotation: strconv.Itoa(wanted)}, replicas
	return s
}

// world is what a hook observes.
type world struct {
	set         *StatefulSet
	api, unsafe error
	uninstalled bool
	node        Node
}

// stopTime returns when a pod stops, in virtual time, if the world changes after an hour.
func stopTime(t *testing.T, ordinal int, before, after world) (elapsed time.Duration) {
	bubble.Test(t, func(t *testing.T) {
		start := time.Now()
		now := func() world {
			if time.Since(start) < time.Hour {
				return before
			}
			return after
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		_ = (&PreStop{
			Ordinal: ordinal, Wait: 5 * time.Minute,
			StatefulSet:    func(context.Context) (*StatefulSet, error) { return now().set, now().api },
			Node:           func(context.Context) Node { return now().node },
			ServiceDeleted: func(context.Context) bool { return now().uninstalled },
			SafeToStop:     func(context.Context) error { return now().unsafe },
		}).Run(ctx)
		elapsed = time.Since(start)
	})
	return elapsed
}

func TestPreStop(t *testing.T) {
	failure, kept, surplus := errors.New("failure"), statefulSet(4, 4), statefulSet(3, 3)
	for name, c := range map[string]struct {
		before, after world
		minutes       int
	}{
		"restart":                 {before: world{set: kept}},
		"unsafe restart":          {before: world{set: kept, unsafe: failure}, minutes: 5},
		"API unavailable":         {before: world{api: failure}, minutes: 5},
		"uninstalled":             {before: world{api: &statusError{code: http.StatusNotFound}, uninstalled: true, unsafe: failure}},
		"all pods stopped":        {before: world{set: statefulSet(4, 0), unsafe: failure}},
		"drained":                 {world{set: surplus}, world{set: surplus, node: Node{Unjoined: true}}, 60},
		"removed but not erased":  {world{set: surplus}, world{set: surplus, node: Node{Forgotten: true}}, 60},
		"uninstalled meanwhile":   {world{set: surplus}, world{api: &statusError{code: http.StatusForbidden}, uninstalled: true}, 60},
		"token expires meanwhile": {world{set: surplus}, world{api: &statusError{code: http.StatusUnauthorized}}, 120},
		"hangs meanwhile":         {world{set: surplus}, world{set: surplus, node: Node{Hung: true}}, 63},
		"scale-in canceled":       {world{set: surplus}, world{set: kept}, 60},
		"API fails meanwhile":     {world{set: surplus}, world{api: failure}, 120},
		"other pod brought back":  {world{set: surplus}, world{set: statefulSet(3, 5)}, 120},
		"kubectl scale":           {world{set: statefulSet(4, 2)}, world{set: statefulSet(4, 2)}, 120},
	} {
		if got := stopTime(t, 3, c.before, c.after); int(got.Minutes()) != c.minutes {
			t.Errorf("%s: the pod stops after %v, want %d minutes", name, got, c.minutes)
		}
	}
}

func TestCanceledScaleInRestartsPodsInTurn(t *testing.T) {
	before, after := world{set: statefulSet(2, 2)}, world{set: statefulSet(4, 4)}
	if a, b := stopTime(t, 2, before, after), stopTime(t, 3, before, after); (a - b).Abs() < turnLength/2 {
		t.Errorf("the pods stop after %v and %v", a, b)
	}
}
