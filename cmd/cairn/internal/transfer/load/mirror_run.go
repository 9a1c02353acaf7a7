package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// checkpointInterval determines how soon an idle mirror can confirm that it is complete.
	checkpointInterval = 100 * time.Millisecond
	saveInterval       = time.Second
)

// mirrorRun applies the feed with one Loader. A checkpoint becomes Mirror.applied when the target
// has answered the commands before it, and Mirror.saved when they are durable.
//
// Unless noted, its fields belong to the goroutine that receives the events.
type mirrorRun struct {
	*Mirror
	l  *Loader
	wg sync.WaitGroup
	eventWriter

	began     time.Time
	processes string // see mirrorState
	// unswept has the slots that need a sweep, and sweeping those of the sweep in progress.
	unswept, sweeping slotmap.Set
	diverged          bool
	// resynced is when the latest resync was seen to be incomplete.
	resynced time.Time

	stale    staleQueue    // safe for concurrent use
	polled   stalePoll     // the latest call of takeStale
	advanced chan struct{} // signals a new Mirror.applied
}

func newMirrorRun(m *Mirror, l *Loader, s mirrorState) *mirrorRun {
	r := &mirrorRun{Mirror: m, l: l, began: time.Now(), processes: s.Processes, diverged: s.Diverged, advanced: make(chan struct{}, 1)}
	r.eventWriter = newEventWriter(l, &r.stale)
	for _, slots := range s.Unswept {
		r.unswept.AddRange(slotmap.Range{First: slots[0], Last: slots[1]})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied, m.stale, m.epoch = m.saved, &r.stale, m.epoch+1
	m.applied.Copying = true
	return r
}

// takeStale implements changes.Options.Stale.
func (r *mirrorRun) takeStale(room int) (keys []changes.Key) {
	keys, r.polled = r.stale.take(room)
	return keys
}

// apply handles an event of the feed.
func (r *mirrorRun) apply(e *changes.Event) error {
	switch e.Op {
	case changes.OpCheckpoint:
		return r.checkpoint(e)
	case changes.OpResynced:
		return nil
	case changes.OpResync:
		if r.inUse != nil && r.inUse() {
			return remote.Permanent(errTargetInUse)
		}
		r.unswept.AddRange(e.Slots)
		r.diverged = r.diverged || e.Reason == changes.ReasonDiverged
		r.mu.Lock()
		r.epoch++
		r.applied.Copying = true
		r.mu.Unlock()
	default:
		// A key with an ambiguous name has not been copied, and its deletion is the remedy.
		if name := recordOf(e).Key; !r.Scope.Selects(name) || e.Op == changes.OpDelete && r.Scope.Check(name) != nil {
			return nil
		}
	}
	if r.activity.Add(1); r.observe != nil {
		r.observe(e)
	}
	if e.Op == changes.OpResync {
		return nil
	}
	return r.write(e)
}

func (r *mirrorRun) checkpoint(e *changes.Event) error {
	if err := rejection(r.l); err != nil {
		return err
	}
	if err := r.manageSweep(e.Resyncing); err != nil {
		return err
	}
	s := mirrorState{Cursor: e.Cursor, Diverged: r.diverged, Processes: r.processes}
	for _, slots := range slotmap.Union(&r.unswept, &r.sweeping).Ranges() {
		s.Unswept = append(s.Unswept, [2]uint16{slots.First, slots.Last})
	}
	p := MirrorProgress{Cursor: e.Cursor, lag: e.Lag, waiting: e.Waiting}
	r.replaying = r.replaying && !e.CompleteUntil.After(r.began)
	if e.Resyncing || len(s.Unswept) > 0 {
		r.resynced = time.Now()
	} else {
		p.CompleteUntil, p.Consistent = e.CompleteUntil, e.Consistent
	}
	polled, resynced := r.polled, r.resynced
	return r.l.afterReplies(func() {
		if r.stale.invalidates(polled) {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if p.CompleteUntil.Before(r.applied.CompleteUntil) {
			p.CompleteUntil = r.applied.CompleteUntil
		}
		p.Copying = !p.CompleteUntil.After(resynced)
		r.applied, r.appliedState = p, s
		select {
		case r.advanced <- struct{}{}:
		default:
		}
	})
}

// keepSaving saves the applied progress until the loader ends or fails.
func (r *mirrorRun) keepSaving() error {
	ctx := r.l.ctx
	var savedAt time.Time
	confirmed := int64(-1) // the loader's count of commands before the last confirmation
	for {
		select {
		case <-r.advanced:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		r.mu.Lock()
		p, state, awaited := r.applied, r.appliedState, r.waiters.Load() > 0 && r.applied.CompleteUntil.After(r.saved.CompleteUntil)
		r.mu.Unlock()
		if !awaited && time.Since(savedAt) < saveInterval {
			continue
		}
		savedAt, p.State = time.Now(), state.String()
		loaded := r.l.loaded.Load()
		err := cmp.Or(rejection(r.l), r.l.checkGuards())
		if err == nil && loaded != confirmed {
			err, confirmed = r.confirm(ctx), loaded
		}
		if err == nil && r.Save != nil {
			err = remote.Permanent(r.Save(ctx, p))
		}
		if err != nil {
			return err
		}
		r.mu.Lock()
		r.saved = p
		r.mu.Unlock()
	}
}

// confirm waits until the answered commands are durable on the nodes that have executed them.
func (r *mirrorRun) confirm(ctx context.Context) error {
	if r.l.rdbVersion == 0 {
		if err := r.l.awaitDurable(ctx); err != nil {
			return errors.New(err.Error()) // a failover explains even a reply that is final
		}
	}
	now, err := r.l.currentOwners(ctx)
	if err != nil {
		return err
	}
	if before := r.l.Primaries(); !slices.Equal(slices.Sorted(slices.Values(before)), slices.Sorted(slices.Values(now))) {
		return fmt.Errorf("the target's primaries have changed from %v to %v", before, now)
	}
	return r.l.checkGuards()
}

// slotsOf converts a set to the form of a topology.
func slotsOf(set *slotmap.Set) *wire.Shard {
	slots := new(wire.Shard)
	for _, r := range set.Ranges() {
		slots.Ranges = append(slots.Ranges, [2]int{int(r.First), int(r.Last)})
	}
	return slots
}
