package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/offline"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// This file is the engine's side of a resync in place; see replication/inplace.go.

var (
	// ErrResyncing indicates that a store is an empty placeholder for one that is being replaced in
	// place. It opens only as a follower.
	ErrResyncing = errors.New("engine: an in-place resync is incomplete")
	// ErrDamagedEdge indicates that Resync.Replace needs a wider range. For the server.
	ErrDamagedEdge = offline.ErrDamagedEdge
)

const (
	// StoreWide stands for the data outside the slots, where a slot is expected. For the server.
	StoreWide = keys.Slots
	// PartitionSlots is the width of the aligned slot ranges that no table spans if disk space is
	// limited. For the server.
	PartitionSlots = keys.Slots / lsm.Partitions
)

// Footprint describes the size of a store, in bytes. For the server.
type Footprint struct {
	// Slots has the uncompressed size of each slot.
	Slots []int64
	// Files is the size of Pebble's files, and Unflushed that of the records that they lack.
	Files, Unflushed int64
	// Log is the disk space of the log.
	Log int64
	// Rewrite is the free space that is needed to reclaim the space of replaced slots.
	Rewrite int64
}

func footprintOf(db *lsm.DB) Footprint {
	return Footprint{Files: int64(lsm.DiskUsage(db.Metrics())), Rewrite: int64(db.LargestRewrite())}
}

// Footprint returns the size of the store. For the server.
func (s *Store) Footprint() (Footprint, error) {
	slots := make([]int64, keys.Slots)
	for slot := range slots {
		slots[slot] = dataSize(s.counters.Slot(uint16(slot), &s.dbs.Load().IsLive))
	}
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if err := s.closing(); err != nil {
		return Footprint{}, err
	}
	flushed, err := s.db.AppliedOffset(true)
	f := footprintOf(s.db)
	f.Slots, f.Unflushed, f.Log = slots, int64(s.log.End()-flushed), s.log.Stats().DiskBytes
	return f, err
}

// SetAside starts a resync in place. It moves the store in dir, which must be flushed and closed,
// into a subdirectory, and atomically installs an empty one. For the server.
func SetAside(dir string, o Options, progress []byte) error {
	return modifyOffline(dir, &o, func(d datadir.Dir) error { return d.SetAside(progress) })
}

// HasResync reports whether dir holds a store that was set aside. For the server.
func HasResync(dir string, fs vfs.FS) bool { return datadir.Dir{FS: fs, Path: dir}.HasResync() }

// Resyncing returns ErrResyncing if this is the empty store of SetAside. For the server.
func (s *Store) Resyncing() error {
	if !s.setAside || s.End() > 0 {
		return nil
	}
	return fmt.Errorf("%w: this node must finish it as a replica; if its primary is lost, %s is a data directory with an old or a new copy of each slot",
		ErrResyncing, s.dir.Resync().Path)
}

// DiscardResync deletes a store that was set aside, unless it is still needed. For the server.
func (s *Store) DiscardResync() error {
	if s.Resyncing() != nil {
		return nil
	}
	return s.dir.RemoveResync()
}

// ResyncProgress returns the last argument of SetAside or Resync.SaveProgress. opened is set if the
// store has since been opened as a data directory, and may have changed. For the server.
func (s *Store) ResyncProgress() (progress []byte, opened bool, err error) {
	d := s.dir.Resync()
	f, err := d.FS.Open(d.Join(datadir.ProgressFile))
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	progress, err = io.ReadAll(io.LimitReader(f, 16<<20))
	_, noLog := d.FS.Stat(d.Join(datadir.LogDir))
	return progress, noLog == nil, err
}

// Resync is an open store that was set aside. It is not safe for concurrent use. For the server.
type Resync struct {
	s     *Store
	db    *lsm.DB
	mixed *offline.Mixed
	close func() error
}

// OpenResync opens the store that was set aside. All its work fails once ctx is done.
// For the server.
func (s *Store) OpenResync(ctx context.Context) (*Resync, error) {
	d := s.dir.Resync()
	lock, err := d.Lock(false)
	if err != nil {
		return nil, err
	}
	o := s.o.lsmOptions(d, storeerr.NewFailure(func(error) {}))
	o.CacheBytes, o.DisableTables, o.Ballast = 1<<20, true, s.dir.Join(datadir.BallastFile)
	// Each compaction needs space for its output.
	o.Compactions, o.RewriteAge, o.LowSpace = 1, 1, new(atomic.Bool)
	o.LowSpace.Store(true)
	r := &Resync{s: s}
	if r.db, err = lsm.Open(o); err == nil {
		r.mixed, err = offline.NewMixed(d, r.db, s.drainer.batchBytes())
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	stop := context.AfterFunc(ctx, func() { o.Failure.Set(context.Cause(ctx)) })
	r.close = sync.OnceValue(func() error {
		defer stop()
		return errors.Join(r.mixed.Close(), lock.Close())
	})
	return r, nil
}

// Footprint returns the fields Files and Rewrite.
func (r *Resync) Footprint() Footprint { return footprintOf(r.db) }

// Reclaim frees the disk space of replaced slots, until enough returns true or it can free no more.
func (r *Resync) Reclaim(ctx context.Context, enough func() bool) error {
	return r.db.Reclaim(ctx, enough)
}

// Replace writes the output of another store's CopyRange to the disk, syncs and verifies it, and
// then atomically replaces the slots with it.
func (r *Resync) Replace(ctx context.Context, slots SlotRange, in io.Reader) error {
	return r.mixed.Replace(ctx, slots.First, slots.Last, in)
}

// Apply applies a record of the other store's log to the store-wide data and the replaced slots.
func (r *Resync) Apply(v *wal.Verbatim, replaced func(slot uint16) bool) error {
	return r.mixed.Apply(v, replaced)
}

// SaveProgress makes the applied records durable, and then the caller's description of them.
func (r *Resync) SaveProgress(progress []byte) error {
	d := r.s.dir.Resync()
	if err := r.mixed.Flush(); err != nil {
		return err
	}
	if err := fsutil.ReplaceFile(d.FS, d.Join(datadir.ProgressFile), progress); err != nil {
		return err
	}
	// These exist if the store has been opened as a data directory.
	return errors.Join(d.FS.RemoveAll(d.Join(datadir.NamesDir)), d.FS.RemoveAll(d.Join(datadir.SearchDir)),
		d.FS.RemoveAll(d.Join(datadir.LogDir)))
}

// Stage closes the store, all of whose slots must have their state at the given point, and links it
// into the directories of Incoming for Install.
func (r *Resync) Stage(at wal.Start) error {
	d := r.s.dir
	if err := errors.Join(r.mixed.Complete(at.Offset), r.Close(), d.DiscardStaged()); err != nil {
		return err
	}
	if err := d.Resync().LinkStore(d.Join(datadir.NewStoreDir)); err != nil {
		return err
	}
	log, err := wal.Create(d.Join(datadir.NewLogDir), at, wal.Options{FS: d.FS, SegmentSize: r.s.o.LogSegmentBytes, Policy: wal.No})
	if err != nil {
		return err
	}
	return log.Close()
}

// Close closes the store. It is idempotent.
func (r *Resync) Close() error { return r.close() }
