package replication

import (
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// The gate bounds the writes that a failover can lose. A primary *releases* an offset when it sends
// a reply that depends on the log up to there. The invariant is:
//
//	All releases that an awaited replica lacks were made within MaxLag of the first of them.
//
// The limit is 0 where that would not suffice: for a replica that lacks the start of the term,
// because each failover would add to the loss; for one that lacks a store-wide change, which no
// rollback file can hold; and for one that is shutting down.
//
// With replication-acks, an offset is released only when the replicas have it.

const (
	// MaxLag is how long a primary continues to reply after a release that an awaited replica lacks.
	MaxLag = time.Second
	// StallTimeout is how long a reply waits for a replica to catch up or to leave the in-sync set.
	StallTimeout = 5 * time.Second

	// sampleInterval is the resolution of a replica's lag, and maxSamples limits its range. Both
	// err toward a larger lag.
	sampleInterval = 50 * time.Millisecond
	maxSamples     = 256
)

// gate is the part of Acks that decides on releases. Acks.mu guards all changes.
type gate struct {
	// released is the highest released offset. It stays released if the replicas disconnect.
	released atomic.Uint64
	// closedAt is when the gate first held a reply back, by wake.Nanos, or 0 if it is open.
	closedAt atomic.Int64
	// samples covers the offsets that replies have asked for in this term, oldest first.
	samples []sample
	// floor is the offset below which a replica may not lag at all.
	floor engine.Offset
}

// sample states that no reply asked for the log between the previous sample and end before at.
type sample struct {
	end engine.Offset
	at  time.Time
}

// BeginTerm forgets all releases, whose offsets may belong to another history. The start of the
// term counts as the first one.
func (a *Acks) BeginTerm(start engine.Offset) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.released.Store(0)
	a.closedAt.Store(0)
	a.samples, a.floor = []sample{{start, time.Now()}}, start
}

// ForgetReleases subjects the offsets that were released earlier to a new replication-acks.
func (a *Acks) ForgetReleases() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.released.Store(0)
	a.closedAt.Store(0)
}

// RequireAfter allows the awaited replicas no lag until they have the record that follows end.
func (a *Acks) RequireAfter(end engine.Offset) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.floor = max(a.floor, end+1)
}

// Released reports whether off has been released. It costs one atomic load.
func (a *Acks) Released(off engine.Offset) bool { return off <= a.released.Load() }

// Release reports whether a reply that depends on the log up to off may be sent now. n is
// replication-acks. written is the end of the log that replicas can receive; nothing after it is
// recorded, because a caller's offset may belong to a store that has been replaced since.
func (a *Acks) Release(off, written engine.Offset, n int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now, upTo := time.Now(), min(off, written)
	a.sample(upTo, now)
	switch {
	case n > 0:
		upTo = a.reachedBy(n, Stable)
		a.released.Store(max(a.released.Load(), upTo))
		return off <= upTo
	case !a.isOpen(off, now):
		a.closedAt.CompareAndSwap(0, wake.Nanos())
		return false
	}
	a.released.Store(max(a.released.Load(), upTo))
	a.closedAt.Store(0)
	return true
}

// OnReleasable is like OnAcked, and calls fn when Release is expected to succeed.
func (a *Acks) OnReleasable(off engine.Offset, n int, fn func(error)) (cancel func() bool) {
	return a.register(&ackWaiter{off: off, n: n, level: Stable, gated: n == 0, fn: fn})
}

// Stalled reports whether the gate has been closed for StallTimeout.
func (a *Acks) Stalled() bool {
	at := a.closedAt.Load()
	return at != 0 && wake.Since(at) >= StallTimeout
}

// Requested returns an offset that covers all releases of this term.
func (a *Acks) Requested() (end engine.Offset, last time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.lastSample()
	return s.end, s.at
}

// Progress is a primary's knowledge of a replica, which may be disconnected.
type Progress struct {
	// Linked is set if the replica is streaming the log.
	Linked bool
	// Lacks is set if it lacks an offset that a reply has asked for. Lag is the age of the oldest.
	Lacks  bool
	Lag    time.Duration
	Synced engine.Offset
}

// Progress returns the progress of the replica with the given node ID.
func (a *Acks) Progress(id string) Progress {
	a.mu.Lock()
	defer a.mu.Unlock()
	has := a.position(id)
	p := Progress{Linked: a.replicas[id] != nil, Synced: has[Synced]}
	p.Lag, p.Lacks = a.lagAt(has[Stable], time.Now())
	return p
}

// sample records that a reply asks for off. The caller holds mu, as for the methods below.
func (a *Acks) sample(off engine.Offset, now time.Time) {
	switch last := a.lastSample(); {
	case off <= last.end:
	case now.Sub(last.at) < sampleInterval:
		a.samples[len(a.samples)-1].end = off
	default:
		if len(a.samples) == maxSamples {
			a.samples[1].at = a.samples[0].at
			a.samples = a.samples[1:]
		}
		a.samples = append(a.samples, sample{off, now})
		wake.Notify(a.watcher)
	}
}

func (a *Acks) lastSample() sample {
	if len(a.samples) == 0 {
		return sample{}
	}
	return a.samples[len(a.samples)-1]
}

// lagAt returns the lag of a replica that has the log up to has.
func (a *Acks) lagAt(has engine.Offset, now time.Time) (lag time.Duration, lacks bool) {
	i := sort.Search(len(a.samples), func(i int) bool { return a.samples[i].end > has })
	if i == len(a.samples) {
		return 0, false
	}
	return now.Sub(a.samples[i].at), true
}

// isOpen reports whether a release of off would keep the invariant.
func (a *Acks) isOpen(off engine.Offset, now time.Time) bool {
	return a.rule.AnyLag || !slices.ContainsFunc(a.rule.Wait, func(id string) bool {
		has := a.position(id)[Stable]
		if has >= off {
			return false
		}
		lag, _ := a.lagAt(has, now)
		return lag >= MaxLag || has < a.floor || slices.Contains(a.rule.Stopping, id)
	})
}

// noteOpen ends a stall. No reply would, because a stalled primary accepts no writes.
func (a *Acks) noteOpen() {
	if a.closedAt.Load() != 0 && a.isOpen(a.lastSample().end, time.Now()) {
		a.closedAt.Store(0)
	}
}
