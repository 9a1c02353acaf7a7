package engine

import "sync/atomic"

// unloggedState tracks whether the store has writes that its log has lost, and that no snapshot
// contains. A restore could not apply a delta to such a value. The store's reach reveals these
// writes only until the log has grown past it, so a marker file preserves the fact.
type unloggedState struct {
	present  atomic.Bool
	backedUp atomic.Bool // see Store.NoteBackup
}

// loadUnlogged must precede the first append to the log.
func (s *Store) loadUnlogged() {
	s.deltas.unlogged.present.Store(s.AheadOfLog() || s.dir.HasUnlogged())
	if !s.AheadOfLog() {
		return
	}
	if err := s.dir.MarkUnlogged(); err != nil { // a full disk must not prevent the start
		s.o.Logger.Error("store: failed to record the loss of the log's tail; take a backup snapshot before the next restart", "err", err)
	}
}

// mayLackBases reports whether a reader of the log may lack values that the store has.
func (s *Store) mayLackBases() bool {
	return s.recovery.Reach > s.recovery.To || s.deltas.unlogged.backedUp.Load() && s.NeedsSnapshot()
}

// NeedsSnapshot reports whether the store has writes that neither its log nor a backup contains.
// For the server.
func (s *Store) NeedsSnapshot() bool { return s.deltas.unlogged.present.Load() }

// NoteBackup records that the store is being backed up. It then logs no deltas while NeedsSnapshot
// is true. It must precede the first write. For the server.
func (s *Store) NoteBackup() { s.deltas.unlogged.backedUp.Store(true) }

// NoteSnapshot records that the backup has a checkpoint that was created since Open.
// For the server.
func (s *Store) NoteSnapshot() {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() || !s.deltas.unlogged.present.Swap(false) {
		return
	}
	if err := s.dir.ClearUnlogged(); err != nil {
		s.o.Logger.Warn("store: failed to record a snapshot; the next start will take another", "err", err)
	}
}
