package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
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
	if err := l.replay(applied); err != nil {
		return err
	}
	s.drainer.drained.Store(s.log.End())
	if err := l.loadFormat(); err != nil {
		return err
	}
	if err := l.loadLibraries(); err != nil {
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

// replayInitialBytes is the initial capacity of a replay batch.
const replayInitialBytes = 256 << 10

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
	r := replayer{db: s.db, batchBytes: s.drainer.batchBytes()}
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
	s.o.progress("replaying the log", end-applied, end-applied)
	return s.failure.Err()
}

// replayer combines the operations of log records into batches. They are as large as the drainer's,
// so that they also bypass Pebble's skiplist.
type replayer struct {
	db         *lsm.DB
	batchBytes int
	records    uint64 // in all batches

	repr  []byte
	count uint64
	end   Offset
}

func (r *replayer) add(rec *wal.Record) error {
	if rec.Kind == wal.KindTerm {
		return nil
	}
	count, ops, err := logrecord.Ops(rec)
	if err != nil {
		return err
	}
	if r.repr == nil {
		r.repr = make([]byte, logrecord.BatchHeader, max(replayInitialBytes, logrecord.BatchHeader+len(ops)+64))
	}
	if need := len(r.repr) + len(ops) + 64; need > cap(r.repr) { // the log is long, so grow to full size at once
		r.repr = append(make([]byte, 0, max(need, r.batchBytes+replayInitialBytes)), r.repr...)
	}
	r.repr = append(r.repr, ops...)
	r.count += count
	r.end = rec.End
	r.records++
	if len(r.repr) < r.batchBytes {
		return nil
	}
	return r.apply()
}

func (r *replayer) apply() error {
	if r.end == 0 {
		return nil
	}
	b := r.db.NewBatch()
	defer func() { _ = b.Close() }()
	binary.LittleEndian.PutUint32(r.repr[8:], uint32(r.count))
	if err := b.SetRepr(r.repr); err != nil {
		return storeerr.Wrap(err)
	}
	err := r.db.ApplyAt(b, keys.AppliedKey, r.end)
	r.repr, r.count, r.end = nil, 0, 0 // Pebble may retain the buffer
	return err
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

func (l *loader) loadLibraries() error {
	text, closer, err := l.s.db.Get(keys.LibrariesKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return storeerr.Wrap(err)
	}
	defer closer.Close()
	text = slices.Clone(text)
	l.s.libraries.Store(&text)
	return nil
}
