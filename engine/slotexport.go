package engine

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// slotSnapshot is the contents of a slot at one log offset: a snapshot of Pebble, overlaid with the
// unsaved writes. It blocks Store.Close until it is closed.
type slotSnapshot struct {
	s       *Store
	slot    uint16
	at      Offset
	snap    *lsm.Snapshot
	unsaved []*writeset.Op
}

// snapshotSlot takes a snapshot of a slot. It calls locked under the slot's read lock, to check or
// capture other state of the same instant.
func (s *Store) snapshotSlot(slot uint16, locked func() error) (*slotSnapshot, error) {
	s.world.RLock()
	defer s.world.RUnlock()
	s.slots[slot].mu.RLock()
	defer s.slots[slot].mu.RUnlock()
	if err := s.closing(); err != nil {
		return nil, err
	}
	if err := locked(); err != nil {
		return nil, err
	}
	n := s.snapshotLocked(new(arena.Arena), slot)
	return &n, nil
}

// snapshotLocked is snapshotSlot for a caller that holds the slot's lock in an open store.
func (s *Store) snapshotLocked(a *arena.Arena, slot uint16) slotSnapshot {
	s.closeMu.RLock()
	n := slotSnapshot{s: s, slot: slot, at: s.log.End()}
	// Collect the unsaved writes before taking the snapshot, so that a write that is drained in
	// between appears in both rather than in neither.
	n.unsaved = s.records.UnsavedWrites(a, slot)
	n.snap = s.db.NewSnapshot()
	return n
}

func (n *slotSnapshot) close() error {
	defer n.s.closeMu.RUnlock()
	return n.snap.Close()
}

// entryFunc receives a stored key, its parsed form and its value, which are valid during the call.
type entryFunc func(p keys.Parsed, key, value []byte) error

// each calls fn for the entries at or after from, in key order.
func (n *slotSnapshot) each(from []byte, fn entryFunc) (err error) {
	for from != nil && err == nil {
		from, err = n.readSome(from, fn)
	}
	return err
}

// iterReopenBytes is the number of bytes after which an iterator is reopened, so that it does not
// pin flushed memtables.
const iterReopenBytes = 32 << 20

// readSome reads part of the slot with one iterator. It returns the key to resume at, or nil at the
// end.
func (n *slotSnapshot) readSome(from []byte, fn entryFunc) (next []byte, err error) {
	it, err := n.snap.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: keys.AppendSlot(nil, int(n.slot)+1)})
	if err != nil {
		return nil, storeerr.Wrap(err)
	}
	m := &writeset.MergedIter{Store: it}
	defer func() { err = cmp.Or(err, m.Close()) }()
	m.Overlay(n.unsaved, false)
	for size, ok := 0, m.Seek(from); ok; ok = m.Next() {
		key := m.Key()
		if size >= iterReopenBytes {
			return slices.Clone(key), nil
		}
		value, err := m.Value()
		if err != nil {
			return nil, err
		}
		p, parsed := keys.Parse(key)
		if !parsed {
			return nil, fmt.Errorf("%w: slot %d: a key that does not parse", ErrCorrupt, n.slot)
		}
		if err := fn(p, key, value); err != nil {
			return nil, err
		}
		size += len(key) + len(value)
	}
	return nil, nil
}

// newBatchWriter returns a writer that fails once ctx is done or the store is closing.
func (s *Store) newBatchWriter(ctx context.Context, emit func(SlotBatch) error) *slotbatch.Writer {
	return slotbatch.NewWriter(func(b SlotBatch) error {
		if err := errors.Join(context.Cause(ctx), s.closing()); err != nil {
			return err
		}
		return emit(b)
	})
}

// ExportSlot emits a snapshot of a slot's data in key order, and returns the offset from which
// SlotTail continues. It holds the slot's lock only to take the snapshot. A batch is valid until
// emit returns, and an error from emit ends the export. Close waits for ExportSlot to return.
// For the server.
func (s *Store) ExportSlot(ctx context.Context, slot uint16, emit func(SlotBatch) error) (at Offset, err error) {
	if slot >= keys.Slots {
		return 0, fmt.Errorf("engine: no slot %d", slot)
	}
	if err := s.drainer.drainSlots(slot); err != nil {
		return 0, err
	}
	e := &exporter{w: s.newBatchWriter(ctx, emit)}
	e.w.Format = s.SlotFormat
	n, err := s.snapshotSlot(slot, func() error {
		switch {
		case s.slots[slot].importing != nil:
			return fmt.Errorf("%w: %d", ErrImporting, slot)
		case s.stale.Has(slot):
			return stale.Error(slot)
		case s.counters.LostLocked(slot):
			return errLost(slot)
		}
		e.logical = s.dbs.Load().Inverse()
		s.counters.StoredLocked(&e.counters, slot, s.slots[slot].nextID, nil, false)
		return nil
	})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, n.close()) }()
	return n.at, e.run(n)
}

// exporter translates a slot into the portable form of a SlotBatch.
type exporter struct {
	w        *slotbatch.Writer
	counters keys.Counters
	logical  dbtable.Inverse
	garbage  []uint64 // ids of the records of flushed databases
}

func (e *exporter) run(n *slotSnapshot) error {
	if err := e.w.Add(writeset.OpSet, keys.AppendImport(nil, n.slot), e.logical.Counters(&e.counters), 0); err != nil {
		return err
	}
	if err := n.each(keys.AppendKind(nil, n.slot, keys.KindCounters+1), e.entry); err != nil {
		return err
	}
	for _, id := range e.garbage {
		if err := e.w.Add(writeset.OpSet, keys.AppendGarbage(nil, n.slot, id), []byte{0}, 0); err != nil {
			return err
		}
	}
	return e.w.Flush()
}

// entry emits one stored key. It omits the records and expiry entries of flushed databases. Their
// sub-keys are exported, with their ids marked dead.
func (e *exporter) entry(p keys.Parsed, key, value []byte) error {
	if p.Kind != keys.KindMeta && p.Kind != keys.KindExpiry {
		return e.w.Add(writeset.OpSet, key, value, 0)
	}
	db, live := e.logical.Of(p.DB)
	if live {
		return e.w.Add(writeset.OpSet, key, value, db)
	}
	if p.Kind == keys.KindMeta {
		var h keys.Header
		if _, err := h.Decode(value); err != nil {
			return storeerr.CorruptRecord(p.Slot, err)
		}
		if h.ID != 0 {
			e.garbage = append(e.garbage, h.ID)
		}
	}
	return nil
}

// CopySlots writes the stored data of the slots to w verbatim, to repair a store with the same
// history (see SlotRepair). Each slot is copied from its own snapshot, and none contains data from
// after the returned offset. No lock is held while writing to w. Close waits for CopySlots to
// return. For the server.
//
// The output is a sequence of SlotBatch encodings without the three translations that make a batch
// portable (see package slotbatch), each prefixed with its length (4 bytes, little endian). Their
// format byte is always 1, because the log that accompanies them carries the data format.
func (s *Store) CopySlots(ctx context.Context, slots []uint16, w io.Writer) (at Offset, err error) {
	out := s.newCopyWriter(ctx, w)
	for _, slot := range slots {
		if slot >= keys.Slots {
			return at, fmt.Errorf("engine: no slot %d", slot)
		}
		// A drain only saves memory, and on a full disk it would wait indefinitely.
		if err = s.failure.Err(); err == nil && s.unwritable() == nil {
			err = s.drainer.drainSlots(slot)
		}
		if err != nil {
			return at, err
		}
		end, err := s.copySlot(slot, out)
		if err != nil {
			return at, err
		}
		at = max(at, end)
	}
	return at, nil
}

func (s *Store) newCopyWriter(ctx context.Context, w io.Writer) *slotbatch.Writer {
	return s.newBatchWriter(ctx, func(b SlotBatch) error {
		_, err := w.Write(binary.LittleEndian.AppendUint32(nil, uint32(len(b))))
		if err == nil {
			_, err = w.Write(b)
		}
		return err
	})
}

// CopyRange is like CopySlots for a range, which may include StoreWide. The copy has all writes
// that were Published before the call. For the server.
func (s *Store) CopyRange(ctx context.Context, r SlotRange, w io.Writer) error {
	var slots []uint16
	for slot := r.First; slot <= min(r.Last, keys.Slots-1); slot++ {
		slots = append(slots, slot)
	}
	if _, err := s.CopySlots(ctx, slots, w); err != nil || r.Last < StoreWide {
		return err
	}
	return s.copyStoreWide(s.newCopyWriter(ctx, w))
}

// copyStoreWide writes the replicated data outside the slots, which commits apply directly to
// Pebble.
func (s *Store) copyStoreWide(w *slotbatch.Writer) error {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if err := s.closing(); err != nil {
		return err
	}
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: keys.NodePrefix})
	if err != nil {
		return storeerr.Wrap(err)
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if logrecord.IsStoreWideKey(it.Key()) {
			value, readErr := it.ValueAndErr()
			if err = storeerr.Wrap(readErr); err == nil {
				err = w.Add(writeset.OpSet, it.Key(), value, 0)
			}
		}
	}
	if err := errors.Join(err, storeerr.Wrap(it.Close())); err != nil {
		return err
	}
	return w.Flush()
}

// copySlot writes one slot verbatim, flushes w, and returns the offset of the copy.
func (s *Store) copySlot(slot uint16, w *slotbatch.Writer) (at Offset, err error) {
	var counters *writeset.Op // nil if Pebble's copy is current
	n, err := s.snapshotSlot(slot, func() error {
		if s.counters.LostLocked(slot) {
			return errLost(slot)
		}
		if s.stale.Has(slot) {
			return stale.Error(slot)
		}
		if s.records.CountersUnsaved(slot) {
			var logged keys.Counters
			s.counters.Logged(&logged, slot)
			counters = &writeset.Op{Kind: writeset.OpSet, Key: keys.AppendCounters(nil, slot), Val: logged.Append(nil)}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, n.close()) }()
	if counters != nil {
		n.unsaved = slices.Insert(n.unsaved, 0, counters)
	}
	err = n.each(keys.AppendSlot(nil, int(slot)), func(p keys.Parsed, key, value []byte) error {
		return w.Add(writeset.OpSet, key, value, p.DB)
	})
	if err == nil {
		err = w.Flush()
	}
	return n.at, err
}

// CopySize returns the size of the keys and values in the given slots, and in all slots.
func (s *Store) CopySize(slots []uint16) (bytes, total int64) {
	for _, slot := range slots {
		bytes += s.SlotCounts(slot).Bytes
	}
	for slot := range uint16(keys.Slots) {
		total += s.SlotCounts(slot).Bytes
	}
	return bytes, total
}
