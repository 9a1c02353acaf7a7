package engine

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// After each commit with a range deletion, the next reader of the memtable sorts all of its range
// deletions again. One commit therefore removes many dead ids, in any slots.

const (
	// maxPointDeletes is the maximum number of sub-keys that are deleted individually. A range
	// deletion slows down the readers of its slot, so it is used only for larger values.
	maxPointDeletes = 512
	// maxBacklogDeletes replaces it while dead ids are queuing up, because listing their sub-keys
	// would read them all from the disk.
	maxBacklogDeletes = 32
	// batchIDs and batchKeyBytes limit a batch, and thus the time for which it holds its locks.
	batchIDs      = 256
	batchKeyBytes = 128 << 10
	// maxMemtableRanges is the number of range deletions after which the memtable is flushed.
	maxMemtableRanges = 4096
	// compactionDeferral is how long compactions wait for the next such flush.
	compactionDeferral = time.Second
)

// deadID is an id that has a garbage marker.
type deadID struct {
	subtree.ValueID
	byRange bool
	// Unless byRange is set, subs holds the id's keys in Pebble, or resident is set.
	subs     [][]byte
	resident bool
}

// reclaimBatch holds dead ids that were listed without locks.
type reclaimBatch struct {
	*reclaimer
	it *pebble.Iterator
	// published and saved, which holds each slot's SavedRound, precede the opening of the iterator.
	published Offset
	saved     map[uint16]uint32
	ids       []deadID
	keyBytes  int
}

func (b *reclaimBatch) full() bool { return len(b.ids) >= batchIDs || b.keyBytes >= batchKeyBytes }

// reclaimIDs removes one batch of dead ids, and reports whether another is due at once.
func (r *reclaimer) reclaimIDs(t *Txn) (more bool) {
	r.working.Store(true)
	defer r.working.Store(false)
	slots := r.take(batchIDs)
	if len(slots) == 0 {
		return false
	}
	// The iterator must be opened after the slots were taken, or it might miss their markers.
	b := reclaimBatch{reclaimer: r, published: r.s.published.Load(), saved: map[uint16]uint32{}}
	for _, slot := range slots {
		b.saved[slot] = r.s.records.SavedRound(slot)
	}
	var err error
	if b.it, err = r.s.db.NewIter(nil); err != nil {
		r.postpone(storeerr.Wrap(err), slots...)
		return false
	}
	for i, slot := range slots {
		if err := b.addSlot(slot); err != nil {
			r.postpone(err, slot)
		}
		if b.full() {
			for _, later := range slots[i+1:] {
				r.add(later)
			}
			r.add(slot) // last, so that it cannot starve the others
			break
		}
	}
	_ = b.it.Close() // the reads have returned any error
	full, before := b.full(), r.reclaimed.Load()
	if err := b.commit(t); err != nil {
		r.postpone(err, slots...)
	}
	if full {
		return r.reclaimed.Load() > before // the ids of a slot that is being imported must wait
	}
	return len(slots) == batchIDs
}

// addSlot adds a slot's dead ids until the batch is full. It skips those that are unreadable.
func (b *reclaimBatch) addSlot(slot uint16) error {
	ids, err := b.listDeadIDs(slot)
	for _, d := range ids {
		if d.resident = b.s.records.Trees().Resident(d.ValueID); !d.byRange && !d.resident {
			var listErr error
			if d.subs, listErr = listSubs(b.it, d.ValueID); listErr != nil {
				err = b.s.noteSkipped(listErr)
				continue
			}
		}
		for _, key := range d.subs {
			b.keyBytes += len(key)
		}
		if b.ids = append(b.ids, d); b.full() {
			break
		}
	}
	return err
}

// listDeadIDs returns the first dead ids of a slot.
func (b *reclaimBatch) listDeadIDs(slot uint16) (ids []deadID, _ error) {
	it, limit, few := b.it, batchIDs-len(b.ids), uint64(maxPointDeletes)
	if b.behind && b.s.exceedsBlockCache() {
		few = maxBacklogDeletes
	}
	it.SetBounds(keys.AppendKind(nil, slot, keys.KindGarbage), keys.AppendKindEnd(nil, slot, keys.KindGarbage))
	for ok := it.First(); ok && len(ids) < limit; ok = it.Next() {
		if p, ok := keys.Parse(it.Key()); ok {
			v, err := it.ValueAndErr()
			if err != nil {
				return nil, storeerr.Wrap(err)
			}
			count, _ := binary.Uvarint(v) // approximate, or 0 if it is unknown
			ids = append(ids, deadID{Slot: slot, ID: p.ID, byRange: count > few})
		}
	}
	return ids, storeerr.Wrap(it.Error())
}

// listSubs returns the keys of an id in Pebble, stopping once there are more than maxPointDeletes.
func listSubs(it *pebble.Iterator, v subtree.ValueID) (subs [][]byte, _ error) {
	it.SetBounds(v.Bounds(nil, nil))
	for ok := it.First(); ok && len(subs) <= maxPointDeletes; ok = it.Next() {
		subs = append(subs, slices.Clone(it.Key()))
	}
	return subs, storeerr.Wrap(it.Error())
}

// commit removes the ids of the batch. It never waits for one lock while it holds another.
func (b *reclaimBatch) commit(t *Txn) error {
	defer t.Discard()
	for len(b.ids) > 0 {
		if slot := b.ids[0].Slot; !t.TryLock(slot, true) {
			t.Discard()
			b.commitWhenFree(slot)
		} else if err := b.commitFree(t); err != nil {
			return err
		}
	}
	if b.ranges.Load() < maxMemtableRanges {
		return nil
	}
	return b.flushRanges()
}

// flushRanges flushes the range deletions. That deepens L0, and the resulting compaction would copy
// the values that the following batches delete. It is deferred only if the number of ids is
// falling, which cannot go on indefinitely.
func (r *reclaimer) flushRanges() error {
	r.ranges.Store(0)
	if r.allocated.Load()-r.allocatedBefore.Load() < maxMemtableRanges/2 {
		r.deferring.Store(true)
		r.s.db.DeferCompactions(compactionDeferral)
	}
	_, err := r.s.db.AsyncFlush()
	return storeerr.Wrap(err)
}

// commitFree removes, in one commit, some of the ids whose slots it can lock without waiting.
func (b *reclaimBatch) commitFree(t *Txn) error {
	// isDead may wait for the disk while the slots of the preceding ids are locked.
	const maxRecheckTime = 2 * time.Millisecond
	removed, recheckTime := uint64(0), time.Duration(0)
	b.keyBytes = 0
	b.ids = slices.DeleteFunc(b.ids, func(d deadID) bool {
		if b.keyBytes >= batchKeyBytes || recheckTime >= maxRecheckTime && !t.Locked(d.Slot) || !t.TryLock(d.Slot, true) {
			return false
		}
		start := time.Now()
		dead, err := b.isDead(d.ValueID)
		if recheckTime += time.Since(start); err != nil {
			b.postpone(b.s.noteSkipped(err), d.Slot)
		} else if dead {
			b.remove(t, d)
			removed++
		}
		return true
	})
	if err := t.Commit(); err != nil {
		return err
	}
	b.reclaimed.Add(removed)
	return nil
}

// isDead rechecks, under the slot's lock, that an id is dead. Its value may have been completed, or
// the slot dropped and then imported from another store, in which the id is in use.
func (b *reclaimBatch) isDead(v subtree.ValueID) (bool, error) {
	switch st := &b.s.slots[v.Slot]; {
	case st.importing != nil:
		return false, nil
	case max(st.offset, b.s.worldOffset) <= b.published:
		return true, nil
	}
	marker, err := b.s.db.GetCopy(keys.AppendGarbage(nil, v.Slot, v.ID))
	return marker != nil, err
}

// remove deletes the sub-keys and the garbage marker of a dead id.
func (b *reclaimBatch) remove(t *Txn, d deadID) {
	if records := b.s.records; !d.byRange {
		d.subs = append(d.subs, records.Trees().Keys(d.ValueID, maxPointDeletes)...)
		// Sub-keys that were only in memory may have been drained and evicted since the listing.
		stale := d.resident != records.Trees().Resident(d.ValueID) || !d.resident && b.saved[d.Slot] != records.SavedRound(d.Slot)
		d.byRange = stale || len(d.subs) > maxPointDeletes
	}
	if d.byRange {
		lower, upper := d.Bounds(nil, nil)
		t.touched.At(d.Slot)
		t.set.AddUnindexed(writeset.Op{Kind: writeset.OpDeleteRange, Slot: d.Slot, Key: lower, Val: upper})
		if b.ranges.Add(1) == 1 {
			b.allocatedBefore.Store(b.allocated.Load())
		}
	} else {
		for _, key := range d.subs {
			t.write(writeset.OpDelete, d.Slot, key, nil)
			b.keyBytes += len(key)
		}
	}
	t.write(writeset.OpDelete, d.Slot, keys.AppendGarbage(nil, d.Slot, d.ID), nil)
}
