package sweep

import (
	"bytes"
	"context"
	"encoding/binary"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/idle"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// Pebble sizes its levels without regard to a limit, so the files of a small or busy store can be
// several times as large as its data. A Bound keeps them within 1.3 times a limit:
//
//	above 1.05   it compacts the range of slots with the most data above the last level
//	above 1.17   the drainer also waits before each batch
//	+ 1/16       for one batch of the drainer
//	+ 1/16       for the output of one compaction; see lsm.Partitions
//
// The inputs of a compaction stay on disk until no iterator reads them and Pebble has deleted them.
// The next compaction waits for that deletion; otherwise the inputs of several compactions would
// accumulate.
const (
	compactAbove = 1.05
	waitAbove    = 1.17
	// minBound is the smallest size that is enforced. Below it, fixed costs dominate.
	minBound = 16 << 20
	// maxRangeBytes limits the data of one compaction in a large store. It grows with the limit up
	// to fourfold, as tables do, because those at both ends of a range are rewritten entirely.
	maxRangeBytes = 512 << 20
	// maxRangeCost is the maximum number of bytes in a range per byte above the last level.
	maxRangeCost = 16
	// maxWait limits the drainer's wait, because snapshots and iterators can pin files.
	maxWait = 10 * time.Second
	// maxDeletionWait limits the wait for a compaction's inputs to be deleted.
	maxDeletionWait = time.Second
	boundPoll       = 5 * time.Millisecond
)

// Bound limits the size of the files of a store whose data is limited.
type Bound struct {
	db     *lsm.DB
	logger *slog.Logger
	limit  func() int64
	wake   chan struct{}
	// idle is set if the last check found nothing to compact, and cleared to request another.
	idle atomic.Bool
	// pinned is the size of the replaced files that were still on disk when a wait for their
	// deletion ended. Only Run uses it.
	pinned uint64
}

// NewBound returns a Bound that does nothing until Run is called. limit returns the size that the
// data may have, or 0 if it is unlimited.
func NewBound(db *lsm.DB, logger *slog.Logger, limit func() int64) *Bound {
	return &Bound{db: db, logger: logger, limit: limit, wake: make(chan struct{}, 1)}
}

// exceeds reports whether the files are larger than factor times the limit.
func (b *Bound) exceeds(factor float64) bool {
	limit := b.limit()
	return limit > 0 && float64(lsm.DiskUsage(b.db.Metrics())) > factor*float64(max(limit, minBound))
}

// Check makes the Bound measure the files soon. It does not block.
func (b *Bound) Check() { wake.Notify(b.wake) }

// Wait blocks while the files are too large for another batch and compactions can shrink them, or
// until stop is closed.
func (b *Bound) Wait(stop <-chan struct{}) {
	b.idle.Store(false)
	b.Check()
	for start := time.Now(); b.exceeds(waitAbove) && time.Since(start) < maxWait; {
		if b.idle.Load() && !b.db.FreesSpace() {
			return
		}
		select {
		case <-stop:
			return
		case <-time.After(boundPoll):
		}
	}
}

// Run compacts until stop is closed.
func (b *Bound) Run(stop <-chan struct{}) {
	ctx, cancel := idle.ContextUntil(stop)
	defer cancel()
	for {
		select {
		case <-stop:
			return
		case <-b.wake:
		}
		if err := b.shrink(ctx); err != nil && ctx.Err() == nil {
			b.logger.Warn("store: failed to compact to stay within maxdisk; retrying", "err", err)
			_ = wake.Sleep(ctx, pollInterval)
		}
	}
}

// shrink compacts until the files are small enough or no compaction is worthwhile.
func (b *Bound) shrink(ctx context.Context) error {
	defer b.idle.Store(true)
	for ctx.Err() == nil {
		nearLimit := b.exceeds(compactAbove)
		if b.db.SetNearLimit(nearLimit); !nearLimit || b.db.FS().Full() {
			break
		}
		from, to, ok := b.dirtiest()
		if !ok {
			break
		}
		b.idle.Store(false)
		b.awaitDeletion(ctx)
		// Compact includes its upper bound, which must not reach into the next range.
		if err := b.db.Compact(ctx, keys.AppendSlot(nil, from), append(keys.AppendSlot(nil, to-1), 0xff), false); err != nil {
			return storeerr.Wrap(err)
		}
	}
	return nil
}

// awaitDeletion waits until the files that compactions have replaced are deleted. It ignores those
// that a long-lived reader pins, such as a backup.
func (b *Bound) awaitDeletion(ctx context.Context) {
	tolerated := uint64(max(b.limit(), minBound)) / 64
	for start := time.Now(); ; {
		m := b.db.Metrics()
		replaced := m.Table.ZombieSize + m.Table.ObsoleteSize + m.BlobFiles.ZombieSize + m.BlobFiles.ObsoleteSize
		if time.Since(start) > maxDeletionWait {
			b.pinned = replaced
		}
		if b.pinned = min(b.pinned, replaced); replaced-b.pinned <= tolerated || wake.Sleep(ctx, boundPoll) != nil {
			return
		}
	}
}

// dirtiest returns the range of slots with the most bytes above the last level. In a full store,
// each of these bytes has replaced or evicted about one byte below it.
func (b *Bound) dirtiest() (from, to int, ok bool) {
	ranges, rangeBytes := lsm.Partitions, min(max(b.limit()/64, maxRangeBytes), 4*maxRangeBytes)
	for ranges < keys.Slots && b.limit()/int64(ranges) > rangeBytes {
		ranges *= 2
	}
	width := keys.Slots / ranges
	rangeOf := func(key []byte) int {
		var slot [2]byte
		copy(slot[:], key)
		return int(binary.BigEndian.Uint16(slot[:])) / width
	}
	upper, all := make([]uint64, ranges), make([]uint64, ranges)
	v := b.db.DebugCurrentVersion()
	for level := range v.Levels {
		for f := range v.Levels[level].All() {
			end := f.Largest()
			first, last := rangeOf(f.Smallest().UserKey), rangeOf(end.UserKey)
			// A range deletion excludes its end. Compacting the range that starts there would not
			// move the file, so shrink would choose that range indefinitely.
			if end.IsExclusiveSentinel() && last < ranges && bytes.Equal(end.UserKey, keys.AppendSlot(nil, last*width)) {
				last--
			}
			last = min(last, ranges-1)
			for i := first; i <= last; i++ { // none for node-local keys
				share := (f.Size + f.EstimatedReferenceSize()) / uint64(last-first+1)
				if all[i] += share; level < len(v.Levels)-1 {
					upper[i] += share
				}
			}
		}
	}
	best := -1
	for i := range upper {
		if upper[i] > all[i]/maxRangeCost && (best < 0 || upper[i] > upper[best]) {
			best = i
		}
	}
	return best * width, (best + 1) * width, best >= 0
}
