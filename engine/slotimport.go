package engine

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// A slot that is being imported stores its counters under 'a' instead of 'c', and has a slotImport
// in memory. All other in-memory state treats it as empty. Imported data goes directly to Pebble,
// bypassing the record cache. Each of the four operations is a log record that is applied as on a
// replica, even on the primary:
//
//	begin   delete the entire slot; write 'a'
//	import  apply the operations of a batch
//	end     delete 'a'; write 'c', unless nothing was imported
//	drop    delete the entire slot

// slotImport is the state of a slot that is being imported. Guarded by the slot's lock.
type slotImport struct {
	counters keys.Counters // take effect when the import ends
	earliest int64         // lower bound on the earliest expiry time, or 0
}

// importSet is the set of slots that are being imported. A slot's flag changes under its lock.
type importSet struct {
	marked [keys.Slots]atomic.Bool
	count  atomic.Int64
}

func (a *importSet) any() bool { return a.count.Load() > 0 }

// setImport sets the in-memory import state of a slot. nil ends the import.
func (s *Store) setImport(slot uint16, to *slotImport) {
	s.slots[slot].importing = to
	if was := s.imports.marked[slot].Swap(to != nil); was != (to != nil) {
		if was {
			s.imports.count.Add(-1)
		} else {
			s.imports.count.Add(1)
		}
	}
}

// Importing returns the slots that are being imported, in ascending order.
func (s *Store) Importing() (slots []uint16) {
	if !s.imports.any() {
		return nil
	}
	for slot := range uint16(keys.Slots) {
		if s.IsImporting(slot) {
			slots = append(slots, slot)
		}
	}
	return slots
}

// IsImporting reports whether a slot is being imported. It takes no lock. Once it returns false,
// readers that take no locks see the imported keys too.
func (s *Store) IsImporting(slot uint16) bool { return s.imports.marked[slot].Load() }

// ImportedKeys returns the number of keys that a slot being imported will have, according to the
// batches received so far.
func (s *Store) ImportedKeys(slot uint16) (n uint64) {
	s.lockSlots([]uint16{slot})
	defer s.unlockSlots([]uint16{slot})
	if a := s.slots[slot].importing; a != nil {
		for _, db := range a.counters.DBs {
			n += db.Keys
		}
	}
	return n
}

// BeginImport starts importing the slots, and deletes any leftover data in them. It fails with
// ErrSlotInUse if a slot holds keys, and restarts imports that are in progress. As with Import,
// EndImport and DropSlots, one log record covers all of the slots, and it is durable when Stable
// reaches the returned offset. For the server.
func (s *Store) BeginImport(slots []uint16) (Offset, error) {
	return s.changeSlots(slots, func(r *logrecord.Record, slot uint16) error {
		if s.SlotCounts(slot).Keys > 0 {
			return fmt.Errorf("%w: %d", ErrSlotInUse, slot)
		}
		r.Drop(slot)
		r.Add(writeset.OpSet, keys.AppendImport(nil, slot), (&keys.Counters{NextID: 1}).Append(nil))
		return nil
	})
}

// EndImport makes the imported data visible. For the server.
func (s *Store) EndImport(slots []uint16) (Offset, error) {
	defer s.limiter.tolerateExcess()
	return s.changeSlots(slots, func(r *logrecord.Record, slot uint16) error {
		imp := s.slots[slot].importing
		if imp == nil {
			return fmt.Errorf("%w: %d", ErrNotImporting, slot)
		}
		r.Add(writeset.OpDelete, keys.AppendImport(nil, slot), nil)
		if c := &imp.counters; len(c.DBs) > 0 || c.NextID > 1 {
			r.Add(writeset.OpSet, keys.AppendCounters(nil, slot), c.Append(nil))
		}
		return nil
	})
}

// DropSlots removes all data of the slots, whether or not they are being imported. Its cost is
// independent of the amount of data. A range of Damage.Slots ceases to be damaged once all of its
// slots have been dropped, in any number of calls, with no write to them in between.
func (s *Store) DropSlots(slots []uint16) (Offset, error) {
	return s.changeSlots(slots, func(r *logrecord.Record, slot uint16) error {
		r.Drop(slot)
		return nil
	})
}

// FlushSlot is like DropSlots, for keys that are being deleted rather than moved. Its record also
// deletes the range of the meta records, so that readers of the log can distinguish them.
func (s *Store) FlushSlot(slot uint16) (Offset, error) {
	return s.changeSlots([]uint16{slot}, func(r *logrecord.Record, slot uint16) error {
		r.Add(writeset.OpDeleteRange, keys.AppendKind(nil, slot, keys.KindMeta), keys.AppendKindEnd(nil, slot, keys.KindMeta))
		r.Drop(slot)
		return nil
	})
}

// changeSlots locks the slots and commits one log record, which it builds by calling change for
// each slot.
func (s *Store) changeSlots(slots []uint16, change func(r *logrecord.Record, slot uint16) error) (Offset, error) {
	slots = slices.Clone(slots)
	slices.Sort(slots)
	slots = slices.Compact(slots)
	if len(slots) == 0 || slots[len(slots)-1] >= keys.Slots {
		return 0, fmt.Errorf("engine: empty or invalid list of slots: %v", slots)
	}
	s.lockSlots(slots)
	defer s.unlockSlots(slots)
	var r logrecord.Record
	r.Slots = slots
	for _, slot := range slots {
		if err := change(&r, slot); err != nil {
			return 0, err
		}
	}
	return s.applier.commitRecord(&r)
}

// lockSlots write-locks the slots, which must be sorted.
func (s *Store) lockSlots(slots []uint16) {
	s.world.RLock()
	for _, slot := range slots {
		s.slots[slot].mu.Lock()
	}
}

func (s *Store) unlockSlots(slots []uint16) {
	for _, slot := range slots {
		s.slots[slot].mu.Unlock()
	}
	s.world.RUnlock()
}

// Import applies a batch to slots that are being imported. It blocks while the store is stalled, or
// until ctx is done, and also waits briefly if a stall is imminent. It first raises the store's
// data format to that of the batch, which can fail with ErrFormatVetoed. For the server.
func (s *Store) Import(ctx context.Context, b SlotBatch) (Offset, error) {
	for {
		d, err := slotbatch.Decode(b, s.dbs.Load())
		if err != nil {
			return 0, err
		}
		if err := s.admission.waitForImport(ctx); err != nil {
			return 0, err
		}
		if end, again, err := s.importBatch(d); !again {
			return end, err
		}
	}
}

// importBatch imports a decoded batch. again is set if databases were renumbered since it was
// decoded.
func (s *Store) importBatch(d *slotbatch.Decoded) (end Offset, again bool, err error) {
	s.lockSlots(d.Slots)
	defer s.unlockSlots(d.Slots)
	if s.dbs.Load().Physical != d.Table.Physical {
		return 0, true, nil
	}
	for _, slot := range d.Slots {
		if s.slots[slot].importing == nil {
			return 0, false, fmt.Errorf("%w: %d", ErrNotImporting, slot)
		}
	}
	if err := s.permitFormat(d.Format); err != nil {
		return 0, false, err
	}
	if err := s.raiseFormat(d.Format); err != nil {
		return 0, false, err
	}
	r := logrecord.Record{Ops: d.Repr[logrecord.BatchHeader:], Count: d.Count, Repr: d.Repr,
		Slots: d.Slots}
	end, err = s.applier.commitRecord(&r)
	return end, false, err
}

// commitRecord appends r to the log and applies it, like Txn.commit. The locks of its slots must be
// held.
func (a *applier) commitRecord(r *logrecord.Record) (Offset, error) {
	s := a.s
	if err := s.writable(); err != nil {
		return 0, err
	}
	if s.following.Load() {
		return 0, ErrReplica
	}
	if len(r.Drops) > 0 {
		// Deleting entire slots must not interleave with a drain batch.
		s.drainer.batch.Lock()
		defer s.drainer.batch.Unlock()
	}
	var count [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(count[:], r.Count)
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	end, err := s.log.Append(wal.KindBatch, r.Slots, count[:n], r.Ops)
	if err != nil {
		return 0, logError(err)
	}
	r.Kind, r.End = wal.KindBatch, end
	batch := []logrecord.Record{*r}
	err = a.applyDirect(batch)
	if err == nil {
		err = a.publish(batch)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrUncertain, err)
		s.failure.Set(err)
		return 0, err
	}
	s.commits.Add(1)
	s.noteWrites()
	return end, nil
}

// resetSlotState clears the in-memory state of slots that were emptied. Their locks and the publish
// lock must be held, and no drain batch may be in progress.
func (a *applier) resetSlotState(slots []uint16) {
	s := a.s
	s.emptyNames(slots)
	s.records.ResetSlots(slots)
	s.counters.Drop(slots)
	for _, slot := range slots {
		s.derived.Drop(slot)
		s.slots[slot].nextID = 1
		s.expiries.earliest[slot].Store(0)
		s.fieldKeys.Forget(slot)
		s.setImport(slot, nil)
	}
}

// publishImport applies an operation to the in-memory state of a slot whose import is starting or
// in progress. The slot's lock and the publish lock must be held.
func (p *applyPart) publishImport(k *keys.Parsed, kind pebble.InternalKeyKind, value []byte) error {
	s := p.a.s
	imp := s.slots[k.Slot].importing
	set := kind == pebble.InternalKeyKindSet
	switch {
	case k.Kind == keys.KindExpiry:
		if set && (imp.earliest == 0 || k.ExpireAt < imp.earliest) {
			imp.earliest = k.ExpireAt
		}
	case k.Kind != keys.KindImport:
	case set:
		var c keys.Counters
		if _, err := c.Decode(value); err != nil {
			return fmt.Errorf("%w: slot %d: %w", ErrCorrupt, k.Slot, err)
		}
		if imp == nil {
			imp = &slotImport{}
			s.setImport(k.Slot, imp)
		}
		imp.counters = c
	case imp != nil:
		s.slots[k.Slot].importing = nil
		p.imported = append(p.imported, k.Slot)
		if imp.earliest != 0 {
			s.noteIndexed(k.Slot, imp.earliest)
		}
		s.reclaimer.add(k.Slot)
		s.records.NoteBypassed(k.Slot)
		s.hooks.slotsChanged(k.Slot)
	}
	return nil
}
