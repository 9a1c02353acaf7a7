package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// If a whole copy does not fit, or the primary is corrupt too, a repair patches the damaged slots:
//
//	copy the readable ones, and fetch the others        the link streams and acknowledges
//	wait until the store's log covers the copies
//	suspend the link, swap the copies in, and replay the log over them
//
// The log is not modified, so the store is a complete copy at every instant. If the patch does not
// fit either, the repair resyncs in place (inplace.go).

// ErrNoIntactCopy indicates that a repair has failed because the primary is corrupt too.
var ErrNoIntactCopy = errors.New("replication: the primary is corrupt too")

var errInPlaceStops = errors.New("a repair in place would suspend the acknowledgements that replication-acks requires; " +
	"add space, or accept that with CAIRN.SCRUB REPAIR")

// retireTimeout limits the wait for the engine to rewrite the intact parts of patched files.
const retireTimeout = 5 * time.Minute

// blameCorruption marks an error that the primary's corruption has caused. All releases send it as
// text.
func blameCorruption(err error) error {
	if errors.Is(err, errRemote) && strings.Contains(err.Error(), engine.ErrCorrupt.Error()) {
		return fmt.Errorf("%w: %w", ErrNoIntactCopy, err)
	}
	return err
}

// runByRanges repairs the store after a whole copy has failed with cause.
func (r *storeRepair) runByRanges(ctx context.Context, cause error, mustStream bool) error {
	err := cause
	if len(r.store.DamagedRanges()) > 0 && !r.store.MayFailToReopen() && !r.l.m.differs() {
		err = r.withRanges(ctx, func(s *rangeSource) error { return r.patch(ctx, s) })
		if r.l.m.discardStaged(ctx); err == nil {
			r.awaitRetired(ctx)
		}
	}
	if isNoSpace(cause) && (isNoSpace(err) || errors.Is(err, errLinkStalled)) && r.store == r.l.m.Store() {
		if mustStream && r.l.status().Up {
			return fmt.Errorf("%w; %w", cause, errInPlaceStops)
		}
		err = r.withRanges(ctx, func(s *rangeSource) error { return r.resyncInPlace(ctx, s) })
	}
	return err
}

// withRanges calls fn with a second connection to the primary.
func (r *storeRepair) withRanges(ctx context.Context, fn func(*rangeSource) error) error {
	defer r.resumeLink()
	c, err := r.l.dial(ctx)
	if err != nil {
		return err
	}
	defer c.conn.Close()
	defer context.AfterFunc(ctx, func() { _ = c.conn.Close() })()
	if err := c.requestCopy(modeRanges); err != nil {
		return err
	}
	r.progress = progress{}
	source, stop := c.newRangeSource(ctx, &r.progress, r.reportProgress)
	defer stop()
	return blameCorruption(fn(source))
}

func (r *storeRepair) resyncInPlace(ctx context.Context, source *rangeSource) error {
	resync := inPlace{l: r.l, source: source}
	if err := resync.measure(ctx); err != nil {
		return err
	}
	return resync.run(ctx, func() error {
		if err := errors.Join(r.suspendLink(ctx), source.call(opHold, 0)); err != nil {
			return err
		}
		if own := r.store.Log(); wal.CommonPoint(source.at.terms, source.at.end, own.Terms(), own.End()) < own.End() {
			return errOtherHistory
		}
		return nil
	})
}

func (r *storeRepair) patch(ctx context.Context, source *rangeSource) error {
	m := r.l.m
	// This reads the whole store, so no log is held yet. It may find more damage.
	if err := checkReopens(ctx, r.store); err != nil {
		return err
	}
	damaged := r.store.DamagedRanges()
	if err := r.checkPatchSpace(ctx, damaged); err != nil {
		return err
	}
	unreadable, err := r.store.UnreadableSlots(ctx, damaged)
	if err != nil {
		return err
	}
	from := r.store.Published()
	hold, err := r.store.HoldLog(from, engine.ForRepair, nil)
	if err != nil {
		return err
	}
	defer hold.Release()
	patch := r.store.NewPatch()
	for _, slots := range damaged {
		if err := r.stage(ctx, patch, source, slots, unreadable); err != nil {
			return err
		}
	}
	if err := r.awaitPosition(ctx, source.at); err != nil {
		return err
	}
	if mayFailToReopen(ctx, r.store) { // the fetch may have taken long
		return errMayNotReopen
	}
	until := r.store.End()
	if err := r.suspendLink(ctx); err != nil {
		return err
	}
	defer m.primarySynced.Store(m.primarySynced.Load()) // the history is unchanged
	err = m.pause.run(ctx, nil, func() error {
		return m.replace(ctx, func(dir string, o engine.Options) error { return patch.Apply(dir, o, from, until) })
	})
	if err == nil {
		m.notice("replication: replaced the damaged slots", "fetched", len(unreadable), "bytes", r.progress.done.Load())
	}
	return err
}

func (r *storeRepair) checkPatchSpace(ctx context.Context, damaged []engine.SlotRange) error {
	r.l.m.discardStaged(ctx)
	own, err := r.store.Footprint()
	if err != nil {
		return err
	}
	size, need := storeSize{own.Slots, own.Files + own.Unflushed}, int64(0)
	for _, slots := range damaged {
		need += size.of(slots)
	}
	_, reserve := r.store.DiskSpace()
	return r.l.m.checkSpace("a repair", uint64(size.copyRatio()*float64(need))+reserve)
}

// stage adds a range to the patch. It fetches only the unreadable slots, because the ranges of a
// damaged blob file are wide, and may include the primary's damage.
func (r *storeRepair) stage(ctx context.Context, patch *engine.Patch, source *rangeSource, slots engine.SlotRange, unreadable []uint16) error {
	remote := func(slot uint16) bool {
		_, found := slices.BinarySearch(unreadable, slot)
		return found
	}
	in, out := io.Pipe()
	staged := make(chan error, 1)
	go func() {
		err := patch.Add(ctx, slots, in)
		_ = in.CloseWithError(err)
		staged <- err
	}()
	var err error
	for run := slots; run.First <= slots.Last && err == nil; run.First = run.Last + 1 {
		for run.Last = run.First; run.Last < slots.Last && remote(run.Last+1) == remote(run.First); {
			run.Last++
		}
		if remote(run.First) {
			_, err = io.Copy(out, source.copyRange(run, func() error { return nil }))
		} else {
			err = r.store.CopyRange(ctx, run, out)
		}
	}
	_ = out.CloseWithError(noEOF(err))
	return <-staged
}

var errLinkStalled = errors.New("replication: the link does not deliver the log that the fetched slots need")

// awaitPosition waits until the store's log includes a position of the primary, if it has sent one.
func (r *storeRepair) awaitPosition(ctx context.Context, at position) error {
	log := r.store.Log()
	for end, since := log.End(), time.Now(); log.End() < at.end; {
		if log.End() > end {
			end, since = log.End(), time.Now()
		} else if time.Since(since) > r.l.m.timeout() {
			return errLinkStalled
		}
		if err := wake.Sleep(ctx, behindPoll); err != nil {
			return err
		}
	}
	if wal.CommonPoint(at.terms, at.end, log.Terms(), log.End()) < at.end {
		return errOtherHistory
	}
	return nil
}

// awaitRetired waits while patched files are still in use, so that they cause no second repair.
func (r *storeRepair) awaitRetired(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, retireTimeout)
	defer cancel()
	for r.l.m.Store().RetiresDamage() && wake.Sleep(ctx, ackPeriod) == nil {
	}
}
