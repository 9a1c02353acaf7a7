package engine

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// loader brings a store that is being opened to the end of its log.
type loader struct {
	s  *Store
	mu sync.Mutex // serializes the goroutines of loadCounters
}

// recover replays the log from Pebble's applied offset, and then loads the in-memory state.
func (l *loader) recover() error {
	s := l.s
	start := time.Now()
	applied, err := s.db.AppliedOffset(false)
	if err != nil {
		return err
	}
	s.recovery.From = applied
	if s.recovery.Reach, err = s.db.Reach(applied); err != nil {
		return err
	}
	s.deltas.unlogged.reach.Store(s.recovery.Reach)
	s.loadRepairEnd()
	if end := s.log.End(); s.recovery.Reach > end {
		s.o.Logger.Error("store: the tail of the log is missing, and the store contains some of its writes; verify the data directory with cairn check",
			"end", end, "reach", s.recovery.Reach)
		// The search indexes follow the log and would miss those writes, so they must be rebuilt.
		if !s.o.ReadOnly {
			if err := s.dir.RemoveSearch(); err != nil {
				return err
			}
		}
	}
	if err := s.deltas.load(applied); err != nil {
		return err
	}
	if err := l.replay(applied); err != nil {
		return err
	}
	if s.stale.MaxBytes = maxStaleBytes; s.stale.Any() {
		s.logStale(s.stale.Slots()...)
	}
	s.drainer.drained.Store(s.log.End())
	if err := l.loadFormat(); err != nil {
		return err
	}
	if err := l.loadValue("the function libraries", keys.LibrariesKey, &s.libraries); err != nil {
		return err
	}
	if err := l.loadValue("the progress of the standby", keys.StandbyKey, &s.standby); err != nil {
		return err
	}
	if err := l.loadTable(); err != nil {
		return err
	}
	if err := l.loadCounters(applied); err != nil {
		return err
	}
	s.recovery.To = s.log.End()
	s.recovery.Took = time.Since(start)
	s.worldOffset = s.log.End()
	s.published.Store(s.worldOffset)
	if s.recovery.Records > 0 {
		s.o.Logger.Info("store: log replayed", "from", s.recovery.From, "to", s.recovery.To,
			"records", s.recovery.Records, "took", s.recovery.Took)
	}
	return nil
}

// replay applies the log records after applied, many per batch. Each batch stores the end of its
// last record as the applied offset, so after a crash replay resumes from Pebble's last flush.
func (l *loader) replay(applied Offset) error {
	s := l.s
	cur, err := s.log.Read(applied)
	if err != nil {
		return fmt.Errorf("%w: the store has applied the log up to offset %d, but the log holds %d to %d: %w",
			ErrCorrupt, applied, s.log.Start(), s.log.End(), err)
	}
	defer cur.Close()
	end := s.log.End()
	s.o.progress("replaying the log", 0, end-applied)
	r := replayer{
		db: s.db, batchBytes: s.drainer.batchBytes(), stale: &s.stale, readBase: s.readBase,
		onlySlots: s.o.OnlySlots, lostAt: s.lostTailStart(),
	}
	last := time.Now()
	for {
		rec, err := cur.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = r.add(&rec)
		}
		if err != nil {
			return fmt.Errorf("engine: replaying the log at offset %d: %w", cur.Offset(), err)
		}
		if time.Since(last) > 100*time.Millisecond {
			last = time.Now()
			s.o.progress("replaying the log", rec.End-applied, end-applied)
		}
	}
	if err := r.apply(); err != nil {
		return fmt.Errorf("engine: replaying the log: %w", err)
	}
	s.recovery.Records = r.records
	s.deltas.end.Store(max(s.DeltasEnd(), r.deltasEnd))
	s.o.progress("replaying the log", end-applied, end-applied)
	return s.failure.Err()
}

func (l *loader) loadTable() error {
	s := l.s
	v, closer, err := s.db.Get(keys.DatabasesKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return storeerr.Wrap(err)
	}
	defer closer.Close()
	t, err := dbtable.Decode(v)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	s.dbs.Store(t)
	s.noteMapping(s.log.End())
	return nil
}

// loadValue reads a store-wide value that is kept in memory.
func (l *loader) loadValue(name string, key []byte, into *atomic.Pointer[[]byte]) error {
	text, err := l.s.db.GetCopy(key)
	if err != nil {
		return fmt.Errorf("engine: reading %s: %w", name, err)
	}
	if text != nil {
		into.Store(&text)
	}
	return nil
}
