package backup

import (
	"context"
	"errors"
	"time"

	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// A primary records a hole if it lacks log that the archive needs: a sync before its promotion has
// omitted it, its disk has filled, or its copy is corrupt. Another member may still have that log,
// and then uploads it. The head keeps listing the hole, because restores rely on the pieces.

// whyUnrestorable is the reason for a hole that keeps restores away from deltas without bases. It
// is part of the format.
const whyUnrestorable = "the node ran without backup-url after its log had lost records"

// fillHoles uploads the missing pieces of the holes that are in this node's log before archived, up
// to which its history is that of the head. Other members may have the rest of a hole.
func (a *archiver) fillHoles(ctx context.Context, role *Role, holes []repo.Hole, archived uint64) error {
	for _, h := range holes {
		if h.From, h.To = max(h.From, a.store.Log().Start()), min(h.To, archived); h.From >= h.To {
			continue
		}
		restorable := h.Why != whyUnrestorable && h.From >= a.store.RepairEnd() && !a.store.HasUnrestorableDeltas(h.From)
		if !restorable {
			continue
		}
		if err := a.fill(ctx, role, h); err != nil && !errors.Is(err, wal.ErrDropped) && !errors.Is(err, wal.ErrCorrupt) {
			return err
		}
	}
	return nil
}

// holeCheckInterval is how often a primary checks whether another member has filled its holes.
const holeCheckInterval = 5 * time.Minute

// checkHoles updates w.unfilled.
func (w *conflictWatcher) checkHoles(ctx context.Context, t archivedTerm) error {
	if t == w.holesOf && (!w.unfilled.Load() || time.Since(w.holesLoaded) < holeCheckInterval) {
		return nil
	}
	if w.unfilled.Store(t.holeEnd > 0); t.holeEnd > 0 {
		l, err := repo.LoadLine(ctx, w.m.b, t.line)
		if err != nil {
			return err
		}
		w.unfilled.Store(l.HasUnfilledHole(t.line))
	}
	w.holesOf, w.holesLoaded = t, time.Now()
	return nil
}

func (a *archiver) fill(ctx context.Context, role *Role, h repo.Hole) error {
	terms := repo.Terms(a.store.Log().Terms())
	for at := h.From; at < h.To; {
		term := termAt(terms, at)
		filled, err := a.advanceOverPieces(ctx, a.line, term, at, h.To)
		if err != nil {
			return err
		}
		if filled > at {
			at = filled
			continue
		}
		if err := a.m.checkUploadSpace(); err != nil {
			return err
		}
		p, err := a.pack(ctx, at, h.To, a.m.o.piece)
		if err != nil {
			return err
		}
		piece, _, err := a.upload(ctx, role, p, term, p.Wall())
		if err != nil {
			return err
		}
		a.m.log.Info("backup: uploaded log that the primary lacks", "from", piece.From, "to", piece.To)
		at = piece.To
	}
	return nil
}
