package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// A replica without room for two stores resyncs in place:
//
//	check that every step will fit, and have the primary verify all its files
//	set the store aside; the node now runs an empty one, and is no copy of its shard
//	for the store-wide data, and then for each range of slots:
//	    fetch a copy, sync and verify it, and atomically swap it for the old data
//	    apply the primary's log up to the copy's end, to everything replaced so far
//	install the store as after a full sync
//
// After each step, the replaced data has its exact state at one offset: a copy is never older than
// the previous step's offset, and their replay is idempotent. The primary therefore holds only
// the log of one step, and any primary with that history can continue the resync. With another
// history it starts again from the first step. Each slot has an old or a new copy throughout.

// setAsideFlushTimeout limits the wait for a flush, which Pebble retries while the disk is full.
const setAsideFlushTimeout = time.Minute

// inPlace is one attempt at a resync in place. Its caller has claimed l.staging.
type inPlace struct {
	l       *link
	source  *rangeSource
	primary storeSize
	state   *resyncState // nil until the store is set aside
	store   *engine.Resync
}

func (r *inPlace) free() int64 {
	u, _ := r.l.m.o.FS.GetDiskUsage(r.l.m.o.Dir)
	return int64(u.AvailBytes)
}

// freeWithoutLog returns the free space once an empty log has replaced the store's.
func (r *inPlace) freeWithoutLog(own engine.Footprint) int64 {
	return r.free() + max(own.Log-2*r.l.m.o.LogSegmentBytes, 0)
}

// spare returns the free space that the new store needs.
func (r *inPlace) spare() int64 {
	_, reserve := r.l.m.Store().DiskSpace()
	return max(int64(reserve+reserve/4), r.l.m.o.LogSegmentBytes)
}

// measure fetches the primary's size. Unless the resync has begun, it fails if that store would
// leave the disk nearly full.
func (r *inPlace) measure(ctx context.Context) (err error) {
	m := r.l.m
	m.discardStaged(ctx)
	if r.primary, err = r.source.sizes(); err != nil || r.state != nil {
		return err
	}
	own, err := m.Store().Footprint()
	need, room := r.primary.compacted()+r.spare(), r.freeWithoutLog(own)+own.Files
	if err == nil && need > room {
		err = fmt.Errorf("%w for a full sync, even in place: %d MiB usable, %d MiB needed", errNoSpace, room>>20, need>>20+1)
	}
	return err
}

// run performs or continues the resync after measure. It calls stopStream before it sets the store
// aside.
func (r *inPlace) run(ctx context.Context, stopStream func() error) error {
	m, began := r.l.m, time.Now()
	if r.state == nil {
		if err := r.prepare(ctx); err != nil {
			return err
		}
		if err := stopStream(); err != nil {
			return err
		}
	}
	r.l.showSync(r.source.f.progress)
	defer r.l.showSync(nil)
	if m.Store().Resyncing() == nil {
		if err := m.pause.run(ctx, nil, func() error { return r.setAside(ctx) }); err != nil {
			return err
		}
	}
	if err := r.replaceAll(ctx); err != nil {
		return err
	}
	if err := m.pause.run(ctx, nil, func() error { return r.l.verifyAndInstall(ctx) }); err != nil {
		return err
	}
	m.notice("replication: in-place resync is complete", "bytes", r.source.f.progress.done.Load(), "took", time.Since(began))
	return nil
}

// prepare checks everything that could prevent the resync from completing, and sets r.state.
func (r *inPlace) prepare(ctx context.Context) error {
	store := r.l.m.Store()
	if store.MayFailToReopen() {
		return fmt.Errorf("%w for a second store, and this one is too damaged to be replaced in place", errNoSpace)
	}
	if err := r.flush(ctx); err != nil {
		return err
	}
	own, err := store.Footprint()
	unreadable, errRead := store.UnreadableSlots(ctx, store.DamagedRanges())
	if err := errors.Join(err, errRead); err != nil {
		return err
	}
	r.state = &resyncState{Sizes: own.Slots, Settled: r.l.m.loadSettled(store)}
	for _, slot := range unreadable {
		r.state.Unreadable.Add(slot)
	}
	if err := r.planner(own, r.freeWithoutLog(own)).check(); err != nil {
		return err
	}
	if !hasData(store) { // no copy is given up
		return nil
	}
	if err := r.source.call(opVerify, 0); err != nil {
		return err
	}
	return checkReopens(ctx, store)
}

func (r *inPlace) planner(own engine.Footprint, free int64) *rangePlanner {
	return &rangePlanner{
		own: storeSize{r.state.Sizes, own.Files}, primary: r.primary, free: free, rewrite: own.Rewrite,
		done: r.state.Done, unreadable: r.state.Unreadable,
	}
}

func (r *inPlace) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, setAsideFlushTimeout)
	defer cancel()
	store := r.l.m.Store()
	err := store.Flush(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = cmp.Or(store.Health().Unwritable, err)
	}
	if err != nil {
		return fmt.Errorf("replication: flushing the store for an in-place resync: %w", err)
	}
	return nil
}

func (r *inPlace) setAside(ctx context.Context) error {
	m := r.l.m
	if err := errors.Join(r.flush(ctx), r.source.call(opHold, 0), ctx.Err()); err != nil {
		return err
	}
	if hasData(m.Store()) {
		m.o.Logger.Warn("replication: no room for a second store; resyncing in place, and this node is not a usable copy until that is complete")
	}
	r.adoptHistory()
	r.l.saveSource()
	r.l.resetFreshness()
	old := m.Store()
	filling := m.filling.Swap(true) // set before the empty store is used
	err := m.replace(ctx, func(dir string, o engine.Options) error { return engine.SetAside(dir, o, r.state.encode()) })
	if m.Store().Resyncing() == nil {
		m.filling.Store(filling)
		if m.Store() != old { // otherwise it has failed to reopen, and resync/ may be the only copy
			m.discardResync()
		}
	} else if m.o.OnSetAside != nil {
		m.o.OnSetAside()
	}
	return err
}

// adoptHistory records that the store may contain the primary's writes up to its last position.
func (r *inPlace) adoptHistory() {
	s := r.state
	s.Reach, s.Terms = r.source.at.end, r.source.at.terms
	if shard, _ := r.l.m.shard(); shard != s.Shard && s.Shard != "" {
		s.Settled = 0
	}
	s.Shard, _ = r.l.m.shard()
}

// replaceAll performs the remaining steps, and stages the result for installation.
func (r *inPlace) replaceAll(ctx context.Context) (err error) {
	if r.store, err = r.l.m.Store().OpenResync(ctx); err != nil {
		return err
	}
	defer r.store.Close() // Stage reports the error that matters
	if err := r.resume(ctx); err != nil {
		return err
	}
	if err := r.replace(ctx, engine.SlotRange{First: engine.StoreWide, Last: engine.StoreWide}); err != nil {
		return err
	}
	r.l.saveSource()
	p, progress := r.planner(r.store.Footprint(), r.free()), r.source.f.progress
	progress.total.Store(sum(r.primary.slots))
	for _, done := range p.done.Ranges() {
		progress.reused.Add(r.primary.of(engine.SlotRange(done)))
	}
	for _, s := range p.steps() {
		if err := r.step(ctx, s, p.headroom()); err != nil {
			return err
		}
	}
	if err := r.reclaim(ctx, r.spare()); err != nil {
		return err
	}
	at := r.source.at
	return r.store.Stage(wal.Start{Offset: at.end, Link: at.link, Terms: at.terms})
}

// resume holds the log that the replaced slots lack. If it is gone or would not fit, they are
// replaced again instead.
func (r *inPlace) resume(ctx context.Context) error {
	if err := r.source.call(opHold, r.state.Applied); err != nil {
		return err
	}
	if r.source.at.start == r.state.Applied {
		if err := r.reclaim(ctx, r.logSpace()); err != nil || r.free() >= r.logSpace() {
			return err
		}
	}
	r.state.restart()
	return r.source.call(opHold, 0)
}

// logSpace returns the disk space for applying and compacting the held log.
func (r *inPlace) logSpace() int64 { return 2 * int64(r.source.at.end-r.source.at.start) }

// reclaim tries to make this many bytes free.
func (r *inPlace) reclaim(ctx context.Context, bytes int64) error {
	return r.store.Reclaim(ctx, func() bool { return r.free() >= bytes })
}

func (r *inPlace) step(ctx context.Context, s rangeStep, headroom int64) error {
	err := r.reclaim(ctx, 2*s.takes+headroom)
	if err := errors.Join(err, s.check(r.free(), 0)); err != nil {
		return err
	}
	for margin := uint16(1); ; margin *= 4 {
		if err := r.source.call(opHold, r.state.Applied); err != nil {
			return err
		}
		if r.source.at.start != r.state.Applied {
			return errors.New("replication: the primary no longer has the log that the in-place resync needs")
		}
		if err := r.replace(ctx, s.SlotRange); !errors.Is(err, engine.ErrDamagedEdge) || margin > engine.PartitionSlots {
			return err
		}
		s.First, s.Last = s.First-min(margin, s.First), min(s.Last+margin, keys.Slots-1)
	}
}

// replace replaces one range, and brings all replaced data to the same offset.
func (r *inPlace) replace(ctx context.Context, slots engine.SlotRange) error {
	s, from := r.state, r.source.at.start
	// Reach must cover the copy before the store contains it.
	in := r.source.copyRange(slots, func() error {
		r.adoptHistory()
		return r.store.SaveProgress(s.encode())
	})
	if err := r.store.Replace(ctx, slots, in); err != nil {
		return err
	}
	if slots.First != engine.StoreWide {
		s.Done.AddRange(slotmap.Range(slots))
		copy(s.Sizes[slots.First:], r.primary.slots[slots.First:slots.Last+1])
	}
	if err := r.reclaim(ctx, r.logSpace()); err != nil {
		return err
	}
	if err := r.source.records(from, func(v *wal.Verbatim) error { return r.store.Apply(v, s.Done.Has) }); err != nil {
		return err
	}
	s.Applied = s.Reach
	return r.store.SaveProgress(s.encode())
}
