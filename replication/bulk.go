package replication

import (
	"context"
	"slices"
	"sort"
	"time"

	"github.com/cairndb/cairn/engine"
)

// A replica that cannot keep up leaves the in-sync set, so that it does not throttle the clients.
// A bulk load throttles itself instead: it waits for the replicas before they lag enough to leave.

const (
	// paceLag is the lag at which a bulk load waits.
	paceLag = MaxLag / 4
	// paceWindow limits the log that a replica may lack, in bytes. A time alone would not suffice:
	// a replica that is k times slower than its primary needs k times paceLag to catch up.
	paceWindow = 4 << 20
)

// PaceTarget returns the offset that the in-sync replicas must have at the level Stable before a
// bulk load continues, if the log ends at end.
func (a *Acks) PaceTarget(end engine.Offset) engine.Offset {
	a.mu.Lock()
	defer a.mu.Unlock()
	target, now := end-min(end, paceWindow), time.Now()
	if old := sort.Search(len(a.samples), func(i int) bool { return now.Sub(a.samples[i].at) < paceLag }); old > 0 {
		target = max(target, a.samples[old-1].end)
	}
	if !a.inSyncHave(end-min(end, paceWindow/2), Stable) { // so that the next call need not wait
		a.requestOnce(Stable)
	}
	return target
}

// InSyncHave reports whether WaitInSync would return immediately.
func (a *Acks) InSyncHave(off engine.Offset, level Level) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.inSyncHave(off, level)
}

// WaitInSync blocks until each awaited replica has the log up to off or has left the in-sync set,
// or ctx ends. A replica leaves only if it lacks an offset that a reply has asked for; see Release.
func (a *Acks) WaitInSync(ctx context.Context, off engine.Offset, level Level) error {
	return a.await(ctx, &ackWaiter{off: off, level: level, inSync: true})
}

// inSyncHave is InSyncHave for a caller that holds mu.
func (a *Acks) inSyncHave(off engine.Offset, level Level) bool {
	return a.rule.AnyLag || !slices.ContainsFunc(a.rule.Wait, func(id string) bool {
		if a.replicas[id] == nil { // it can confirm nothing more, and stays in the set at Stable
			return a.position(id)[min(level, Stable)] < off
		}
		return a.position(id)[level] < off
	})
}

// Awaited returns the number of replicas that WaitInSync waits for.
func (a *Acks) Awaited() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.rule.AnyLag {
		return 0
	}
	return len(a.rule.Wait)
}
