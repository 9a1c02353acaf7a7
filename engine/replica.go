package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/offline"
	"github.com/cairndb/cairn/engine/internal/storeerr"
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
	// applySlots limits the slots that a batch locks per core, to keep readers' waits short.
	applySlots = 512
	// maxApplyParts is the number of cores beyond which the serial part of a batch dominates.
	maxApplyParts = 8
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
	defer a.reset()
	for n < len(raw) {
		if !s.following.Load() {
			return n, 0, fmt.Errorf("%w: it is a primary", ErrDiverged)
		}
		records, need, invalid := a.gather(raw[n:])
		for len(records) > 0 {
			done, err := a.apply(ctx, nextBatch(records))
			if n += sizeOf(records[:done]); err != nil {
				return n, 0, err
			}
			records = records[done:]
		}
		if invalid != nil || len(a.records) == 0 {
			return n, need, invalid
		}
	}
	return n, 0, nil
}

// applier commits log records that were not made by a transaction: those of another node, and those
// of a slot import (slotimport.go). The caller of ApplyReplicated locks and logs each batch.
// Decoding is divided among cores by record, and publishing by slot (replica_publish.go).
type applier struct {
	s *Store

	// The buffers of ApplyReplicated.
	t        *Txn // used only for locking
	records  []logrecord.Record
	listed   []uint16                       // holds the records' Slots
	refs     [maxApplyParts][]logrecord.Ref // holds the records' Index
	locked   []uint16
	resolved []byte // holds the Ops of a batch's records that had deltas

	parts [maxApplyParts]applyPart // guarded by the publish lock
}

// reset releases the references to the caller's data, and unusually large buffers.
func (a *applier) reset() {
	clear(a.records)
	a.records, a.listed = a.records[:0], a.listed[:0]
	if cap(a.resolved) > 2*maxResolvedBytes {
		a.resolved = nil
	}
	for i := range a.refs {
		if cap(a.refs[i]) > applyGroup/4 {
			a.refs[i] = nil
		}
	}
}

// sizeOf returns the number of bytes in consecutive records.
func sizeOf(records []logrecord.Record) int {
	if len(records) == 0 {
		return 0
	}
	return int(records[len(records)-1].End - records[0].Start)
}

// partsFor returns the number of cores that work on records.
func (a *applier) partsFor(records []logrecord.Record) int {
	return floorPowerOfTwo(min(sizeOf(records)/a.s.o.minPartBytes, a.s.o.cores, maxApplyParts))
}

// gather decodes the next records. With an error, it returns those before the invalid one.
func (a *applier) gather(raw []byte) (records []logrecord.Record, need int, invalid error) {
	a.reset()
	start := a.s.log.End()
	for n := 0; n < applyGroup && len(a.listed) < applySlots*min(a.s.o.cores, maxApplyParts); {
		v, size, ok, err := wal.DecodeRecord(raw[n:], start+uint64(n), a.listed)
		if err != nil {
			invalid = fmt.Errorf("%w: %w", ErrDiverged, err)
			break
		}
		if !ok {
			need = size
			break
		}
		a.listed, v.Slots = v.Slots, v.Slots[len(a.listed):]
		a.records = append(a.records, logrecord.Record{Verbatim: v})
		n += size
	}
	if len(a.records) == 0 {
		return nil, need, invalid
	}
	parts := min(a.partsFor(a.records), len(a.records))
	if err := inParallel(parts, func(i int) error { return a.decodePart(i, parts) }); err != nil {
		bad := slices.IndexFunc(a.records, func(r logrecord.Record) bool { return r.Index == nil && r.Kind != wal.KindTerm })
		return a.records[:bad], 0, err
	}
	return a.records, need, invalid
}

// decodePart decodes one of several runs of the gathered records.
func (a *applier) decodePart(part, parts int) (err error) {
	records := a.records[len(a.records)*part/parts : len(a.records)*(part+1)/parts]
	refs := slices.Grow(a.refs[part][:0], 1) // the index of a valid record is never nil
	for i := 0; i < len(records) && err == nil; i++ {
		err = records[i].DecodeIndexed(&refs)
	}
	a.refs[part] = refs
	return err
}

// nextBatch returns the first records that can be applied together. A record that affects the
// entire store or an entire slot forms a separate batch.
func nextBatch(records []logrecord.Record) []logrecord.Record {
	resolved := 0
	for i := range records {
		if resolved += records[i].DeltaBytes; records[i].Barrier || resolved > maxResolvedBytes {
			return records[:max(i, 1)]
		}
	}
	return records
}

// apply commits a batch under the locks of its slots, like Txn.commit. It returns the number of
// records applied.
func (a *applier) apply(ctx context.Context, batch []logrecord.Record) (done int, err error) {
	s, first := a.s, &batch[0]
	if err := s.admission.wait(ctx, s.admission.tryDelete); err != nil {
		return 0, err
	}
	if s.followPending.Load() {
		if err := s.log.SetForeign(true); err != nil {
			return 0, logError(err)
		}
		s.followPending.Store(false)
	}
	// A record that raises the format is alone in its batch.
	if err := s.announceFormat(first.Format); err != nil {
		return 0, err
	}
	if err := a.resolve(batch); err != nil {
		return 0, err
	}
	a.lock(batch, true)
	done, err = a.commitObserved(batch)
	if a.t.finish(); err == nil {
		s.clearLogRepaired()
	}
	return done, err
}

func (a *applier) lock(batch []logrecord.Record, write bool) {
	if a.t == nil {
		a.t = a.s.NewTxn()
	}
	if batch[0].World {
		a.t.LockWorld()
		return
	}
	a.locked = a.locked[:0]
	for i := range batch {
		a.locked = append(a.locked, batch[i].Slots...)
	}
	a.t.Lock(a.locked, write)
}

// commit appends the records to the log, applies them, and returns their number. If the log rejects
// a record, the preceding ones are still applied.
func (a *applier) commit(batch []logrecord.Record) (done int, err error) {
	s := a.s
	if batch[0].World || len(batch[0].Drops) > 0 {
		// Deleting entire slots must not interleave with a drain batch.
		s.drainer.batch.Lock()
		defer s.drainer.batch.Unlock()
	}
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	if err := s.failure.Err(); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	for i := range batch {
		if batch[i].Kind == wal.KindDeltas {
			s.deltas.noteAppend(batch[i].DeltaBytes)
		}
		if _, err = s.log.AppendVerbatim(&batch[i].Verbatim); err != nil {
			if errors.Is(err, wal.ErrNotRecord) {
				err = fmt.Errorf("%w: %w", ErrDiverged, err)
			} else {
				err = logError(err)
			}
			break
		}
		done++
	}
	if done == 0 {
		return 0, err
	}
	if applyErr := a.applyDirect(batch[:done]); applyErr != nil {
		applyErr = fmt.Errorf("%w: %w", ErrUncertain, applyErr)
		s.failure.Set(applyErr)
		return done, applyErr
	}
	if pubErr := a.publish(batch[:done]); pubErr != nil {
		s.failure.Set(pubErr)
		return done, pubErr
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
		if a.s.stale.Any() || r.Kind == wal.KindDeltas && !r.WriteBack {
			if err := a.s.stale.Track(b, r.Ops); err != nil {
				return storeerr.Wrap(err)
			}
		}
		if r.Kind == wal.KindTerm || r.WriteBack && !a.s.imports.any() {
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
			case kind == delta.Kind || a.isWriteBack(key, flush):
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
// because those writes may be deletions of records that Pebble still has. The publish lock must be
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

// Divergent returns, in ascending order, the slots touched by the log records at or after from. It
// returns ErrNoRepair if those records also touch store-wide data, or if some of them are
// unavailable. For the server.
func (s *Store) Divergent(from Offset) ([]uint16, error) {
	if s.AheadOfLog() || from < s.RepairEnd() {
		return nil, fmt.Errorf("%w: the tail of the log is missing", ErrNoRepair)
	}
	if _, err := s.log.Flush(); err != nil {
		return nil, err
	}
	return offline.Divergent(s.log, from)
}
