// Package offline inspects and repairs a store that is not open. It works on the log and on Pebble
// directly, without caches or workers.
package offline

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/lsm"
	wal "github.com/cairndb/cairn/engine/log"
)

// ErrAhead indicates that Pebble's files contain data from after the offset of a Rewind.
var ErrAhead = errors.New("engine: the store on the disk is ahead of the offset")

// Store is a store that is not open. The caller locks its directory.
type Store struct {
	Dir             datadir.Dir
	LogSegmentBytes int64
	Logger          *slog.Logger
	Now             func() time.Time
	// OpenLSM opens the directory's Pebble instance, without a log.
	OpenLSM func(readOnly bool) (*lsm.DB, error)
}

// Offsets returns the log offset up to which Pebble contains all writes, and the offset after which
// it contains none.
func (s *Store) Offsets() (applied, reach uint64, err error) {
	db, err := s.OpenLSM(true)
	if err != nil {
		return 0, 0, err
	}
	applied, err = db.AppliedOffset(false)
	reach, errReach := db.Reach(applied)
	return applied, reach, errors.Join(err, errReach, db.Close())
}

// applied implements wal.Options.Applied.
func (s *Store) applied() (uint64, error) {
	applied, _, err := s.Offsets()
	return applied, err
}

// Rewind truncates the log at an offset, unless Pebble contains data from after it.
func (s *Store) Rewind(to uint64) error {
	_, reach, err := s.Offsets()
	if err != nil {
		return err
	}
	if reach > to {
		return fmt.Errorf("%w: it has %d, the offset is %d", ErrAhead, reach, to)
	}
	return wal.Rewind(s.Dir.Join(datadir.LogDir), to, wal.Options{FS: s.Dir.FS, SegmentSize: s.LogSegmentBytes, Logger: s.Logger, Applied: s.applied})
}

// openOwnLog opens the log for reading, and skips the same damage as a start does.
func (s *Store) openOwnLog() (*wal.Log, error) {
	return wal.Open(s.Dir.Join(datadir.LogDir), wal.Options{FS: s.Dir.FS, ReadOnly: true, Logger: s.Logger, Applied: s.applied})
}

func (s *Store) openRead(subdir string) (*wal.Log, error) {
	return wal.Open(s.Dir.Join(subdir), wal.Options{FS: s.Dir.FS, ReadOnly: true, Logger: s.Logger, Now: s.Now})
}

// CheckLog reads the entire log and returns any error in it. A record must start at applied.
func (s *Store) CheckLog(applied uint64) error {
	l, err := s.openRead(datadir.LogDir)
	if err != nil {
		return err
	}
	defer l.Close()
	cur, err := l.Read(applied)
	if err != nil {
		return fmt.Errorf("the store has applied the log up to offset %d, but the log holds %d to %d: %w", applied, l.Start(), l.End(), err)
	}
	if err := errors.Join(readRecords(cur), cur.Close()); err != nil {
		return err
	}
	if cur, err = l.Read(l.Start()); err != nil {
		return err
	}
	return errors.Join(readRecords(cur), cur.Close())
}

func readRecords(cur *wal.Cursor) error {
	for {
		if _, err := cur.Next(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}
