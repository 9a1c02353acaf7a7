package rdb

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

// Snapshot is a read-only, point-in-time copy of a store. Its files are hard links to those of the
// source store, which remains online.
type Snapshot struct {
	*engine.Store
	At engine.Offset // log offset of the snapshot

	fs  vfs.FS
	dir string
}

// snapshotPrefix starts the name of a snapshot's directory. Snapshots are created in the checkpoint
// directory, which is removed at startup.
const snapshotPrefix = "still-"

// Contents of a data directory; see docs/internals/format.md.
const (
	versionFile = "CAIRN"
	storeDir    = "store"
	logDir      = "log"
)

// A snapshot is read sequentially, so it benefits little from caches.
const (
	snapshotCacheBytes   = 8 << 20 // bytes
	snapshotSegmentBytes = 1 << 20 // log segment size in bytes
	rawPiece             = 256 << 10
)

// TakeSnapshot returns a snapshot of s. fs is the file system that holds s, or nil for the
// operating system's.
func TakeSnapshot(ctx context.Context, s *engine.Store, fs vfs.FS) (_ *Snapshot, err error) {
	if fs == nil {
		fs = vfs.Default
	}
	c, err := s.Checkpoint(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	checkpoints := fs.PathDir(c.Dir)
	st := &Snapshot{At: c.Until, fs: fs, dir: fs.PathJoin(checkpoints, snapshotPrefix+fs.PathBase(c.Dir))}
	if err := st.assemble(s.Log(), c, fs.PathJoin(fs.PathDir(checkpoints), versionFile)); err != nil {
		return nil, errors.Join(err, fs.RemoveAll(st.dir))
	}
	st.Store, err = engine.Open(st.dir, engine.Options{
		FS: fs, ReadOnly: true, Databases: s.Databases(), CacheBytes: snapshotCacheBytes, RecordCacheBytes: -1, MemTables: 2,
	})
	if err != nil {
		return nil, errors.Join(err, fs.RemoveAll(st.dir))
	}
	if err := st.Store.Stale(); err != nil {
		return nil, errors.Join(err, st.Close())
	}
	return st, nil
}

// assemble builds a data directory from the checkpoint and its part of the log.
func (st *Snapshot) assemble(from *wal.Log, c *engine.Checkpoint, version string) error {
	if err := st.fs.MkdirAll(st.dir, 0o755); err != nil {
		return err
	}
	if err := vfs.Copy(st.fs, version, st.fs.PathJoin(st.dir, versionFile)); err != nil {
		return err
	}
	if err := st.fs.Rename(c.Dir, st.fs.PathJoin(st.dir, storeDir)); err != nil {
		return err
	}
	log, err := wal.Create(st.fs.PathJoin(st.dir, logDir), c.Start, wal.Options{FS: st.fs, SegmentSize: snapshotSegmentBytes})
	if err != nil {
		return err
	}
	return errors.Join(copyLog(log, from, c.Until), log.Close())
}

// copyLog copies records from one log to another, up to the offset until.
func copyLog(to, from *wal.Log, until engine.Offset) error {
	r, err := from.ReadRaw(to.End())
	if err != nil {
		return err
	}
	defer r.Close()
	piece := make([]byte, rawPiece)
	var pending []byte
	for r.Offset() < until {
		n, err := r.Read(piece[:min(rawPiece, until-r.Offset())])
		if err != nil && !errors.Is(err, io.EOF) || n == 0 {
			return fmt.Errorf("rdb: failed to read the log up to offset %d: %w", until, err)
		}
		if pending, err = to.AppendRaw(append(pending, piece[:n]...)); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the snapshot and removes its files.
func (st *Snapshot) Close() error { return errors.Join(st.Store.Close(), st.fs.RemoveAll(st.dir)) }
