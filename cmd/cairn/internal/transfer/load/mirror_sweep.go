package load

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// A resync delivers the keys that exist. To find those that the target must delete, a mirror cannot
// remember names, of which there may be billions. Instead, it sweeps: it scans the target, and asks
// the source about each key. It reports those that the source lacks as stale, so that the feed
// orders their deletion with the other changes.

var errDivergedLoss = errors.New("the source has lost most of the keys of a shard; the target keeps them (--replace discards them)")

// manageSweep ends and starts sweeps, at a checkpoint.
func (r *mirrorRun) manageSweep(resyncing bool) error {
	if r.polled.swept {
		r.stale.setSwept(false)
		r.sweeping, r.polled.swept = slotmap.Set{}, false
		r.diverged = r.diverged && r.unswept.Len() > 0
	}
	if resyncing || r.sweeping.Len() > 0 || r.unswept.Len() == 0 {
		return nil
	}
	if err := r.l.awaitAll(); err != nil { // the scan must see the keys of an abandoned step
		return err
	}
	r.sweeping, r.unswept = r.unswept, slotmap.Set{}
	slots, diverged := slotsOf(&r.sweeping), r.diverged
	r.wg.Go(func() {
		if err := r.sweep(r.l.ctx, slots, diverged); err != nil {
			r.l.cancel(err)
			return
		}
		r.stale.setSwept(true)
	})
	return nil
}

// sweep repeats sweepOnce while the source is unavailable, or slots move on the target.
func (r *mirrorRun) sweep(ctx context.Context, slots *wire.Shard, diverged bool) error {
	for reported := false; ; reported = true {
		err := r.sweepOnce(ctx, slots, diverged)
		if err == nil || ctx.Err() != nil || remote.Classify(err) == remote.Final {
			return err
		}
		if !reported {
			r.Log("repeating the search for deleted keys: %v", err)
		}
		if wake.Sleep(ctx, time.Second) != nil {
			return context.Cause(ctx)
		}
	}
}

func (r *mirrorRun) sweepOnce(ctx context.Context, slots *wire.Shard, diverged bool) error {
	addr, _, err := r.locateSource(ctx)
	if err != nil {
		return err
	}
	source := compare.NewPresence(ctx, compare.Server{Addr: addr, Dial: r.Source.Dial})
	defer source.Close()
	eachAbsent := func(fn func(db int, absent []string, scanned int) error) error {
		return r.l.scanCopy(ctx, slots, allDatabases, func(db int, names []string) error {
			r.activity.Add(1)
			absent, err := source.Absent(db, names)
			if err != nil {
				return err
			}
			return fn(db, absent, len(names))
		})
	}
	if diverged && !r.AcceptLoss {
		lost, all := 0, 0
		err := eachAbsent(func(_ int, absent []string, scanned int) error {
			lost, all = lost+len(absent), all+scanned
			return nil
		})
		if err != nil {
			return err
		}
		if 2*lost > all && lost > minLostKeys {
			return remote.Permanent(errDivergedLoss)
		}
	}
	_, before, err := r.l.locate(ctx)
	if err != nil {
		return err
	}
	err = eachAbsent(func(db int, absent []string, _ int) error { return r.stale.addAbsent(ctx, db, absent) })
	if err != nil {
		return err
	}
	_, after, err := r.l.locate(ctx)
	if err == nil && !sameSlots(&before, &after) {
		err = errors.New("slots have moved within the target")
	}
	return err
}

// minLostKeys is the number of keys that the last writes before a takeover may have created, even
// in a shard that has few others.
const minLostKeys = 100
