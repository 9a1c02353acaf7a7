package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/offline"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

var (
	// ErrReplica indicates that the store follows another node's log and rejects local writes.
	ErrReplica = errors.New("engine: the store follows another node's log")
	// ErrDiverged indicates that the received records do not continue the store's log.
	ErrDiverged = errors.New("engine: not a continuation of the store's log")
)

// Following reports whether the store follows another node's log. If so, only ApplyReplicated
// modifies it, and it does not expire or reclaim data itself.
func (s *Store) Following() bool { return s.following.Load() }

// Freeze stops local writes: transactions that have not committed are rejected, and the log stops
// growing. It returns whether the store was already frozen, and does not wait for the disk. Call
// Follow or Promote next. For the server.
func (s *Store) Freeze() (was bool) {
	s.world.Lock()
	defer s.world.Unlock()
	return s.following.Swap(true)
}

// Follow freezes the store and makes it a follower, which only ApplyReplicated modifies. It
// succeeds even on a full disk, so that a primary can step down. For the server.
func (s *Store) Follow() error {
	was := s.Freeze()
	if s.log.Foreign() {
		return nil
	}
	if err := s.log.SetForeign(true); errors.Is(err, wal.ErrNoSpace) || errors.Is(err, wal.ErrStalled) {
		s.followPending.Store(true)
	} else if err != nil {
		s.following.Store(was)
		return fmt.Errorf("engine: following another node: %w", err)
	}
	return nil
}

// Promote makes a follower writable. It durably starts a new term with a new replication ID before
// the first local write. It must not run concurrently with ApplyReplicated. For the server.
func (s *Store) Promote() error {
	if !s.following.Load() {
		return nil
	}
	if err := s.log.SetForeign(false); err != nil {
		return fmt.Errorf("engine: leaving follower mode: %w", err)
	}
	suffix := ""
	if s.log.WroteTail() { // in a cluster, even a primary opens its store as a follower
		suffix = restartSuffix
	}
	if err := s.beginTerm(suffix); err != nil {
		return errors.Join(fmt.Errorf("engine: starting a term: %w", err), s.log.SetForeign(true))
	}
	s.following.Store(false)
	s.limiter.tolerateExcess() // the old primary may have had a higher limit
	return nil
}

const (
	// applyGroup is the approximate number of bytes of records that are applied as one batch, under
	// the locks of all their slots.
	applyGroup = 256 << 10
	// applySlots limits the slots locked by one batch, to keep readers' waits short.
	applySlots = 1024
)

// ApplyReplicated appends the complete log records at the start of raw to the log verbatim, and
// applies them as a commit would. It returns the number of bytes consumed. The remainder is a
// partial record, which the caller passes again with more data; need is the size of that record, or
// 0 if it is not yet known. For the server.
//
// Records that were applied remain applied if an error occurs. ErrDiverged indicates that raw does
// not continue this log. ApplyReplicated must not be called concurrently.
func (s *Store) ApplyReplicated(ctx context.Context, raw []byte) (n, need int, err error) {
	a := &s.applier
	for n < len(raw) {
		if !s.following.Load() {
			return n, 0, fmt.Errorf("%w: it is a primary", ErrDiverged)
		}
		gathered, need, err := a.gather(raw[n:])
		if err != nil || gathered == 0 {
			return n, need, err
		}
		if err := s.admission.wait(ctx, s.admission.tryDelete); err != nil {
			return n, 0, err
		}
		if s.followPending.Load() {
			if err := s.log.SetForeign(true); err != nil {
				return n, 0, logError(err)
			}
			s.followPending.Store(false)
		}
		applied, err := a.apply()
		n += applied
		if err != nil {
			return n, 0, err
		}
		s.clearLogRepaired()
	}
	return n, 0, nil
}

// applier commits log records that were not made by a transaction: those of another node, and those
// of a slot import (slotimport.go).
type applier struct {
	s *Store

	// The current batch of ApplyReplicated.
	t       *Txn // used only for locking
	records []logrecord.Record
	slots   []uint16
	world   bool
	drops   bool
}

// gather decodes the next batch of records. A record that affects the entire store or an entire
// slot forms a separate batch.
func (a *applier) gather(raw []byte) (n, need int, err error) {
	a.records, a.slots, a.world, a.drops = a.records[:0], a.slots[:0], false, false
	at := a.s.log.End()
	for n < applyGroup && len(a.slots) < applySlots {
		v, size, ok, err := wal.DecodeRecord(raw[n:], at, nil)
		if err != nil {
			return 0, 0, fmt.Errorf("%w: %w", ErrDiverged, err)
		}
		if !ok {
			need = size
			break
		}
		r := logrecord.Record{Verbatim: v, Size: size}
		if err := r.Decode(); err != nil {
			return 0, 0, err
		}
		if r.Barrier && len(a.records) > 0 {
			break
		}
		a.records = append(a.records, r)
		a.slots = append(a.slots, v.Slots...)
		n += size
		at += uint64(size)
		if r.Barrier {
			a.world, a.drops = r.World, len(r.Drops) > 0
			break
		}
	}
	return n, need, nil
}

// apply commits the gathered records under the locks of their slots, like Txn.commit. It returns
// the number of bytes applied.
func (a *applier) apply() (n int, err error) {
	s := a.s
	// A record that raises the format is alone in its batch.
	if err := s.announceFormat(a.records[0].Format); err != nil {
		return 0, err
	}
	if a.t == nil {
		a.t = s.NewTxn()
	}
	if a.world {
		a.t.LockWorld()
	} else {
		a.t.Lock(a.slots, true)
	}
	defer a.t.finish()
	if a.world || a.drops {
		// Deleting entire slots must not interleave with a drain batch.
		s.drainer.batch.Lock()
		defer s.drainer.batch.Unlock()
	}
	done, err := a.commit()
	for i := range a.records[:done] {
		n += a.records[i].Size
	}
	return n, err
}

// commit appends the records to the log, applies them, and returns their number. If the log rejects
// a record, the preceding ones are still applied.
func (a *applier) commit() (done int, err error) {
	s := a.s
	s.commitMu.Lock()
	defer s.commitMu.Unlock()
	if err := s.failure.Err(); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	for i := range a.records {
		if _, err = s.log.AppendVerbatim(&a.records[i].Verbatim); err != nil {
			if errors.Is(err, wal.ErrNotRecord) {
				err = fmt.Errorf("%w: %w", ErrDiverged, err)
			} else {
				err = logError(err)
			}
			break
		}
		done++
	}
	if applyErr := a.applyDirect(a.records[:done]); applyErr != nil {
		applyErr = fmt.Errorf("%w: %w", ErrUncertain, applyErr)
		s.failure.Set(applyErr)
		return done, applyErr
	}
	for i := range a.records[:done] {
		if pubErr := a.publish(&a.records[i]); pubErr != nil {
			s.failure.Set(pubErr)
			return done, pubErr
		}
	}
	s.commits.Add(uint64(done))
	s.noteWrites()
	return done, err
}

// applyDirect applies the operations that go directly to Pebble. See Txn.encode.
func (a *applier) applyDirect(records []logrecord.Record) error {
	b := a.s.db.NewBatch()
	if len(records) == 1 && records[0].Repr != nil {
		r := &records[0]
		binary.LittleEndian.PutUint32(r.Repr[8:], uint32(r.Count))
		if err := b.SetRepr(r.Repr); err != nil {
			return storeerr.Wrap(err)
		}
		// Do not close the batch: Pebble would reuse its buffer for other batches.
		return a.s.db.ApplyAt(b, keys.ReachedDirectKey, r.End)
	}
	defer func() { _ = b.Close() }()
	for i := range records {
		r := &records[i]
		if r.Kind == wal.KindTerm {
			continue
		}
		flush := r.Kind == wal.KindFlushAll
		if flush {
			if err := a.deleteUnsavedSlots(b); err != nil {
				return err
			}
		}
		err := r.Each(func(kind pebble.InternalKeyKind, key, value []byte) error {
			switch {
			case kind == pebble.InternalKeyKindRangeDelete:
				return b.DeleteRange(key, value, nil)
			case a.isWriteBack(key, flush):
				return nil
			case kind == pebble.InternalKeyKindSet:
				return b.Set(key, value, nil)
			}
			return b.Delete(key, nil)
		})
		if err != nil {
			return err
		}
	}
	if b.Empty() {
		return nil
	}
	if r := &records[0]; r.Kind == wal.KindFlushAll || len(r.Drops) > 0 { // it is alone in its batch
		a.s.damage.ExciseDropped(b, r.End)
	}
	return a.s.db.ApplyAt(b, keys.ReachedDirectKey, records[len(records)-1].End)
}

// isWriteBack reports whether a key reaches Pebble through the record cache or the trees. The data
// of a slot that is being imported never does.
func (a *applier) isWriteBack(key []byte, flush bool) bool {
	if len(key) < 3 || key[0] >= keys.Slots>>8 {
		return false
	}
	switch keys.Kind(key[2]) {
	case keys.KindMeta, keys.KindSub, keys.KindExpiry:
		return a.s.slots[binary.BigEndian.Uint16(key)].importing == nil
	case keys.KindCounters:
		return !flush
	}
	return false
}

// deleteUnsavedSlots deletes the keys, sub-keys and expiry index of every slot with unsaved writes,
// because those writes may be deletions of records that Pebble still has. The commit mutex must be
// held.
func (a *applier) deleteUnsavedSlots(b *pebble.Batch) error {
	for slot := range uint16(keys.Slots) {
		if !a.s.records.HasUnsaved(slot) {
			continue
		}
		from, to := keys.AppendKind(nil, slot, keys.KindExpiry), keys.AppendKindEnd(nil, slot, keys.KindSub)
		if err := b.DeleteRange(from, to, nil); err != nil {
			return storeerr.Wrap(err)
		}
	}
	return nil
}

// publish applies a log record to all in-memory state. The record's slot locks and the commit mutex
// must be held.
func (a *applier) publish(r *logrecord.Record) error {
	s := a.s
	if r.Kind == wal.KindTerm {
		return nil
	}
	if r.Kind == wal.KindFlushAll {
		s.resetMemoryState()
		for db := range s.o.Databases {
			s.hooks.modified(s.DB(db), nil)
		}
	}
	if len(r.Drops) > 0 {
		a.resetSlotState(r.Drops)
		s.hooks.slotsChanged(r.Drops...)
	}
	for _, slot := range r.Slots {
		s.slots[slot].offset = r.End
		s.derived.Drop(slot)
	}
	subs := s.records.NewSubWriter()
	err := r.Each(func(kind pebble.InternalKeyKind, key, value []byte) error {
		if kind == pebble.InternalKeyKindRangeDelete {
			s.deleteSubRange(&subs, key, value)
			return nil
		}
		if string(key) == string(keys.DatabasesKey) {
			return a.replaceTable(value)
		}
		if string(key) == string(keys.LibrariesKey) {
			text := slices.Clone(value)
			s.libraries.Store(&text)
			return nil
		}
		if string(key) == string(keys.FormatKey) {
			return s.publishFormat(value)
		}
		if logrecord.IsCatalogKey(key) {
			s.catalogChanged(key, slices.Clone(value))
			return nil
		}
		p, _ := keys.Parse(key)
		if p.Kind == keys.KindImport || s.slots[p.Slot].importing != nil {
			return a.publishImport(&p, kind, value)
		}
		set := kind == pebble.InternalKeyKindSet
		if v, ok := subtree.OwnerOfKey(key); ok {
			subs.Write(v, v.ID >= s.slots[v.Slot].nextID, btree.Hint{}, key, value, set)
		}
		return a.publishOp(&p, set, key, value)
	})
	subs.End()
	if r.World {
		s.worldOffset = r.End
		s.noteMapping(r.End)
	}
	if err == nil {
		err = a.notifyReplicated(r)
	}
	s.published.Store(r.End)
	return err
}

func (a *applier) publishOp(p *keys.Parsed, set bool, key, value []byte) error {
	s := a.s
	switch p.Kind {
	case keys.KindMeta:
		if !set {
			value = nil
		}
		s.records.Put(p.Slot, writeset.Hash(key), key, value)
		s.hooks.modified(p.DB, p.Name)
	case keys.KindExpiry:
		if set {
			s.expiries.lower(p.Slot, p.ExpireAt)
		}
		if p.Expiry == keys.ExpireField {
			s.fieldKeys.MarkStale(p.Slot)
		}
	case keys.KindGarbage:
		if set {
			s.reclaimer.add(p.Slot)
		}
	case keys.KindCounters:
		var c keys.Counters
		if _, err := c.Decode(value); err != nil {
			return fmt.Errorf("%w: slot %d: %w", ErrCorrupt, p.Slot, err)
		}
		if s.counters.LostLocked(p.Slot) { // the slot has not been checked for expiring keys or dead ids
			s.expiries.lower(p.Slot, 1)
			s.fieldKeys.MarkStale(p.Slot)
			s.reclaimer.add(p.Slot)
		}
		s.slots[p.Slot].nextID = c.NextID
		s.counters.Load(p.Slot, &c)
		s.records.CountersChanged(p.Slot)
	}
	return nil
}

// replaceTable installs a database table from the primary (FLUSHDB, SWAPDB).
func (a *applier) replaceTable(value []byte) error {
	next, err := dbtable.Decode(value)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	old := a.s.dbs.Swap(next)
	for db := range a.s.o.Databases {
		if old.Physical[db] != next.Physical[db] {
			a.s.hooks.modified(next.Physical[db], nil)
		}
	}
	return nil
}

// Divergent returns, in ascending order, the slots touched by the log records at or after from. It
// returns ErrNoRepair if those records also touch store-wide data, or if some of them are
// unavailable. For the server.
func (s *Store) Divergent(from Offset) ([]uint16, error) {
	if s.recovery.Reach > s.recovery.To {
		return nil, fmt.Errorf("%w: the tail of the log is missing", ErrNoRepair)
	}
	if _, err := s.log.Flush(); err != nil {
		return nil, err
	}
	return offline.Divergent(s.log, from)
}
