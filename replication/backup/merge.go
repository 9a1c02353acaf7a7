package backup

import (
	"bytes"
	"context"
	"errors"
	"time"

	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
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
func (a *archiver) merge(ctx context.Context, last bool) error {
	if len(a.small) == 0 {
		return nil
	}
	first, newest := &a.small[0], &a.small[len(a.small)-1]
	if !last && newest.To-first.From < a.m.o.piece && a.m.o.Now().Sub(first.put) < mergeAfter {
		return nil
	}
	small := a.small
	a.small = nil
	switch {
	case newest.To-newest.From >= a.m.o.piece/2: // large enough to stay as it is
		small = small[:len(small)-1]
	case !last && newest.To-first.From > a.m.o.piece: // the newest piece starts the next batch
		small, a.small = small[:len(small)-1], small[len(small)-1:]
	}
	if len(small) > 1 && !a.deleteDenied {
		if err := a.replace(ctx, small); err != nil {
			return err
		}
	}
	return a.moveHold()
}

func (a *archiver) replace(ctx context.Context, small []smallPiece) error {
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
	if _, err := a.m.b.Put(ctx, piece.Name(), bytes.NewReader(object), piece.Size); err != nil {
		return err
	}
	err = a.m.b.Delete(ctx, names...)
	if errors.Is(err, bucket.ErrDenied) {
		a.deleteDenied = true
		a.m.log.Info("backup: this node lacks delete permission, so small log pieces remain until `cairn backup prune` runs elsewhere")
		return nil
	}
	return err
}
