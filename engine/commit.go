package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/recordcache"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// Commit appends the writes to the log, applies them, and releases all locks. If there are no
// writes, it only releases the locks. The reply may be sent once Stable() >= Barrier().
//
// If the error is ErrReadOnly, nothing was applied. If it is ErrUncertain, the writes may have been
// applied.
func (t *Txn) Commit() error {
	err := t.commitLocked()
	t.finish()
	return err
}

// commitLocked is like Commit, but keeps the locks until finish.
func (t *Txn) commitLocked() (err error) {
	if err = t.SaveDirty(); err == nil && (t.set.Len() > 0 || t.count > 0) {
		err = t.commit()
	}
	if err != nil {
		t.Rollback(0)
	}
	t.deliverEvents(0) // events emitted by reads
	return err
}

// commit turns the writes into one log record:
//
//	sequence  append the record to the log's buffer (this reserves disk space; on error nothing is
//	          applied), and apply dead ids and range deletions to Pebble's memtable
//	publish   apply meta records to the record cache and sub-keys to their trees, and update the
//	          counters, slot offsets and expiry times; concurrently with commits to other slots
//	finish    deliver the events and advance the published offset, in log order
//
// The slots' write locks are held throughout, so readers never see a partial commit.
func (t *Txn) commit() error {
	s := t.s
	defer t.dropBuffers()
	if err := s.writable(); err != nil {
		return err
	}
	if s.following.Load() {
		return ErrReplica
	}
	if t.mayRaise {
		if err := t.raiseForWrites(); err != nil {
			return err
		}
	}
	kind := wal.KindBatch
	if t.set.Flushed() {
		kind = wal.KindFlushAll
		if err := t.encodeFlushAll(); err != nil {
			return err
		}
	}
	slots := t.slotBuf[:0]
	for i := range t.touched.Slots() {
		slots = append(slots, t.touched.Slots()[i].Slot)
	}
	slots = sortSlots(slots)
	t.slotBuf = slots
	t.deltas.omitted, t.deltas.inStaleSlot = 0, s.stale.Any() && slices.ContainsFunc(slots, s.stale.Has)
	t.encodeMarks()
	if err := t.encode(slots); err != nil {
		return err
	}
	if t.deltas.omitted > 0 {
		kind = wal.KindDeltas
	}
	end, err := t.applyObserved(kind, slots)
	if err != nil {
		return err
	}
	t.dependOn(end)
	return nil
}

// dropBuffers resets the buffers for the next commit, and releases them if they are unusually
// large.
func (t *Txn) dropBuffers() {
	if cap(t.payload) > 4<<20 {
		t.payload = nil
	}
	if clear(t.record); cap(t.record) > 16 {
		t.record = nil
	}
	t.payload, t.record, t.count, t.bulkPart = t.payload[:0], t.record[:0], 0, bulkPart{}
	t.marks = logMarks{}
	if t.direct != nil {
		_ = t.direct.Close()
		t.direct = nil
	}
}

// apply appends a record with the payload to the log, and applies it.
func (t *Txn) apply(kind wal.Kind, slots []uint16) (Offset, error) {
	s := t.s
	if kind == wal.KindFlushAll {
		s.drainer.batch.Lock()
		defer s.drainer.batch.Unlock()
		s.publishMu.Lock()
		defer s.publishMu.Unlock()
	} else {
		s.publishMu.RLock()
		defer s.publishMu.RUnlock()
	}
	end, err := t.sequence(kind, slots)
	if err != nil {
		return 0, err
	}
	defer s.noteWrites()
	defer s.queue.finish(t) // even after a panic, because all later commits wait for this one
	t.publish(end, slots)
	return end, nil
}

// sequence does the part of a commit that needs the commit mutex.
func (t *Txn) sequence(kind wal.Kind, slots []uint16) (Offset, error) {
	s, q := t.s, &t.s.queue
	t.record[0] = binary.AppendUvarint(t.countBuf[:0], t.count)
	q.commitMu.Lock()
	lockedAt := time.Since(processStart)
	defer q.unlockCommit(lockedAt)
	if kind == wal.KindDeltas {
		s.deltas.noteAppend(t.deltas.omitted)
	}
	end, err := s.log.Append(kind, slots, t.record...)
	if err != nil {
		return 0, logError(err)
	}
	if err = t.clearStale(); err == nil && t.direct != nil {
		if kind == wal.KindFlushAll {
			s.damage.ExciseDropped(t.direct, end)
		}
		err = s.db.ApplyAt(t.direct, keys.ReachedDirectKey, end)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrUncertain, err)
		s.failure.Set(err)
		return 0, err
	}
	clear(t.record) // publish frees the packed writes
	s.commits.Add(1)
	q.push(t, end)
	return end, nil
}

// logError translates an error from Append, which means that nothing was appended.
func logError(err error) error {
	if errors.Is(err, wal.ErrTooLarge) {
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	return fmt.Errorf("%w: %w", ErrReadOnly, err)
}

// encode builds the record from the writes that have not been superseded, and the counters of the
// slots that they change.
func (t *Txn) encode(slots []uint16) (err error) {
	const counterBytes = 32
	if size := len(t.payload) + t.set.Size() + counterBytes*len(slots); size > cap(t.payload) {
		t.payload = append(arena.Buffer(size+min(size/4, arena.MaxChunk/16)), t.payload...)
	}
	logsWhole := func(o *writeset.Op) bool {
		if len(o.Val) >= delta.MinValue && t.logDelta(o) {
			return false
		}
		if !o.InTrees && !o.Meta && err == nil {
			err = writeset.EncodeOp(t.directBatch(), o)
		}
		t.count++
		return true
	}
	ops := t.set.Effective()
	for i := range ops {
		if o := &ops[i]; !o.Superseded && logsWhole(o) {
			t.payload = writeset.AppendOp(t.payload, o.Kind, o.Key, o.Val)
		}
	}
	packed := t.set.EncodePacked(logsWhole)
	writes := len(t.payload)
	if !t.set.Flushed() { // otherwise encodeFlushAll has written all counters
		t.encodeChangedCounters(slots)
	}
	t.record = append(append(append(t.record[:0], nil, t.payload[:writes]), packed...), t.payload[writes:])
	return storeerr.Wrap(err)
}

func (t *Txn) encodeChangedCounters(slots []uint16) {
	var stored keys.Counters
	stored.DBs = t.dbBuf[:0]
	for _, slot := range slots {
		ts := t.touched.Peek(slot)
		if !ts.Changed() {
			continue
		}
		t.s.counters.StoredLocked(&stored, ts.Slot, t.s.slots[ts.Slot].nextID, ts.Deltas, false)
		t.encodeCounters(ts.Slot, &stored)
	}
	t.dbBuf = stored.DBs
}

// directBatch returns the batch for operations that bypass the caches: dead ids and range
// deletions.
func (t *Txn) directBatch() *pebble.Batch {
	if t.direct == nil {
		t.direct = t.s.db.NewBatch()
	}
	return t.direct
}

// log appends an operation to the payload in Pebble's batch format: kind, key, value.
func (t *Txn) log(kind writeset.Kind, key, val []byte) {
	t.payload = writeset.AppendOp(t.payload, kind, key, val)
	t.count++
}

func (t *Txn) encodeCounters(slot uint16, c *keys.Counters) {
	t.keyBuf = keys.AppendCounters(t.keyBuf[:0], slot)
	t.valBuf = c.Append(t.valBuf[:0])
	t.log(writeset.OpSet, t.keyBuf, t.valBuf)
}

// encodeFlushAll starts the batch with a range deletion for each non-empty slot. It then rewrites
// the counters, because ids must not be reused.
func (t *Txn) encodeFlushAll() error {
	s := t.s
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	var stored keys.Counters
	// A bad block also spans empty slots, here and on replicas, and is excised only if the record
	// drops all of them.
	damaged := s.damage.AffectsData() || s.stale.Any()
	for slot := range keys.Slots {
		ts := t.touched.Peek(uint16(slot))
		// Even if a slot has no keys, Pebble may still hold keys whose deletion is unsaved.
		full := !s.counters.EmptyLocked(uint16(slot)) || s.reclaimer.has(uint16(slot)) || s.records.HasUnsaved(uint16(slot))
		full = full || damaged && s.slots[slot].importing == nil
		if ts == nil && !full {
			continue
		}
		if full {
			t.touched.At(uint16(slot))
			from, to := keys.AppendSlot(nil, slot), keys.AppendSlot(nil, slot+1)
			t.log(writeset.OpDeleteRange, from, to)
			if err := t.directBatch().DeleteRange(from, to, nil); err != nil {
				return storeerr.Wrap(err)
			}
		}
		var deltas []counters.Delta
		if ts = t.touched.Peek(uint16(slot)); ts != nil {
			deltas = ts.Deltas
		}
		s.counters.StoredLocked(&stored, uint16(slot), s.slots[slot].nextID, deltas, true)
		t.encodeCounters(uint16(slot), &stored)
	}
	return nil
}

// publish applies a commit to all in-memory state. The publish lock must be held, in either mode.
func (t *Txn) publish(end Offset, slots []uint16) {
	s := t.s
	if t.set.Flushed() {
		s.resetMemoryState()
	}
	if t.locks.world {
		s.worldOffset = end
		s.noteMapping(end)
	}
	w := s.records.NewSharedWriter(slots)
	defer w.End()
	t.set.Consume(func(ops []writeset.Op) {
		t.publishOps(&w, ops)
		t.recordNames(ops)
	})
	if p := &t.bulkPart; p.tree != nil {
		w.Join(p.ValueID, t.allocated(p.ValueID), p.tree)
	} else if p.ID != 0 {
		w.Bypass(p.ValueID)
	}
	t.publishSlots(&w, end)
}

// publishOps applies writes to the record cache and the trees.
func (t *Txn) publishOps(w *recordcache.Writer, ops []writeset.Op) {
	s := t.s
	t.prefetcher.Begin(s.records.Trees(), ops)
	for i := range ops {
		if i%PrefetchKeys == 0 && len(ops) > cachedOps {
			t.prefetchRecords(ops[i:min(i+PrefetchKeys, len(ops))])
		}
		o := &ops[i]
		switch {
		case o.Superseded:
		case o.Meta && o.Kind == writeset.OpSet:
			w.Put(o.Slot, o.Hash, o.Key, o.Val)
		case o.Meta:
			w.Put(o.Slot, o.Hash, o.Key, nil)
		case o.Kind == writeset.OpDeleteRange:
			s.deleteSubRange(w, o.Key, o.Val)
		case o.InTrees:
			t.prefetcher.Step()
			v := subtree.OwnerOf(o)
			w.Write(v, t.allocated(v), o.Hint, o.Key, o.Val, o.Kind == writeset.OpSet)
		case o.Kind == writeset.OpSet && o.IsPoint(keys.KindGarbage):
			s.reclaimer.add(o.Slot)
		}
	}
	t.prefetcher.End()
}

// cachedOps is the size of a commit up to which its records are still in the CPU's cache and TLB
// from their lookups.
const cachedOps = 128

func (t *Txn) prefetchRecords(ops []writeset.Op) {
	hashes := make([]uint64, 0, PrefetchKeys)
	for i := range ops {
		if o := &ops[i]; o.Meta && !o.Superseded {
			hashes = append(hashes, o.Hash)
		}
	}
	t.s.records.Prefetch(hashes)
}

// resetMemoryState clears the in-memory state for a FLUSHALL, except for the counters. The world
// lock, the drainer's batch mutex and the publish lock must be held.
func (s *Store) resetMemoryState() {
	s.drainer.flushes++
	s.emptyNames(nil)
	s.records.Reset()
	s.derived.Clear()
	s.expiries.clear()
	s.fieldKeys.ForgetAll()
}

// publishSlots updates the offset, the earliest expiry time and the counters of each written slot.
func (t *Txn) publishSlots(w *recordcache.Writer, end Offset) {
	s, flushed, changes := t.s, t.set.Flushed(), t.touched.Slots()
	counted := false
	for i := range changes {
		ts := &changes[i]
		st := &s.slots[ts.Slot]
		st.offset, ts.NextID = end, st.nextID
		if ts.FirstID != 0 {
			s.reclaimer.allocated.Add(st.nextID - ts.FirstID)
		}
		if ts.Earliest != 0 {
			s.expiries.lower(ts.Slot, ts.Earliest)
		}
		if flushed || ts.Changed() {
			w.CountersChanged(ts.Slot)
			counted = true
		}
		for _, d := range ts.Deltas {
			if d.FieldKeys != 0 {
				s.fieldKeys.Add(ts.Slot, d.DB, int64(d.FieldKeys))
			}
		}
	}
	if counted {
		s.counters.Apply(&t.touched, flushed)
	}
}

// deleteSubRange applies a range deletion to the trees. If it covers all sub-keys of an id, the
// sweeper frees their disk space later.
func (s *Store) deleteSubRange(w *recordcache.Writer, lower, upper []byte) {
	v, all := w.DeleteRange(lower, upper)
	if v.ID != 0 {
		s.slots[v.Slot].rangeDeleted = true
	}
	if all {
		s.sweeper.AddDeadID(v.Slot, v.ID)
	}
}

// noteWrites wakes idle workers, and wakes the drainer if it has enough work.
func (s *Store) noteWrites() {
	s.idle.Wake()
	if s.limiter.active.Load() != nil {
		s.limiter.update(0)
	}
	if s.records.HasHot() || s.drainer.due() {
		wake.Notify(s.drainer.wake)
		s.admission.stallIfFull()
	}
}
