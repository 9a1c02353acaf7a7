package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/engine/internal/datadir"
	wal "github.com/cairndb/cairn/engine/log"
)

// Checkpoint consists of hard links to the store's files at some point in time, and the log range
// needed to make them consistent. The files contain all writes up to Start, and may contain any
// subset of the writes up to Until. Replaying the log from Start to Until yields the exact state at
// Until.
type Checkpoint struct {
	Dir   string
	Files []CheckpointFile
	Start wal.Start // start of the log range
	Until Offset
	// Terms is the term history up to Until. Wall is the time at which the log ended at Until, in
	// unix milliseconds.
	Terms []wal.Term
	Wall  int64
	// Keys is the number of keys at Until, including expired keys that have not been removed. It is
	// -1 if the keys could not be counted without blocking other transactions.
	Keys int64
	// Format is a data format that covers the files and the log up to Until, except for deltas.
	Format int

	s    *Store
	hold *LogHold
}

// CheckpointFile is a file in Checkpoint.Dir.
type CheckpointFile struct {
	Name string
	Size int64
}

// Checkpoint creates a checkpoint without blocking commits. It flushes first, to keep the log range
// short. The log is retained from Start until Close or ReleaseLog is called, unless it would fill
// the disk.
func (s *Store) Checkpoint(ctx context.Context) (*Checkpoint, error) {
	return s.checkpoint(ctx, nil, 0)
}

// CheckpointWithIndexes is like Checkpoint, but includes the files of the search indexes. The log
// range is extended backwards to the first record that the indexes have not applied, unless that
// record is before floor. In that case the receiver verifies the indexes against the keys.
// For the server.
func (s *Store) CheckpointWithIndexes(ctx context.Context, floor Offset) (*Checkpoint, error) {
	s.world.RLock()
	x := s.hooks.indexer
	s.world.RUnlock()
	return s.checkpoint(ctx, x, s.intactFrom(floor))
}

// intactFrom raises an offset beyond any known corruption of the log.
func (s *Store) intactFrom(off Offset) Offset {
	if c := s.log.Corruption(); c != nil {
		return max(off, c.Offset+1)
	}
	return off
}

// IncludeUnarchived extends the log range backwards over the records that are held for the backup,
// but not before floor. It must precede ReleaseLog. For the server.
func (c *Checkpoint) IncludeUnarchived(floor Offset) error {
	s := c.s
	for floor = s.intactFrom(floor); ; {
		from, held := s.dropper.holds.oldest(ForBackup)
		if held && from < floor { // floor need not be the start of a record
			segments := s.log.Segments()
			i := slices.IndexFunc(segments, func(seg wal.SegmentInfo) bool { return seg.Start >= floor })
			if held = i >= 0; held {
				from = segments[i].Start
			}
		}
		if !held || from >= c.Start.Offset {
			return nil
		}
		hold, err := s.HoldLog(from, ForCheckpoint, nil)
		if errors.Is(err, wal.ErrDropped) { // the backup has just released it
			continue
		} else if err != nil {
			return err
		}
		c.hold.Release()
		c.hold = hold
		return c.startAt(from)
	}
}

func (s *Store) checkpoint(ctx context.Context, x Indexer, floor Offset) (_ *Checkpoint, err error) {
	c := &Checkpoint{s: s}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	if err := s.stale.Err(); err != nil {
		return nil, err
	}
	if err := s.Flush(ctx); err != nil {
		return nil, err
	}
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() {
		return nil, ErrClosed
	}
	// The start of the range is not known yet. A revocable hold on the entire log could be lost
	// because of records that the checkpoint does not need.
	all, err := s.log.Hold(s.log.Start())
	if err != nil {
		return nil, err
	}
	defer all.Release()
	from, err := s.db.AppliedOffset(true)
	if err != nil {
		return nil, err
	}
	name := strconv.FormatUint(s.checkpoints.Add(1), 10)
	c.Dir = s.o.FS.PathJoin(s.dir.Join(datadir.CheckpointDir), name)
	if err := s.db.Checkpoint(c.Dir); err != nil {
		return nil, s.explainCheckpointError(ctx, err)
	}
	// Add the indexes before Until is determined, because Until must cover every log record that
	// they have read.
	if x != nil {
		if from, err = c.addIndexes(x, from, max(floor, all.Offset())); err != nil {
			return nil, fmt.Errorf("engine: checkpoint: %w", err)
		}
	}
	if c.hold, err = s.HoldLog(from, ForCheckpoint, nil); err != nil {
		return nil, err
	}
	all.Release()
	if err := c.end(ctx); err != nil {
		return nil, err
	}
	if err := c.describe(from); err != nil {
		return nil, err
	}
	return c, nil
}

// addIndexes adds the files of the search indexes, and returns the new start of the log range.
func (c *Checkpoint) addIndexes(x Indexer, from, floor Offset) (_ Offset, err error) {
	fs, dir := c.s.o.FS, c.Dir+"."+datadir.SearchDir
	defer func() { err = errors.Join(err, fs.RemoveAll(dir)) }()
	hold, ok := x.Checkpoint(dir)
	if hold != nil {
		defer hold.Release()
		if at := hold.Offset(); at >= floor {
			from = min(from, at)
		}
	}
	if !ok || slices.ContainsFunc(c.s.damage.Damage(), inSearchDir) {
		return from, nil
	}
	names, err := fs.List(dir)
	if err != nil {
		return 0, err
	}
	for _, name := range names {
		if err := fs.Rename(fs.PathJoin(dir, name), fs.PathJoin(c.Dir, datadir.SearchPrefix+name)); err != nil {
			return 0, err
		}
	}
	return from, nil
}

const (
	// countTimeout is how long a checkpoint waits for an instant with no open transaction.
	countTimeout  = 200 * time.Millisecond
	countInterval = 50 * time.Microsecond
)

// end determines Until. It also counts the keys at Until, if it finds an instant with no writer.
func (c *Checkpoint) end(ctx context.Context) error {
	s := c.s
	c.Keys = -1
	for began := time.Now(); time.Since(began) < countTimeout && ctx.Err() == nil; time.Sleep(countInterval) {
		if s.world.TryLock() { // Lock would block all transactions while it waits
			c.Until, c.Keys = s.log.End(), s.counters.TotalKeys()
			s.world.Unlock()
			break
		}
	}
	c.Wall = s.nowMillis()
	if _, err := s.log.Flush(); err != nil {
		return fmt.Errorf("engine: checkpoint: %w", err)
	}
	if c.Keys < 0 {
		c.Until = s.log.Written()
	}
	for _, t := range s.log.Terms() {
		if t.Start < c.Until {
			c.Terms = append(c.Terms, t)
		}
	}
	return nil
}

// startAt sets the start of the log range.
func (c *Checkpoint) startAt(from Offset) (err error) {
	c.Start = wal.Start{Offset: from}
	if c.Start.Link, err = c.s.log.LinkAt(from); err != nil {
		return fmt.Errorf("engine: checkpoint: %w", err)
	}
	for _, t := range c.s.log.Terms() {
		if t.Start < from {
			c.Start.Terms = append(c.Start.Terms, t)
		}
	}
	return nil
}

func (c *Checkpoint) describe(from Offset) error {
	s := c.s
	c.Format = s.Format()
	if err := c.startAt(from); err != nil {
		return err
	}
	names, err := s.o.FS.List(c.Dir)
	if err != nil {
		return fmt.Errorf("engine: checkpoint: %w", err)
	}
	for _, name := range names {
		info, err := s.o.FS.Stat(s.o.FS.PathJoin(c.Dir, name))
		if err != nil {
			return fmt.Errorf("engine: checkpoint: %w", err)
		}
		c.Files = append(c.Files, CheckpointFile{Name: name, Size: info.Size()})
	}
	return nil
}

// ReleaseLog releases the checkpoint's hold on the log, without waiting for Close.
func (c *Checkpoint) ReleaseLog() { c.hold.Release() }

// Drop removes a file of the checkpoint that is no longer needed. If a compaction has made the file
// obsolete, this frees its disk space.
func (c *Checkpoint) Drop(name string) error {
	return c.s.o.FS.Remove(c.s.o.FS.PathJoin(c.Dir, name))
}

// Close removes the checkpoint's files and releases its hold on the log.
func (c *Checkpoint) Close() error {
	if c.hold != nil {
		c.hold.Release()
	}
	if c.Dir == "" {
		return nil
	}
	return c.s.o.FS.RemoveAll(c.Dir)
}
