package backup

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// OpenSegmentStart opens the state that precedes the records of ReadSegment, like OpenImage.
func (f *Fetcher) OpenSegmentStart(ctx context.Context, dir string, seg *repo.Segment, o engine.Options) (*engine.Store, error) {
	line, until := seg.RestoreLine, seg.Snapshot.Until
	line.Limit = repo.Limit{Offset: until, MinOffset: until}
	if i := slices.IndexFunc(line.Log, func(p repo.Part) bool { return p.From >= until }); i >= 0 {
		line.Log = line.Log[:i]
	}
	return f.OpenImage(ctx, dir, &line, seg.Slots, o)
}

// ReadSegment calls fn for each record after the segment's snapshot that may affect its slots. wall
// is the earliest time, in Unix milliseconds, whose restore includes the record. The record is
// valid only during the call.
func (f *Fetcher) ReadSegment(ctx context.Context, seg *repo.Segment, fn func(r *wal.Record, wall int64) error) error {
	if f.Done == nil {
		f.Done = new(atomic.Int64)
	}
	s := &traceSink{ctx: ctx, slots: seg.Slots, end: seg.Snapshot.Until, history: seg.Marks, fn: fn}
	return f.fill(ctx, s, &seg.RestoreLine)
}

// traceSink forwards the records of some slots, each with the earliest time whose restore includes
// the record. That time is the record's timestamp on the storage's clock, clamped to the
// surrounding marks and never earlier than the time of a previous record; see Fetcher.part.
type traceSink struct {
	ctx   context.Context
	slots *slotmap.Set
	fn    func(r *wal.Record, wall int64) error
	end   uint64

	history []repo.Mark
	marks   []repo.Mark // the current piece's own marks that are still ahead
	skew    int64
	wall    int64 // the earliest time of the next record
}

// End implements sink.
func (s *traceSink) End() uint64 { return s.end }

// skips implements skipper.
func (s *traceSink) skips(part *repo.Part, index *repo.Index, limit *repo.Limit) bool {
	if part.To <= limit.MinOffset && !index.AffectsAny(s.slots) {
		s.end = part.To
		return true
	}
	s.marks, s.skew = slices.Clone(index.Marks), index.Skew
	slices.SortStableFunc(s.marks, func(a, b repo.Mark) int { return cmp.Compare(a.Offset, b.Offset) })
	return false
}

// pass drops the marks up to an offset, and returns the time of the next mark.
func (s *traceSink) pass(marks *[]repo.Mark, offset uint64) int64 {
	for ; len(*marks) > 0; *marks = (*marks)[1:] {
		m := (*marks)[0]
		if m.Offset > offset {
			return m.Wall
		}
		s.wall = max(s.wall, m.Wall+1)
	}
	return math.MaxInt64
}

func (s *traceSink) add(v *wal.Verbatim, _ []byte) error {
	s.end = v.End
	latest := min(s.pass(&s.history, v.Start), s.pass(&s.marks, v.Start))
	s.wall = min(max(s.wall, v.WallMillis+s.skew), latest)
	if !repo.Affects(&v.Record, s.slots) {
		return nil
	}
	if err := s.ctx.Err(); err != nil {
		return err
	}
	return s.fn(&v.Record, s.wall)
}
