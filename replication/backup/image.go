package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// ErrImageTooLarge indicates that the log of an image exceeds Fetcher.MaxImageLog.
var ErrImageTooLarge = errors.New("too much log to replay in memory")

// OpenImage opens a line's store as of a point in time, for reading the given slots. The snapshot's
// files stay in the bucket, and blocks are fetched on demand. Only the log pieces that affect the
// slots are read, and only the records that affect them are written to dir, which must be empty.
// ctx applies to all reads until the store is closed.
func (f *Fetcher) OpenImage(ctx context.Context, dir string, line *repo.RestoreLine, slots *slotmap.Set, o engine.Options) (*engine.Store, error) {
	f.ensureDefaults()
	snap, err := repo.Get[repo.Snapshot](ctx, f.Bucket, line.Snapshot.Name())
	if err != nil {
		return nil, err
	}
	files := o
	files.FS, files.ReadOnly = newImageFS(ctx, f, f.FS.PathJoin(dir, "store"), snap), true
	// The filtered records get new offsets, so the log must start exactly where the files end. That
	// can be later than the snapshot's start; see engine.Checkpoint.
	applied, err := engine.AppliedOffset(dir, files)
	if err != nil {
		return nil, err
	}
	if applied < snap.Start.Offset || applied > snap.Until {
		return nil, fmt.Errorf("%w: the snapshot's files cover the log up to %d, but its log is %d to %d",
			engine.ErrCorrupt, applied, snap.Start.Offset, snap.Until)
	}
	store, log := engine.Incoming(dir, f.FS)
	if err := f.FS.MkdirAll(store, 0o755); err != nil {
		return nil, err
	}
	if err := f.slotLog(ctx, log, wal.Start{Offset: applied, Terms: snap.Terms.Before(applied)}, line, slots); err != nil {
		return nil, err
	}
	o.FS, o.ReadOnly = f.FS, false
	if err := engine.Install(dir, o); err != nil {
		return nil, err
	}
	for _, r := range slots.Ranges() {
		for slot := int(r.First); slot <= int(r.Last); slot++ {
			files.OnlySlots = append(files.OnlySlots, uint16(slot))
		}
	}
	return OpenRestored(dir, files)
}

// slotLog creates a log of the records after start that affect the slots.
func (f *Fetcher) slotLog(ctx context.Context, dir string, start wal.Start, line *repo.RestoreLine, slots *slotmap.Set) error {
	log, err := wal.Create(dir, start, wal.Options{FS: f.FS, SegmentSize: f.LogSegmentBytes, Policy: wal.No})
	if err != nil {
		return err
	}
	if err = f.fill(ctx, &slotSink{log: log, slots: slots, end: start.Offset, limit: f.MaxImageLog}, line); err == nil {
		err = log.Sync()
	}
	return errors.Join(err, log.Close())
}

// slotSink filters a line's log for the records of some slots. The records get new offsets, which
// is safe because the store only needs to know which records follow its files.
type slotSink struct {
	log   *wal.Log
	slots *slotmap.Set
	end   uint64 // end of the records examined
	limit uint64 // see Fetcher.MaxImageLog
	// resolved is the size of the values that the deltas stand for, which the replay holds in
	// memory.
	resolved uint64
}

// End implements sink.
func (s *slotSink) End() uint64 { return s.end }

func (s *slotSink) add(v *wal.Verbatim, _ []byte) error {
	s.end = v.End
	if !repo.Affects(&v.Record, s.slots) {
		return nil
	}
	if s.limit > 0 && s.log.End()-s.log.Start()+s.resolved > s.limit {
		return ErrImageTooLarge
	}
	n, err := engine.DeltaBytes(&v.Record)
	if err != nil {
		return err
	}
	s.resolved += uint64(n)
	_, err = s.log.Append(v.Kind, v.Slots, v.Payload)
	return err
}

// skips reports whether a piece can be skipped, and if so advances past it. That requires that it
// does not affect the slots and cannot contain the limit.
func (s *slotSink) skips(part *repo.Part, index *repo.Index, limit *repo.Limit) bool {
	if part.To > limit.MinOffset || index.AffectsAny(s.slots) {
		return false
	}
	s.end = part.To
	return true
}
