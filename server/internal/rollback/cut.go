package rollback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

// A log repair removes records before the node can ask whether another one has them. The way in
// which the log continues shows that: either it regains the cut, or it enters another term first.
// The rest of the cut is then a rollback. Its keys are counted, but cannot be saved, because their
// values depend on the corrupt record. Unless the log regains an automatic cut, its directory
// therefore counts as a data file.

// cutInterval is the time between checks of the log while a cut is undecided.
const cutInterval = 200 * time.Millisecond

// loadCuts puts the longest cut first. It covers that of a repair that was repeated after a crash.
func (m *Manager) loadCuts() {
	var err error
	if m.cuts, err = engine.LogCuts(m.o.Dir, m.o.FS); err != nil {
		m.o.Logger.Warn("rollback: failed to read the result of a log repair; its lost writes are not counted", "err", err)
	}
	slices.SortFunc(m.cuts, func(a, b *wal.Cut) int { return cmp.Compare(b.End, a.End) })
}

// settleCuts forgets the cuts that have been regained or durably reported. The caller holds mu.
func (m *Manager) settleCuts(ctx context.Context) {
	m.cuts = slices.DeleteFunc(m.cuts, func(c *wal.Cut) bool {
		regained, lost, fork := c.Compare(m.store.Log())
		if regained {
			if wal.MarkRedundant(m.o.FS, c.Dir) != nil {
				_, err := m.o.FS.Stat(c.Dir)
				return errors.Is(err, fs.ErrNotExist) // a purge has deleted it
			}
		} else if !lost || !m.reportCut(ctx, c, max(fork, c.From)) {
			return false
		}
		_ = c.Forget() // or else after the next start
		return true
	})
}

// cutBytes returns the size of the automatic cuts that the log has not regained.
func (m *Manager) cutBytes() (size int64) {
	dirs, _ := engine.UnreplacedLogCuts(m.o.Dir, m.o.FS) // DataFiles reports errors
	for _, dir := range dirs {
		names, _ := m.o.FS.List(dir)
		for _, name := range names {
			if info, err := m.o.FS.Stat(m.o.FS.PathJoin(dir, name)); err == nil {
				size += info.Size()
			}
		}
	}
	return size
}

// reportCut reports the loss of a cut from an offset on. It returns false if it must be retried.
func (m *Manager) reportCut(ctx context.Context, c *wal.Cut, from engine.Offset) bool {
	id := newTail(from, c.End, c.Terms)
	for _, r := range m.reports {
		if r.tail.term == id.term && r.tail.from <= id.from && r.tail.to >= id.to {
			return !r.dirty
		}
	}
	r := &report{tail: id, Time: time.Now(), dirty: true}
	cause := newReader(ctx, m.store, r).countCut(c)
	if ctx.Err() != nil || r.empty() {
		return ctx.Err() == nil
	}
	m.reports = append(m.reports, r)
	m.persist(r)
	m.warn("rollback: a log repair discarded writes that the primary lacks", r, "segments", c.Dir, "err", cause)
	return !r.dirty
}

// countCut fills in the report, and returns the reason if it is incomplete. It reads no key from
// the store, which has another history by now, and may be closed.
func (r *reader) countCut(c *wal.Cut) error {
	for db := range math.MaxUint8 + 1 {
		r.logical[uint8(db)] = db // any of them may have been in use
	}
	each := func(fn visitor) (err error) {
		at := r.report.tail.from
		skipTo := func(off engine.Offset) {
			if at < off {
				r.noteGap(fmt.Errorf("offsets %d to %d are unreadable", at, off))
			}
		}
		r.noteGap(c.Salvage(at, func(rec *wal.Record) {
			skipTo(rec.Start)
			if at = rec.End; rec.Kind != wal.KindTerm && err == nil {
				err = cmp.Or(r.readRecord(rec, fn), r.ctx.Err())
			}
			if len(r.resolved) >= maxValueIDs {
				r.skipUnresolved()
			}
		}))
		skipTo(c.End)
		r.skipUnresolved()
		return err
	}
	// One pass is enough, because no key is saved.
	all, err := distinct(each, maxDistinct, func() bool { return r.report.Discarded > 0 }, func(engine.Key) error {
		r.report.Discarded++
		return nil
	})
	r.report.Incomplete = r.report.Incomplete || !all
	return cmp.Or(err, r.firstErr)
}

// skipUnresolved is like resolve, for a tail that the store does not contain.
func (r *reader) skipUnresolved() {
	defer clear(r.resolved)
	for v, resolved := range r.resolved {
		if !resolved {
			r.noteGap(fmt.Errorf("elements of an unknown key in slot %d have changed", v.slot))
			return
		}
	}
}
