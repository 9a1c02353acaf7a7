package engine

import (
	"encoding/binary"
	"errors"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/keys"
)

// A store whose log has lost its tail may keep some of the lost writes. Its next term is a repair
// term (see isRepairTerm). A copy from before that term lacks those writes, however much log
// it applies, and cannot apply a delta to one of them. Two rules keep deltas away from such copies:
//
//   - No replica applies a repair term. It gets a full sync, so every member and every snapshot
//     whose history has the term descends from the store that began it.
//   - The archive has no delta between a repair term and the first snapshot or hole after it.
//
// Both depend only on the term history and the backup storage, so they hold on any member, and
// across restarts and failovers.

// unloggedState relates the last repair term to the backup.
type unloggedState struct {
	reach     atomic.Uint64 // see Store.AheadOfLog
	repairEnd atomic.Uint64 // see Store.RepairEnd
	snapshot  atomic.Bool   // the backup is known to have a snapshot from after that term
	backedUp  atomic.Bool   // see Store.NoteBackup
}

// RepairEnd returns an offset just after the start of the last repair term, or 0.
// The log cannot bring a copy from before that offset up to date. It covers all log that was read
// before the call. For the server.
func (s *Store) RepairEnd() Offset { return s.deltas.unlogged.repairEnd.Load() }

func (s *Store) loadRepairEnd() {
	var end Offset
	for _, t := range s.log.Terms() {
		if isRepairTerm(t) {
			end = t.Start + 1
		}
	}
	s.deltas.unlogged.repairEnd.Store(end)
}

// lostTailStart returns the offset at which the log has lost records whose writes the store may
// contain, or 0. Deltas before that offset need not fit the store.
func (s *Store) lostTailStart() Offset {
	switch end := s.RepairEnd(); {
	case s.o.OnlySlots != nil: // a filtered log has other offsets
	case s.AheadOfLog():
		return s.log.End()
	case end > 0 && s.recovery.Reach >= end: // a crash may have undone the replay before that term
		return end - 1
	}
	return 0
}

// beginRepairTerm makes the store's contents the state of a new term. Writes must be excluded.
func (s *Store) beginRepairTerm(suffix string) error {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if err := s.closing(); err != nil {
		return err
	}
	s.deltas.unlogged.repairEnd.Store(s.log.End() + 1)
	s.deltas.unlogged.snapshot.Store(false)
	if err := s.log.BeginTerm(newReplicationID(suffix)); err != nil {
		s.loadRepairEnd()
		return err
	}
	s.clearLogRepaired()
	if err := s.dir.ClearUnlogged(); err != nil {
		s.o.Logger.Warn("store: failed to remove the marker of a lost log tail", "err", err)
	}
	end := s.log.End()
	s.published.Store(end) // a resync in place reads the log from here
	if !s.AheadOfLog() {
		return nil
	}
	// With the old reach, a copy would be ahead of its log too, and request one sync after another.
	s.deltas.unlogged.reach.Store(end)
	b := s.db.NewBatch()
	err := b.Set(keys.ReachedDirectKey, binary.BigEndian.AppendUint64(nil, end), nil)
	return errors.Join(err, s.db.ApplyAt(b, keys.ReachedDrainKey, end), b.Close())
}

// mayLackBases reports whether the backup may lack values that the store has.
func (s *Store) mayLackBases() bool { return s.deltas.unlogged.backedUp.Load() && s.NeedsSnapshot() }

// NeedsSnapshot reports whether the store may have writes that neither its log nor a backup
// contains. For the server.
func (s *Store) NeedsSnapshot() bool { return s.RepairEnd() > 0 && !s.deltas.unlogged.snapshot.Load() }

// NoteBackup records that the store is being backed up. It then logs no deltas while NeedsSnapshot
// is true. It must precede the first write. For the server.
func (s *Store) NoteBackup() { s.deltas.unlogged.backedUp.Store(true) }

// NoteSnapshot records that the backup has a snapshot of the log's history at an offset.
// For the server.
func (s *Store) NoteSnapshot(until Offset) {
	if until >= s.RepairEnd() {
		s.deltas.unlogged.snapshot.Store(true)
	}
}

// HasUnrestorableDeltas reports whether the log from an offset on may have deltas whose bases no
// snapshot contains. Only a primary without backups logs those. For the server.
func (s *Store) HasUnrestorableDeltas(from Offset) bool {
	if !s.NeedsSnapshot() {
		return false
	}
	from = max(from, s.RepairEnd()-1)
	return from < s.DeltasEnd() && logrecord.MayHaveDeltas(s.log, from, s.DeltasEnd())
}
