package rdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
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

// maxAdvance limits the bytes of log by which a snapshot can be ahead of its checkpoint. Open
// replays them into memory.
const maxAdvance = 256 << 20

// ErrAdvanceLimit means that a PendingSnapshot can no longer reach the store's current state.
var ErrAdvanceLimit = errors.New("rdb: too much has been written since the checkpoint")

// TakeSnapshot returns a snapshot of s. fs is the file system that holds s, or nil for the
// operating system's.
func TakeSnapshot(ctx context.Context, s *engine.Store, fs vfs.FS) (_ *Snapshot, err error) {
	p, err := PrepareSnapshot(ctx, s, fs)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	return p.Open(ctx)
}

// PendingSnapshot is a snapshot whose point in time can still be advanced. Advancing is quick, so
// several stores can choose the same instant.
type PendingSnapshot struct {
	s          *engine.Store
	fs         vfs.FS
	checkpoint *engine.Checkpoint
	limit      engine.Offset // of at

	at   engine.Offset
	link uint32 // of the log at that offset
	now  time.Time
}

// PrepareSnapshot is the slow first step of TakeSnapshot. Close must be called.
func PrepareSnapshot(ctx context.Context, s *engine.Store, fs vfs.FS) (*PendingSnapshot, error) {
	if fs == nil {
		fs = vfs.Default
	}
	c, err := s.Checkpoint(ctx)
	if err != nil {
		return nil, err
	}
	p := &PendingSnapshot{s: s, fs: fs, checkpoint: c, limit: c.Until + maxAdvance, at: c.Until, now: time.UnixMilli(c.Wall)}
	if p.link, err = s.Log().LinkAt(p.at); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return p, nil
}

// Advance moves the snapshot to the store's current state, and returns its log offset. After
// ErrAdvanceLimit, only a new snapshot can reach that state.
func (p *PendingSnapshot) Advance() (engine.Offset, error) {
	at, now := p.s.End(), time.Now()
	if at > p.limit {
		return 0, ErrAdvanceLimit
	}
	if _, err := p.s.Log().Flush(); err != nil {
		return 0, err
	}
	link, err := p.s.Log().LinkAt(at)
	if err = cmp.Or(err, p.checkLog()); err != nil {
		return 0, err
	}
	p.at, p.link, p.now = at, link, now
	return at, nil
}

// PrefixCursors is engine.Store.PrefixCursorsAt for the snapshot's offset. It must precede Open.
func (p *PendingSnapshot) PrefixCursors(db int, prefix string) (cursors []uint64, ok bool) {
	return p.s.PrefixCursorsAt(db, prefix, p.at)
}

// checkLog fails if replication has discarded writes that the snapshot includes.
func (p *PendingSnapshot) checkLog() error {
	link, err := p.s.Log().LinkAt(p.at)
	if err == nil && link != p.link {
		err = errors.New("rdb: the log was rewound during the snapshot")
	}
	return err
}

// Open returns the snapshot once its writes are durable. Its clock is stopped, so nothing in it
// expires. Open can be called once.
func (p *PendingSnapshot) Open(ctx context.Context) (_ *Snapshot, err error) {
	if err := p.s.WaitStable(ctx, p.at); err != nil {
		return nil, err
	}
	fs, c := p.fs, p.checkpoint
	checkpoints := fs.PathDir(c.Dir)
	st := &Snapshot{At: p.at, fs: fs, dir: fs.PathJoin(checkpoints, snapshotPrefix+fs.PathBase(c.Dir))}
	err = st.assemble(p.s.Log(), c, fs.PathJoin(fs.PathDir(checkpoints), versionFile))
	if err = cmp.Or(err, p.checkLog()); err != nil {
		return nil, errors.Join(err, fs.RemoveAll(st.dir))
	}
	c.ReleaseLog()
	st.Store, err = engine.Open(st.dir, engine.Options{
		FS: fs, ReadOnly: true, Databases: p.s.Databases(), CacheBytes: snapshotCacheBytes, RecordCacheBytes: -1, MemTables: 2,
		Now: func() time.Time { return p.now },
	})
	if err != nil {
		return nil, errors.Join(err, fs.RemoveAll(st.dir))
	}
	if err := st.Store.Stale(); err != nil {
		return nil, errors.Join(err, st.Close())
	}
	return st, nil
}

// Close releases the checkpoint. It does not affect an opened Snapshot.
func (p *PendingSnapshot) Close() error { return p.checkpoint.Close() }

// assemble builds a data directory from the checkpoint and the log up to st.At.
func (st *Snapshot) assemble(from *wal.Log, c *engine.Checkpoint, version string) error {
	if err := fsutil.Mkdir(st.fs, st.dir, 0o755); err != nil {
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
	return errors.Join(copyLog(log, from, st.At), log.Close())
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
