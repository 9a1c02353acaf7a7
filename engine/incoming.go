package engine

import (
	"cmp"
	"context"
	"errors"
	iofs "io/fs"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	wal "github.com/cairndb/cairn/engine/log"
)

// LinkOutgoing creates hard links to the store's files, so that Install does not wait while the
// file system frees their space. A file that it fails to link only makes Install slower. The
// caller must call RemoveOutgoing later. For the server.
func (s *Store) LinkOutgoing() {
	fs, from, to := s.o.FS, s.dir.Join(datadir.StoreDir), s.dir.Join(datadir.OldStoreDir)
	names, err := fs.List(from)
	if err != nil || fs.MkdirAll(to, 0o755) != nil {
		return
	}
	for _, name := range names {
		_ = fs.Link(fs.PathJoin(from, name), fs.PathJoin(to, name))
	}
}

// RemoveOutgoing removes the links of LinkOutgoing from dir until stop is closed. DiscardIncoming
// removes them too. For the server.
func RemoveOutgoing(dir string, fs vfs.FS, stop <-chan struct{}) error {
	dir = fs.PathJoin(dir, datadir.OldStoreDir)
	names, err := fs.List(dir)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		select {
		case <-stop:
			return nil
		default:
			_ = fs.Remove(fs.PathJoin(dir, name)) // RemoveAll reports a failure
		}
	}
	return fs.RemoveAll(dir)
}

// ReplayIncoming applies log, which is the open log of Incoming, to the staged store, so that
// little is left to replay after Install. It returns the offset that it has reached. The log may
// grow meanwhile. s only provides the options, and is not modified. For the server.
func (s *Store) ReplayIncoming(ctx context.Context, log *wal.Log) (applied Offset, err error) {
	end := log.End()
	if err := log.Sync(); err != nil { // Pebble must not get ahead of the log
		return 0, err
	}
	failure := storeerr.NewFailure(func(error) {})
	o := s.o.lsmOptions(s.dir, failure)
	o.Dir, o.Logger = s.dir.Join(datadir.NewStoreDir), slog.New(slog.DiscardHandler)
	o.CacheBytes, o.MaxOpenFiles, o.DisableTables = 1<<20, min(o.MaxOpenFiles, 64), true
	db, err := lsm.Open(o)
	if err != nil {
		return 0, err
	}
	// The failure aborts running compactions, for which Close would wait.
	stop := context.AfterFunc(ctx, func() { failure.Set(context.Cause(ctx)) })
	defer stop()
	r := incomingReplayer{replayer{db: db, batchBytes: s.drainer.batchBytes(), stale: new(stale.Set), readBase: db.GetCopy}}
	return end, cmp.Or(r.run(log, end), db.Close(), failure.Err())
}

// incomingReplayer replays and flushes one batch at a time.
type incomingReplayer struct{ replayer }

func (r *incomingReplayer) run(log *wal.Log, end Offset) error {
	from, err := r.db.AppliedOffset(false)
	if err == nil {
		err = r.stale.Load(r.db)
	}
	if err != nil {
		return err
	}
	cur, err := log.Read(from)
	if err != nil {
		return err
	}
	defer cur.Close()
	for cur.Offset() < end {
		rec, err := cur.Next()
		if err == nil {
			err = r.add(&rec)
		}
		if err == nil && r.repr == nil {
			err = r.flush()
		}
		if err != nil {
			return err
		}
	}
	if err := r.apply(); err != nil {
		return err
	}
	return r.flush()
}

func (r *incomingReplayer) flush() error {
	return cmp.Or(r.db.FlushAndSettle(), r.db.CompactionError(r.db.Metrics()))
}
