package offline

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// If a store's log diverges from another node's at some offset (the fork), and Pebble already has
// data from after that offset, the store is repaired slot by slot:
//
//	slots.new   the other node's copies of the slots that the divergent records touch; being
//	            fetched, or fetched
//	log.new/    the other node's log, from the fork to at least the offset of the newest copy
//	REPAIR      slots.new, renamed once both are complete; this is the commit point
//
// After the commit point, the next open of the directory completes the repair. Each step can be
// restarted from its beginning:
//
//	in Pebble   empty the slots, write their copies, and move the applied offset back to the fork
//	in the log  truncate at the fork, and append log.new
//	finally     remove REPAIR
//
// The result is the other node's state at the end of log.new. The next Open replays the log from
// the applied offset, which is at or before the fork. Consider any stored key. If a replayed record
// writes or deletes it, individually or in a range, the last such record determines its value,
// because records hold absolute values. Otherwise its value is the same at the applied offset, at
// the fork and at every later offset: an untouched slot has that value from the common history, and
// a copy was made at one of those offsets. Copies therefore need not be made at the fork, or at the
// same offset as each other. Data outside the slots (the database mapping) must be untouched, or
// the repair is rejected. Package delta extends this argument to records with deltas.

// ErrNoRepair indicates that the store cannot be repaired slot by slot, and needs a full sync.
var ErrNoRepair = errors.New("engine: the store cannot be repaired slot by slot")

// Divergent returns, in ascending order, the slots touched by the records at or after from.
func Divergent(log *wal.Log, from uint64) ([]uint16, error) {
	cur, err := log.Read(from)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoRepair, err)
	}
	defer cur.Close()
	var touched [keys.Slots]bool
	for {
		rec, err := cur.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = markTouched(&rec, &touched)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoRepair, err)
		}
	}
	var slots []uint16
	for slot, is := range touched {
		if is {
			slots = append(slots, uint16(slot))
		}
	}
	return slots, nil
}

// markTouched marks the slots of a record. It fails if the record writes store-wide data.
func markTouched(rec *wal.Record, touched *[keys.Slots]bool) error {
	if rec.Kind == wal.KindTerm {
		return nil
	}
	r := logrecord.Record{Record: *rec}
	if err := r.Decode(); err != nil {
		return err
	}
	if r.World {
		return fmt.Errorf("the record at %d writes store-wide data", rec.Start)
	}
	for _, slot := range rec.Slots {
		if slot < keys.Slots {
			touched[slot] = true
		}
	}
	return nil
}

// Repair validates the staged repair, commits it and applies it. The directory must be locked.
func (s *Store) Repair() error {
	fresh := s.Dir.Join(datadir.NewSlotsFile)
	if err := s.validateRepair(fresh); err != nil {
		return err
	}
	// The fetched log may raise the format. This also syncs the directory.
	if err := s.raiseVersion(); err != nil {
		return fmt.Errorf("engine: repairing slots: %w", err)
	}
	if err := fsutil.Rename(s.Dir.FS, fresh, s.Dir.Join(datadir.RepairFile)); err != nil {
		return fmt.Errorf("engine: repairing slots: %w", err)
	}
	return s.FinishRepair()
}

// raiseVersion makes the version file cover the fetched log. Open lowers it again if possible, but
// does not search a long log for deltas.
func (s *Store) raiseVersion() error {
	fetched, err := s.openRead(datadir.NewLogDir)
	if err != nil {
		return err
	}
	defer fetched.Close()
	v, err := s.Dir.ReadVersion()
	if err != nil || v.Format >= datadir.DeltaFormat || logrecord.MayHaveDeltas(fetched, fetched.Start(), fetched.End()) {
		return s.Dir.WriteVersion(datadir.MaxFormat)
	}
	return s.Dir.WriteVersion(datadir.MaxStoredFormat)
}

// validateRepair checks all preconditions for the repair to complete and be correct.
func (s *Store) validateRepair(fresh string) error {
	_, reach, err := s.Offsets()
	if err != nil {
		return err
	}
	r, err := openRepair(s.Dir.FS, fresh)
	if err != nil {
		return err
	}
	from, slots := r.from, r.slots
	if err := errors.Join(r.each(func([]byte) error { return nil }), r.close()); err != nil {
		return err
	}
	own, err := s.openOwnLog()
	if err != nil {
		return err
	}
	defer own.Close()
	fetched, err := s.openRead(datadir.NewLogDir)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoRepair, err)
	}
	defer fetched.Close()
	ownLink, errOwn := own.LinkAt(from)
	link, errLink := fetched.LinkAt(from)
	switch {
	case errOwn != nil || errLink != nil || ownLink != link || fetched.Start() != from:
		return fmt.Errorf("%w: the fetched log begins at %d and does not continue the store's at %d: %w", ErrNoRepair, fetched.Start(), from, errors.Join(errOwn, errLink))
	case reach > own.End():
		return fmt.Errorf("%w: the tail of the log is missing", ErrNoRepair)
	}
	touched, err := Divergent(own, from)
	if err != nil {
		return err
	}
	for _, slot := range touched {
		if _, found := slices.BinarySearch(slots, slot); !found {
			return fmt.Errorf("%w: slot %d has diverged but is not part of the repair", ErrNoRepair, slot)
		}
	}
	return s.checkRepairSpace(fresh, int64(fetched.End()-from))
}

// checkRepairSpace rejects a repair for which there is not enough disk space, because a repair
// cannot be aborted once it has started.
func (s *Store) checkRepairSpace(fresh string, logBytes int64) error {
	info, err := s.Dir.FS.Stat(fresh)
	if err != nil {
		return err
	}
	need := uint64(2*info.Size() + logBytes)
	u, err := s.Dir.FS.GetDiskUsage(s.Dir.Path)
	if err == nil && need > u.AvailBytes {
		return fmt.Errorf("%w: %d MiB of disk space are free, but the repair needs %d", ErrNoRepair, u.AvailBytes>>20, need>>20)
	}
	return nil // try anyway if disk usage is unavailable
}

// FinishRepair completes a repair that has passed its commit point.
func (s *Store) FinishRepair() error {
	name := s.Dir.Join(datadir.RepairFile)
	r, err := openRepair(s.Dir.FS, name)
	if err != nil {
		return fmt.Errorf("engine: repairing slots: %w", err)
	}
	err = errors.Join(s.applyRepair(r), r.close())
	if err == nil {
		err = s.Dir.FS.Remove(name)
	}
	if err == nil {
		err = s.Dir.Sync()
	}
	if err != nil {
		return fmt.Errorf("engine: repairing slots: %w", err)
	}
	s.Logger.Info("store: slots were repaired", "slots", len(r.slots), "offset", r.from)
	return s.Dir.FS.RemoveAll(s.Dir.Join(datadir.NewLogDir))
}

// applyRepair repairs Pebble and then the log.
func (s *Store) applyRepair(r *repairReader) error {
	fetched, err := s.openRead(datadir.NewLogDir)
	if err != nil {
		return err
	}
	defer fetched.Close()
	if err := s.repairStore(r, fetched.End()); err != nil {
		return err
	}
	return s.replaceLogTail(r.from, fetched)
}

// repairStore replaces the slots in Pebble with their copies, which contain no data from after
// until.
func (s *Store) repairStore(r *repairReader, until uint64) error {
	db, err := s.OpenLSM(false)
	if err != nil {
		return err
	}
	return errors.Join(replaceSlots(db, r, until), db.Close())
}

func replaceSlots(db *lsm.DB, r *repairReader, until uint64) error {
	applied, err := db.AppliedOffset(false)
	if err != nil {
		return err
	}
	if err := EmptySlots(db, r.slots); err != nil {
		return err
	}
	err = r.each(func(repr []byte) error {
		b := db.NewBatch()
		if err := b.SetRepr(repr); err != nil {
			return storeerr.Wrap(err)
		}
		// Do not close the batch: Pebble would reuse its buffer for other batches.
		return storeerr.Wrap(db.Apply(b, pebble.NoSync))
	})
	if err == nil {
		err = stale.Forget(db, func(slot uint16) bool { return slices.Contains(r.slots, slot) })
	}
	if err != nil {
		return err
	}
	return setOffsets(db, min(applied, r.from), until)
}

// EmptySlots deletes all data of the slots, and the summary of the last clean shutdown.
func EmptySlots(db *lsm.DB, slots []uint16) error {
	b := db.NewBatch()
	defer func() { _ = b.Close() }()
	for _, slot := range slots {
		if err := b.DeleteRange(keys.AppendSlot(nil, int(slot)), keys.AppendSlot(nil, int(slot)+1), nil); err != nil {
			return storeerr.Wrap(err)
		}
	}
	if err := b.Delete(keys.SummaryKey, nil); err != nil {
		return storeerr.Wrap(err)
	}
	return storeerr.Wrap(db.Apply(b, pebble.NoSync))
}

// replaceLogTail replaces the log after the fork with the fetched log.
func (s *Store) replaceLogTail(from uint64, fetched *wal.Log) error {
	subdir := s.Dir.Join(datadir.LogDir)
	wo := wal.Options{FS: s.Dir.FS, SegmentSize: s.LogSegmentBytes, Policy: wal.No, Foreign: true, Logger: s.Logger, Now: s.Now, Applied: s.applied}
	log, err := wal.Open(subdir, wo) // completes a truncation that a crash interrupted
	if err != nil {
		return err
	}
	if err := log.Close(); err != nil {
		return err
	}
	if err := wal.Rewind(subdir, from, wo); err != nil {
		return err
	}
	if log, err = wal.Open(subdir, wo); err != nil {
		return err
	}
	err = AppendLog(log, fetched)
	if err == nil {
		err = log.Sync()
	}
	return errors.Join(err, log.Close())
}

// AppendLog appends the records of another log, starting at the end offset of this one.
func AppendLog(log, from *wal.Log) error {
	in, err := from.ReadRaw(log.End())
	if err != nil {
		return err
	}
	defer in.Close()
	var pending []byte
	buf := make([]byte, 256<<10)
	for {
		n, err := in.Read(buf)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		pending = append(pending, buf[:n]...)
		if pending, err = log.AppendRaw(pending); err != nil {
			return err
		}
	}
	if len(pending) > 0 {
		return fmt.Errorf("%w: the fetched log ends within a record", storeerr.ErrCorrupt)
	}
	return nil
}
