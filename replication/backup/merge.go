package backup

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/internal/timescale"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// mergeAfter is the age at which small pieces are merged.
const mergeAfter = time.Hour

// smallPiece is a piece that may be merged into a larger one. The log is held until then, so
// merging reads nothing from the bucket.
type smallPiece struct {
	repo.Piece
	put time.Time
	at  time.Time // upload time by the storage's clock
}

// merge replaces several small pieces with one when they add up to a full piece, are old, or are
// the last of their term. Many small objects would slow down restores.
func (a *archiver) merge(ctx context.Context, last bool) {
	if i := slices.IndexFunc(a.small, func(p smallPiece) bool { return a.head.pins(p.From) }); i > 0 {
		a.submit(ctx, a.small[:i])
		a.small = a.small[i:]
	}
	if len(a.small) == 0 {
		return
	}
	first, newest := &a.small[0], &a.small[len(a.small)-1]
	if !last && newest.To-first.From < a.m.o.piece && a.m.o.Now().Sub(first.put) < timescale.Period(mergeAfter) {
		return
	}
	small := a.small
	a.small = nil
	switch {
	case newest.To-newest.From >= a.m.o.piece/2: // large enough to stay as it is
		small = small[:len(small)-1]
	case !last && newest.To-first.From > a.m.o.piece: // the newest piece starts the next batch
		small, a.small = small[:len(small)-1], small[len(small)-1:]
	}
	a.submit(ctx, small)
}

// submit passes small pieces to the merger. They remain as they are if it cannot keep up.
func (a *archiver) submit(ctx context.Context, small []smallPiece) {
	if len(small) < 2 || !a.m.merger.accepts() {
		return
	}
	if err := a.packMerged(ctx, small); err != nil {
		a.m.recordResult(taskMerge, err)
	}
}

// packMerged builds the merged piece from the local log, and queues it.
func (a *archiver) packMerged(ctx context.Context, small []smallPiece) error {
	last := small[len(small)-1]
	p, err := a.pack(ctx, small[0].From, last.To, last.To)
	if errors.Is(err, wal.ErrDropped) || errors.Is(err, wal.ErrCorrupt) {
		return nil // the node no longer has these records; keep the small pieces
	}
	if err != nil {
		return err
	}
	if p.To() != last.To { // they span a term boundary; keep the small pieces
		return nil
	}
	names := make([]string, len(small))
	p.Skew(a.skew.Load())
	for i := range small {
		wall := small[i].Wall
		// A piece's records were written before its upload, even if the node's clock shows a later
		// time.
		if at := small[i].at; !at.IsZero() {
			wall = min(wall, at.UnixMilli())
		}
		p.Mark(repo.Mark{Offset: small[i].To, Wall: wall})
		names[i] = small[i].Name()
	}
	piece, object, err := p.Seal(a.m.sealer, last.Line, last.Term, last.Wall)
	if err != nil {
		return err
	}
	a.m.merger.add(&mergedPiece{Piece: piece, object: bytes.Clone(object), replaces: names})
	return nil
}
