package kube

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/wake"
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
	lease       error
	uninstalled bool
	last        bool
	silent      bool // the node does not answer the check
	node        Node
}

func (w world) runID() string {
	if w.silent {
		return ""
	}
	return "self"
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
			Check: func(context.Context) StopCheck {
				return StopCheck{RunID: now().runID(), Risk: now().unsafe, Last: now().last}
			},
			Turns: &turns{err: before.lease},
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
		"restart":                  {before: world{set: kept}},
		"unsafe restart":           {before: world{set: kept, unsafe: failure}, minutes: 5},
		"no Lease":                 {before: world{set: kept, lease: &statusError{code: http.StatusForbidden}}},
		"the replica syncs slowly": {world{set: kept, unsafe: failure, last: true}, world{set: kept, unsafe: failure}, 64},
		"the last pod is slow":     {world{set: kept, unsafe: failure, last: true}, world{set: kept, unsafe: failure, silent: true}, 120},
		"last pod of its shard":    {world{set: kept, unsafe: failure, last: true}, world{set: kept}, 60},
		"uninstalled without API":  {before: world{api: failure, lease: failure, last: true, uninstalled: true}, minutes: 5},
		"API unavailable":          {before: world{api: failure}, minutes: 5},
		"uninstalled":              {before: world{api: &statusError{code: http.StatusNotFound}, uninstalled: true, unsafe: failure}},
		"all pods stopped":         {before: world{set: statefulSet(4, 0), unsafe: failure}},
		"drained":                  {world{set: surplus}, world{set: surplus, node: Node{Unjoined: true}}, 60},
		"removed but not erased":   {world{set: surplus}, world{set: surplus, node: Node{Forgotten: true}}, 60},
		"uninstalled meanwhile":    {world{set: surplus}, world{api: &statusError{code: http.StatusForbidden}, uninstalled: true}, 60},
		"token expires meanwhile":  {world{set: surplus}, world{api: &statusError{code: http.StatusUnauthorized}}, 120},
		"hangs meanwhile":          {world{set: surplus}, world{set: surplus, node: Node{Hung: true}}, 63},
		"scale-in canceled":        {world{set: surplus}, world{set: kept}, 60},
		"API fails meanwhile":      {world{set: surplus}, world{api: failure}, 120},
		"other pod brought back":   {world{set: surplus}, world{set: statefulSet(3, 5)}, 120},
		"kubectl scale":            {world{set: statefulSet(4, 2)}, world{set: statefulSet(4, 2)}, 120},
	} {
		if got := stopTime(t, 3, c.before, c.after); int(got.Minutes()) != c.minutes {
			t.Errorf("%s: the pod stops after %v, want %d minutes", name, got, c.minutes)
		}
	}
}

// turns is a Lease in memory.
type turns struct {
	err error

	mu      sync.Mutex
	version int
	holder  string
}

func (l *turns) Current(context.Context) (*Turn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	turn := new(Turn)
	turn.Metadata.ResourceVersion, turn.Spec.HolderIdentity = strconv.Itoa(l.version), l.holder
	return turn, l.err
}

func (l *turns) Take(_ context.Context, previous *Turn, runID string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if previous.Metadata.ResourceVersion != strconv.Itoa(l.version) {
		return &statusError{code: http.StatusConflict}
	}
	l.version, l.holder = l.version+1, runID
	return nil
}

// drainShard deletes all pods of a shard at once. Each takes exit to stop, and returns after
// absence. It returns how many pods have stopped within a day, and the most that were down
// together.
func drainShard(t *testing.T, pods int, leaseErr error, exit, absence time.Duration) (stopped, mostDown int) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		var mu sync.Mutex
		runIDs := make([]string, pods) // empty while a pod is down
		running := func() []string {
			return slices.DeleteFunc(slices.Clone(runIDs), func(id string) bool { return id == "" })
		}
		set := func(ordinal int, runID string) {
			mu.Lock()
			defer mu.Unlock()
			if runIDs[ordinal] = runID; runID == "" {
				stopped, mostDown = stopped+1, max(mostDown, pods-len(running()))
			}
		}
		check := func(self string) StopCheck {
			defer time.Sleep(100 * time.Millisecond) // the result is outdated when it arrives
			mu.Lock()
			defer mu.Unlock()
			c := StopCheck{RunID: self, Running: slices.DeleteFunc(running(), func(id string) bool { return id == self })}
			if c.Last = len(c.Running) == 0; len(c.Running) < pods-1 {
				c.Risk = errors.New("a member is down")
			}
			return c
		}
		for ordinal := range pods {
			set(ordinal, "old"+strconv.Itoa(ordinal))
		}
		lease := &turns{err: leaseErr}
		var all sync.WaitGroup
		for ordinal := range pods {
			all.Go(func() {
				_ = (&PreStop{
					Ordinal: ordinal, Wait: 5 * time.Minute, Turns: lease,
					StatefulSet:    func(context.Context) (*StatefulSet, error) { return statefulSet(pods, pods), nil },
					Node:           func(context.Context) Node { return Node{} },
					ServiceDeleted: func(context.Context) bool { return false },
					Check:          func(context.Context) StopCheck { return check("old" + strconv.Itoa(ordinal)) },
				}).Run(ctx)
				if wake.Sleep(ctx, exit) == nil {
					set(ordinal, "")
				}
				if wake.Sleep(ctx, absence) == nil {
					set(ordinal, "new"+strconv.Itoa(ordinal))
				}
			})
		}
		all.Wait()
	})
	return stopped, mostDown
}

func TestDrainNeverStopsAWholeShard(t *testing.T) {
	const never = 48 * time.Hour
	for name, c := range map[string]struct {
		pods              int
		lease             error
		exit, absence     time.Duration
		stopped, mostDown int
	}{
		"pods return":              {3, nil, time.Second, time.Minute, 3, 1},
		"the queue exceeds a wait": {5, nil, time.Second, 4 * time.Minute, 5, 1},
		"slow shutdowns":           {3, nil, 2 * time.Minute, time.Minute, 3, 1},
		"no pod returns":           {3, nil, time.Second, never, 2, 2},
		"no Lease":                 {3, errors.New("forbidden"), time.Second, never, 2, 2},
	} {
		if stopped, mostDown := drainShard(t, c.pods, c.lease, c.exit, c.absence); stopped != c.stopped || mostDown != c.mostDown {
			t.Errorf("%s: %d pods stopped and %d were down together, want %d and %d", name, stopped, mostDown, c.stopped, c.mostDown)
		}
	}
}
