package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Live migration of slots to another store:
//
//	source                                        target
//	release := LogWholeValues(slots)
//	hold := HoldLog(End(), ForMigration, abort)   BeginImport(slots)
//	for each slot: ExportSlot ── batches ──▶      Import(batch)      each becomes a record in
//	                                                                 the target's log
//	SlotTail from the lowest offset ─ batches ─▶  Import(batch)      repeated, with hold.Move
//	stop writes; final SlotTail ── batches ──▶    Import(batch)
//	                                              EndImport(slots)   the slots become visible
//	DropSlots(slots), hold.Release(), release()
//
// A slot that is being imported is invisible: counts, scans and lookups ignore it, its keys do not
// expire, FLUSHALL skips it, and transactions cannot write to it. That state is logged, so it is
// replicated and survives a crash. The caller must end or drop any leftover imports, which
// Importing lists. ExportSlot and SlotTail may run concurrently for different slots, but the
// batches of one slot must be imported in order.
//
// An export does not survive a restart of the source, because the tail of its log may have been
// lost. A tail may start before the offset of a slot's export: batches hold absolute values, so the
// state converges once the tail reaches that offset.

// SlotBatch is a checksummed piece of one or more slots in transit to another store. Its size is
// about 256 KiB, and exceeds that by at most one entry.
type SlotBatch []byte

// Format returns the data format that a store needs in order to import the batch.
func (b SlotBatch) Format() int { return slotbatch.Format(b) }

// MaxSlotBatch is the maximum size of a SlotBatch.
const MaxSlotBatch = slotbatch.MaxBytes

var (
	// ErrBatch indicates that the bytes are not a valid SlotBatch, or contain operations that may
	// not be imported. Nothing was applied.
	ErrBatch = slotbatch.ErrInvalid
	// ErrBatchVersion indicates that the batch has an unknown format version.
	ErrBatchVersion = slotbatch.ErrVersion
	// ErrSlotInUse indicates that the slot holds keys and is not being imported.
	ErrSlotInUse = errors.New("engine: the slot holds keys")
	// ErrImporting indicates that the slot is being imported.
	ErrImporting = errors.New("engine: the slot is being imported")
	// ErrNotImporting indicates that the slot is not being imported.
	ErrNotImporting = errors.New("engine: the slot is not being imported")
	// ErrExportAgain indicates that SlotTail cannot continue the export, for example because
	// databases were renumbered. Drop the slot on the target and start again.
	ErrExportAgain = errors.New("engine: the slot must be exported again")
)

// SlotTail emits the logged writes to the slots, from offset from to at least offset to, which must
// not exceed End. It returns the offset at which to continue. The caller must hold the log from
// offset from onwards (Log().Hold), and have called LogWholeValues before that offset. See
// wal.Log.Read for log errors. For the server.
func (s *Store) SlotTail(ctx context.Context, slots []uint16, from, to Offset, emit func(SlotBatch) error) (end Offset, err error) {
	t := &tailer{s: s, ctx: ctx, end: from}
	for _, slot := range slots {
		if slot >= keys.Slots {
			return from, fmt.Errorf("engine: no slot %d", slot)
		}
		t.wanted[slot] = true
	}
	t.w = slotbatch.NewWriter(emit)
	t.w.Format = s.SlotFormat
	if err := t.snapshot(from, &to); err != nil {
		return from, err
	}
	defer s.closeMu.RUnlock()
	cur, err := s.log.Read(from)
	if err != nil {
		return from, err
	}
	if s.log.Written() < to {
		if _, err := s.log.Flush(); err != nil {
			return from, errors.Join(err, cur.Close())
		}
	}
	err = errors.Join(t.run(cur, to), cur.Close())
	return t.end, err
}

// tailer holds the state of one call to SlotTail.
type tailer struct {
	s       *Store
	ctx     context.Context
	w       *slotbatch.Writer
	wanted  [keys.Slots]bool
	logical dbtable.Inverse
	end     Offset
}

// snapshot captures the database mapping that applies to the log between from and to. On success,
// s.closeMu is held.
func (t *tailer) snapshot(from Offset, to *Offset) error {
	s := t.s
	s.world.RLock()
	defer s.world.RUnlock()
	if err := s.closing(); err != nil {
		return err
	}
	if s.mappedAt > from {
		return ErrExportAgain
	}
	*to = min(*to, s.log.End())
	t.logical = s.dbs.Load().Inverse()
	s.closeMu.RLock()
	return nil
}

// run emits the wanted slots' operations from the records up to offset to.
func (t *tailer) run(cur *wal.Cursor, to Offset) error {
	for n := 0; cur.Offset() < to; n++ {
		if n%1024 == 0 {
			if err := errors.Join(context.Cause(t.ctx), t.s.closing()); err != nil {
				return err
			}
		}
		rec, err := cur.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = t.record(&rec)
		}
		if err != nil {
			return err
		}
	}
	if err := t.w.Flush(); err != nil {
		return err
	}
	t.end = cur.Offset()
	return nil
}

// record emits the wanted slots' operations from one record.
func (t *tailer) record(rec *wal.Record) error {
	if rec.Kind == wal.KindTerm || !slices.ContainsFunc(rec.Slots, func(slot uint16) bool { return slot < keys.Slots && t.wanted[slot] }) {
		return nil
	}
	_, ops, err := logrecord.Ops(rec)
	if err != nil {
		return err
	}
	reader := batchrepr.Reader(ops)
	for {
		kind, key, value, ok, err := reader.Next()
		if err != nil {
			return fmt.Errorf("%w: record at %d: %w", ErrCorrupt, rec.Start, err)
		}
		if !ok {
			return nil
		}
		if len(key) < 2 || key[0] >= keys.Slots>>8 || !t.wanted[binary.BigEndian.Uint16(key)] {
			continue
		}
		if err := t.op(kind, key, value, rec.Kind == wal.KindFlushAll); err != nil {
			return err
		}
	}
}

func (t *tailer) op(kind pebble.InternalKeyKind, key, value []byte, flush bool) error {
	p, _ := keys.Parse(key)
	switch {
	case logrecord.DropsSlot(kind, key, value):
		if !flush {
			return ErrExportAgain // the slot was dropped
		}
		slot := binary.BigEndian.Uint16(key)
		return t.w.Add(writeset.OpDeleteRange, keys.AppendKind(nil, slot, keys.KindImport+1), value, 0)
	case kind == pebble.InternalKeyKindRangeDelete:
		return t.w.Add(writeset.OpDeleteRange, key, value, 0)
	case p.Kind == keys.KindImport || kind == DeltaKind:
		return ErrExportAgain
	case p.Kind == keys.KindCounters:
		var c keys.Counters
		if _, err := c.Decode(value); err != nil {
			return fmt.Errorf("%w: slot %d: %w", ErrCorrupt, p.Slot, err)
		}
		return t.w.Add(writeset.OpSet, keys.AppendImport(nil, p.Slot), t.logical.Counters(&c), 0)
	}
	db := uint8(0)
	if p.Kind == keys.KindMeta || p.Kind == keys.KindExpiry {
		var live bool
		if db, live = t.logical.Of(p.DB); !live {
			return nil
		}
	}
	if kind == pebble.InternalKeyKindDelete {
		return t.w.Add(writeset.OpDelete, key, nil, db)
	}
	return t.w.Add(writeset.OpSet, key, value, db)
}
