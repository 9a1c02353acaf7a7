package engine

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// drainer writes unsaved records to Pebble in key order. Its batches are large enough that Pebble
// queues them as flushable batches, bypassing the memtable's skiplist. The data that it writes may
// include the effects of log records after the applied offset that it stores. Replaying those
// records is harmless, because they hold absolute values, or deltas that verify their result.
type drainer struct {
	s  *Store
	mu wake.Mutex // serializes drains; held while waiting for Pebble
	// batch is held from the time records are copied out of the cache until they are in Pebble and
	// marked as saved. FLUSHALL takes it too; otherwise the drainer could resurrect flushed
	// records.
	batch sync.Mutex
	wake  chan struct{}
	// relieved is signalled after each batch during a write stall, which may then end.
	relieved chan struct{}
	// drained is the applied offset: all writes up to it are in Pebble.
	drained atomic.Uint64
	// drainedAt is the time at which the log ended at the offset drained, in unix milliseconds, or
	// 0.
	drainedAt atomic.Int64
	count     atomic.Uint64
	totalTime atomic.Int64 // total duration of drains, in nanoseconds
	flushes   uint64       // number of FLUSHALLs; guarded by batch
	err       error        // error that interrupted the last drain; guarded by mu

	left int // estimated bytes left to write in this drain, or 0 if unknown
	// own encodes directly into the batch, and can stop within a slot. parts encode entire slots
	// concurrently.
	own   drainPart
	parts []*drainPart
}

// drainPoll is how often the drainer checks whether Pebble has caught up.
const drainPoll = 5 * time.Millisecond

// threshold returns the amount of unsaved data at which a drain starts. At twice that amount,
// writes stall; see pollStall.
func (d *drainer) threshold() int64 {
	threshold := d.s.records.Limit() / 3
	// Drain earlier under a size limit, because the evictor reads records from Pebble much faster
	// than it reads unsaved ones.
	if limit := d.s.limiter.bytes(); limit > 0 {
		threshold = min(threshold, max(limit/2, 8<<20))
	}
	return threshold
}

// due reports whether a drain should start.
func (d *drainer) due() bool {
	s := d.s
	return s.records.UnsavedBytes() >= d.threshold() || s.log.End()-d.drained.Load()+s.deltas.omitted.Load() >= s.o.replayLimit()
}

func (d *drainer) run() {
	for {
		select {
		case <-d.s.stop:
			return
		case <-d.wake:
		}
		var err error
		if d.due() {
			err = d.drain()
		} else {
			err = d.drainHot()
		}
		if err != nil {
			d.s.o.Logger.Error("store: failed to drain records to Pebble", "err", err)
		}
	}
}

// drain writes everything committed so far to Pebble, and advances the applied offset.
func (d *drainer) drain() error {
	s := d.s
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := cmp.Or(s.failure.Err(), d.err); err != nil {
		// A failed drain may have taken records without writing them, so the applied offset must
		// not advance again.
		return err
	}
	start, at := time.Now(), s.nowMillis()
	s.publishMu.Lock()
	off := s.log.End()
	s.deltas.omitted.Store(0)
	bytes := s.records.UnsavedBytes()
	slots := s.records.TakeAll()
	flushes := d.flushes
	s.publishMu.Unlock()
	if off == d.drained.Load() {
		return nil
	}
	s.db.Repartition(bytes, s.counters.SlotsWithKeys)
	if err := d.writeSlots(slots, bytes, flushes); err != nil {
		return err
	}
	b := s.db.NewBatch()
	defer func() { _ = b.Close() }()
	if err := s.db.ApplyAt(b, keys.AppliedKey, off); err != nil {
		s.failure.Set(err)
		return err
	}
	d.drained.Store(off)
	d.drainedAt.Store(at)
	d.count.Add(1)
	d.totalTime.Add(int64(time.Since(start)))
	if _, err := s.db.AsyncFlush(); err != nil {
		return storeerr.Wrap(err)
	}
	return nil
}

// recordDrained makes Pebble's applied offset reach drained. It lags while only term records follow
// it, because recovery counts those as drained without writing to Pebble.
func (d *drainer) recordDrained() error {
	s := d.s
	d.mu.Lock()
	defer d.mu.Unlock()
	applied, err := s.db.AppliedOffset(false)
	if err = cmp.Or(err, s.failure.Err(), d.err); err != nil || applied >= d.drained.Load() {
		return err
	}
	b := s.db.NewBatch()
	defer func() { _ = b.Close() }()
	return s.db.ApplyAt(b, keys.AppliedKey, d.drained.Load())
}

// drainHot drains the slots that have more unsaved records than a scan should have to sort.
func (d *drainer) drainHot() error {
	s := d.s
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := cmp.Or(s.failure.Err(), d.err); err != nil {
		return err // records taken by a failed drain must stay visible to readers
	}
	s.publishMu.Lock()
	slots := s.records.TakeHot()
	flushes := d.flushes
	s.publishMu.Unlock()
	return d.writeSlots(slots, 0, flushes)
}

// writeSlots writes the records taken from the slots, about size bytes in total. Unless there is
// only one batch, all batches are large.
func (d *drainer) writeSlots(slots []uint16, size int64, flushes uint64) error {
	large, bound := d.batchBytes(), d.s.limiter.bytes()
	// If the store's size limit is small, batches that are waiting to be flushed would take up a
	// large part of it. Use smaller batches, and flush each one.
	flushEach := bound > 0 && bound < 64*int64(large)
	if flushEach {
		large = min(large, max(int(bound/32), 512<<10))
	}
	d.own.midSlot = false
	defer d.releaseParts()
	for len(slots) > 0 {
		if err := d.waitForPebble(); err != nil {
			d.err = err
			return err
		}
		if bound > 0 {
			d.s.bound.Wait(d.s.stop)
		}
		limit := large
		if int(size) < 2*large {
			limit = 2 * large
		}
		d.left = max(int(size), 0)
		n, written, err := d.writeBatch(slots, limit, flushes)
		if err != nil {
			d.s.failure.Set(err)
			return err
		}
		slots = slots[n:]
		size -= int64(written)
		if flushEach && written >= large/2 {
			d.awaitFlush()
		}
	}
	return nil
}

// awaitFlush flushes the memtables, so that the size of the files includes them. It gives up if the
// flush is slow; waitForPebble handles that.
func (d *drainer) awaitFlush() {
	flushed, err := d.s.db.AsyncFlush()
	if err != nil {
		return
	}
	select {
	case <-flushed:
	case <-d.s.stop:
	case <-time.After(time.Second):
	}
}

// batchBytes returns the target size of a batch. It exceeds half a memtable, so that the batch
// bypasses Pebble's skiplist, and is large enough to keep the number of L0 files low.
func (d *drainer) batchBytes() int {
	return int(max(d.s.o.MemTableBytes/2+d.s.o.MemTableBytes/8, min(24<<20, d.s.records.Limit()/8)))
}

// writeBatch writes slots until the batch reaches limit bytes, and returns how many it completed.
// The next call resumes in the following slot. After a FLUSHALL there is nothing left to write.
func (d *drainer) writeBatch(slots []uint16, limit int, flushes uint64) (n, size int, err error) {
	s := d.s
	d.batch.Lock()
	defer d.batch.Unlock()
	if d.flushes != flushes {
		return len(slots), 0, nil
	}
	// Preallocate, because a growing batch is copied repeatedly. The last step slightly exceeds the
	// limit.
	b := s.db.NewBatchWithSize(min(d.left, limit+limit/16))
	defer func() { _ = b.Close() }()
	if n, err = d.encode(b, slots, limit); err != nil {
		return 0, 0, storeerr.Wrap(err)
	}
	size = b.Len()
	if err := s.db.ApplyAt(b, keys.ReachedDrainKey, s.log.End()); err != nil {
		return 0, 0, err
	}
	s.publishMu.Lock()
	d.own.subs.Applied()
	s.records.Saved(slots[:n])
	s.publishMu.Unlock()
	s.records.TrimTrees()
	if s.admission.stalled.active.Load() {
		wake.Notify(d.relieved)
	}
	return n, size, nil
}

// waitForPebble blocks while Pebble has a large flush or compaction backlog. While the store is
// closing, it waits only until Pebble would not stall on its flushes, because that stall could last
// indefinitely.
func (d *drainer) waitForPebble() error {
	s := d.s
	for {
		m := s.db.Metrics()
		// If level 0 cannot shrink, writes are rejected, so little is left to drain. Waiting would
		// block flushes, checkpoints and slot exports indefinitely.
		compacting := m.Levels[0].Sublevels >= int32(s.o.L0Sublevels) && s.db.CompactionError(m) == nil
		if m.MemTable.Size <= 2*uint64(d.batchBytes()) && !compacting {
			return s.failure.Err()
		}
		if s.closed.Load() {
			if m.MemTable.Size <= uint64(s.o.MemTables)*uint64(s.o.MemTableBytes) {
				return s.failure.Err()
			}
			if err := s.db.FS().Unwritable(); err != nil {
				return err
			}
		}
		select {
		case <-s.failure.Done():
			return s.failure.Err()
		case <-time.After(drainPoll):
		}
	}
}

// drainSlots drains the given slots, which must be sorted, so that little of their data is unsaved.
func (d *drainer) drainSlots(slots ...uint16) error {
	s := d.s
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := cmp.Or(s.failure.Err(), d.err); err != nil {
		return err
	}
	s.publishMu.Lock()
	s.records.TakeSome(slots)
	flushes := d.flushes
	s.publishMu.Unlock()
	return d.writeSlots(slots, 0, flushes)
}
