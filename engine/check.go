package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/engine/internal/integrity"
	"github.com/cairndb/cairn/engine/internal/lsm"
)

// Report is the result of Check.
type Report struct {
	LogRecords uint64 // records read
	LogBytes   uint64
	Applied    Offset // offset up to which Pebble has applied the log
	LogEnd     Offset
	Keys       uint64
	Expires    uint64
	SubKeys    uint64 // elements and chunks
	Garbage    uint64 // dead ids awaiting reclamation
	Importing  uint64 // slots that are being imported
	Bytes      uint64 // total size of keys and values
	// Problems describes the first 100 problems. ProblemCount is the total.
	Problems     []string
	ProblemCount int
}

// Err returns an ErrCorrupt that lists the problems, or nil if there are none.
func (r *Report) Err() error {
	if r.ProblemCount == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d problems:\n  %s", ErrCorrupt, r.ProblemCount, strings.Join(r.Problems, "\n  "))
}

// Check verifies the data directory of a store that is not open. It does not modify the directory:
// the log after the applied offset is replayed in memory. An error means that the check could not
// be completed; inconsistencies are listed in the report.
func Check(ctx context.Context, dir string, o Options) (*Report, error) {
	o.ReadOnly = true
	s, err := Open(dir, o)
	if err != nil {
		return nil, err
	}
	r, err := s.Check(ctx)
	return r, errors.Join(err, s.Close())
}

// Check verifies a snapshot of the open store. It reads all data, without holding locks while it
// does, and checks that:
//
//   - every record in the log and the store decodes and has a valid checksum;
//   - every block of every table, including the filters, has a valid checksum;
//   - the counters match the stored keys;
//   - the expiry index lists exactly the keys that expire;
//   - every sub-key belongs to a value or to a dead id;
//   - the size of each collection's sub-keys matches its record; and
//   - Options.Verify reports no error.
func (s *Store) Check(ctx context.Context) (*Report, error) {
	view, snap, err := s.snapshotForCheck()
	if err != nil {
		return nil, err
	}
	defer s.closeMu.RUnlock()
	defer snap.Close()
	r, err := integrity.Check(ctx, view)
	return (*Report)(r), cmp.Or(snap.Err(), err)
}

// snapshotForCheck takes a snapshot of Pebble and of the in-memory counters. On success, s.closeMu
// is held.
func (s *Store) snapshotForCheck() (*integrity.Store, *lsm.Snapshot, error) {
	view := &integrity.Store{DB: s.db, Log: s.log, Records: s.records, ReadOnly: s.o.ReadOnly, Progress: s.o.progress}
	if verify := s.o.Verify; verify != nil {
		view.Verify = func(r integrity.Record) (integrity.Verifier, error) { return verify(Record(r)) }
	}
	if err := s.drainer.drain(); err != nil { // do most of the draining before locking
		return nil, nil, err
	}
	s.world.Lock()
	defer s.world.Unlock()
	if s.closed.Load() {
		return nil, nil, ErrClosed
	}
	if err := s.drainer.drain(); err != nil {
		return nil, nil, err
	}
	s.closeMu.RLock()
	snap := s.db.NewSnapshot()
	view.Snapshot, view.Databases, view.Importing = snap.Snapshot, s.dbs.Load(), s.Importing()
	view.LogEnd, view.LogStart = s.log.End(), s.log.Start()
	for slot := range view.Counters {
		s.counters.StoredLocked(&view.Counters[slot], uint16(slot), s.slots[slot].nextID, nil, false)
	}
	commits := s.commits.Load()
	view.Unchanged = func() bool { return s.commits.Load() == commits }
	view.ExpiresLate = func(slot uint16, at int64) (int64, bool) { return s.expiresLate(slot, at, commits) }
	return view, snap, nil
}

// expiresLate reports whether the slot's cached earliest expiry time is wrong, that is, missing or
// later than at, the expiry time of one of its keys. It returns false if the store's commit count
// no longer equals commits. It also returns false for a slot that is being written, because the
// expirer advances the cached time before it commits. It must not block on locks, because Close
// waits for Check.
func (s *Store) expiresLate(slot uint16, at int64, commits uint64) (earliest int64, late bool) {
	if earliest = s.expiries.earliest[slot].Load(); earliest != 0 && earliest <= at || !s.world.TryRLock() {
		return earliest, false
	}
	defer s.world.RUnlock()
	if !s.slots[slot].mu.TryRLock() {
		return earliest, false
	}
	defer s.slots[slot].mu.RUnlock()
	earliest = s.expiries.earliest[slot].Load()
	return earliest, (earliest == 0 || earliest > at) && s.commits.Load() == commits
}

// Digest returns a hash of all stored data except node-local keys, and the offset at which it was
// computed. Two stores whose logs are identical up to that offset have the same digest.
func (s *Store) Digest(ctx context.Context) (sum string, at Offset, err error) {
	s.world.Lock()
	if s.closed.Load() {
		s.world.Unlock()
		return "", 0, ErrClosed
	}
	if err := s.drainer.drain(); err != nil {
		s.world.Unlock()
		return "", 0, err
	}
	s.closeMu.RLock()
	snap := s.db.NewSnapshot()
	at = s.log.End()
	s.world.Unlock()
	defer s.closeMu.RUnlock()
	defer snap.Close()
	sum, err = integrity.Digest(ctx, snap.Snapshot)
	if err := cmp.Or(snap.Err(), err); err != nil {
		return "", 0, err
	}
	return sum, at, nil
}
