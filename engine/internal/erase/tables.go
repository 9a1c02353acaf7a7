package erase

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/tables"
)

// A step compacts a key range through all levels. The tables at its end are rewritten again by the
// next step, so it covers many tables: 1/stepShare of the store, within these limits.
const (
	stepShare    = 16
	minStepBytes = 64 << 20
	maxStepBytes = 512 << 20
	// spaceShare limits a step to a part of the free space, because Pebble widens its range.
	spaceShare = 4
)

// unnamedKeyLen is the length up to which a key consists only of numbers, such as a slot and an id.
const unnamedKeyLen = 11

// eraseTables establishes the first condition.
func (r *run) eraseTables(ctx context.Context) error {
	if r.state.TablesErased {
		return nil
	}
	if err := r.pass(ctx, r.state.Before, func(*table) (bool, error) { return true, nil }); err != nil {
		return err
	}
	// Pebble splits range deletions at the bounds of other tables. A range deletion that was
	// written meanwhile may therefore have received the name of an erased key.
	if !r.unsplit.Load() {
		v, err := current(r.DB)
		if err == nil {
			err = r.pass(ctx, v.nextSeqNum(), func(t *table) (bool, error) {
				o, err := r.inspect(t)
				return o.RangeDeletions > 0, err
			})
		}
		if err != nil {
			return err
		}
	}
	r.state.TablesErased = true
	return r.save()
}

// pass merges the selected tables with writes before a sequence number into the last level, and
// rewrites the tables of that level that may have obsolete entries.
func (r *run) pass(ctx context.Context, before uint64, selected func(*table) (bool, error)) error {
	// A compaction retains what a snapshot can see, even in its new files.
	err := r.await(ctx, "readers of an older snapshot", func() (bool, error) {
		s := r.DB.Metrics().Snapshots
		return s.Count == 0 || uint64(s.EarliestSeqNum) >= before, nil
	})
	if err != nil {
		return err
	}
	r.track(map[int]bool{}, map[pebble.TableNum]bool{})
	defer r.track(nil, nil)
	return r.compactAll(ctx, func(t *table) (bool, error) {
		switch {
		case t.virtual:
			return true, nil
		case t.oldest >= before:
			return false, nil
		case t.level < lastLevel:
			return selected(t)
		case r.isMerged(t):
			return false, nil
		}
		o, err := r.inspect(t)
		return o.Deletions > 0 || o.OlderVersions > 0, err
	})
}

func (r *run) inspect(t *table) (o tables.Obsolete, err error) {
	o, known := r.contents[t.number]
	if !known {
		if o, err = tables.ReadObsolete(r.FS, r.FS.PathJoin(r.Dir, t.file), r.Reader); err != nil {
			return o, fmt.Errorf("reading %s: %w", t.file, err)
		}
		r.contents[t.number] = o
	}
	return o, nil
}

// compactAll compacts in key order until Pebble has no table for which due returns true.
func (r *run) compactAll(ctx context.Context, due func(*table) (bool, error)) error {
	for {
		v, pending, err := r.dueTables(due)
		if len(pending) == 0 || err != nil {
			return err
		}
		if err := r.step(ctx, v, pending); ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err != nil {
			return err
		}
	}
}

// dueTables returns the current version, and its due tables by their first keys.
func (r *run) dueTables(due func(*table) (bool, error)) (v *version, pending []*table, err error) {
	if v, err = current(r.DB); err != nil {
		return nil, nil, err
	}
	for i := range v.tables {
		t := &v.tables[i]
		isDue, err := due(t)
		if errors.Is(err, iofs.ErrNotExist) && !r.isLive(t) { // a compaction has just replaced it
			return r.dueTables(due)
		} else if err != nil {
			return nil, nil, err
		}
		if isDue {
			pending = append(pending, t)
		}
	}
	slices.SortFunc(pending, func(a, b *table) int { return bytes.Compare(a.first, b.first) })
	return v, pending, nil
}

func (r *run) isLive(t *table) bool {
	v, err := current(r.DB)
	return err != nil || v.files()[t.file]
}

// step compacts a range that starts with the first pending table.
func (r *run) step(ctx context.Context, v *version, pending []*table) error {
	first := pending[0].first
	last, err := r.stepEnd(v, pending)
	if err != nil {
		return err
	}
	var done int64
	for _, t := range v.tables {
		if bytes.Compare(t.last, first) < 0 {
			done += t.size
		}
	}
	r.report(min(done, r.tableBytes), "")
	for _, t := range pending {
		if t.level == lastLevel && bytes.Compare(t.first, last) <= 0 {
			if err := r.touch(t.first); err != nil {
				return err
			}
		}
	}
	return r.DB.Compact(ctx, first, append(slices.Clip(last), 0), false)
}

// stepEnd returns the last key of a step. The step ends where the pending tables leave a gap, or
// with the table that reaches its size.
func (r *run) stepEnd(v *version, pending []*table) ([]byte, error) {
	first, last := pending[0].first, pending[0].last
	for _, t := range pending {
		if bytes.Compare(t.last, last) > 0 && !v.hasTableBetween(last, t.first) {
			last = t.last
		}
	}
	limit, free := uint64(min(max(r.tableBytes/stepShare, minStepBytes), maxStepBytes)), ^uint64(0)
	if r.FreeBytes != nil {
		free = r.FreeBytes()
	}
	byEnd := slices.SortedFunc(slices.Values(v.tables), func(a, b table) int { return bytes.Compare(a.last, b.last) })
	var size uint64
	for _, t := range byEnd {
		if bytes.Compare(t.last, first) < 0 || bytes.Compare(t.first, last) > 0 {
			continue
		}
		if size += uint64(t.size); r.copiesValues.Load() {
			size += uint64(t.valueSize)
		}
		if size > free {
			return nil, fmt.Errorf("%w: they take %d MiB, and %d MiB are free beyond the reserve", ErrNoSpace, size>>20, free>>20)
		}
		if size >= min(limit, free/spaceShare) && bytes.Compare(t.last, last) < 0 {
			return t.last, nil
		}
	}
	return last, nil
}

// hasTableBetween reports whether a table of the last level is entirely between two keys.
func (v *version) hasTableBetween(after, before []byte) bool {
	return bytes.Compare(after, before) < 0 && slices.ContainsFunc(v.tables, func(t table) bool {
		return t.level == lastLevel && bytes.Compare(t.first, after) > 0 && bytes.Compare(t.last, before) < 0
	})
}

// touch writes the current state of a key again, because Pebble rewrites a table of the last level
// only if another one overlaps it. A tombstone would repeat the name of a deleted key, so touch
// deletes the gap between its live neighbors instead.
func (r *run) touch(key []byte) error {
	// The first two bytes, which are a slot in the store, limit the tombstones to step over.
	lower := key[:min(len(key), 2)]
	upper := append(slices.Clone(lower), 0xff)
	if bytes.Compare(key, upper) >= 0 {
		upper = append(slices.Clone(key), 0)
	}
	return r.Write(func(b *pebble.Batch) (err error) {
		it, err := r.DB.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, it.Close()) }()
		from, to := lower, upper
		if it.SeekGE(key) {
			if to = slices.Clone(it.Key()); bytes.Equal(to, key) {
				value, err := it.ValueAndErr()
				return errors.Join(err, b.Set(key, value, nil))
			}
		} else if err := it.Error(); err != nil { // the gap would include unreadable live keys
			return err
		}
		if it.SeekLT(key) {
			from = append(slices.Clone(it.Key()), 0)
		}
		return errors.Join(it.Error(), b.DeleteRange(from, to, nil))
	})
}

func (e *Eraser) track(jobs map[int]bool, merged map[pebble.TableNum]bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.jobs, e.merged = jobs, merged
}

// isMerged reports whether a table of the last level was written during this pass. Its tombstones
// and older versions then belong to later writes.
func (e *Eraser) isMerged(t *table) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.merged[t.number]
}

func (e *Eraser) onCompactionBegin(i pebble.CompactionInfo) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.jobs != nil {
		e.jobs[i.JobID] = true
	}
}

func (e *Eraser) onCompactionEnd(i pebble.CompactionInfo) {
	e.noteSplits(i.Output.Tables)
	e.mu.Lock()
	defer e.mu.Unlock()
	tracked := e.jobs[i.JobID]
	delete(e.jobs, i.JobID)
	if !tracked || i.Err != nil || i.Output.Level != lastLevel {
		return
	}
	for _, output := range i.Output.Tables {
		moved := slices.ContainsFunc(i.Input, func(level pebble.LevelInfo) bool {
			return slices.ContainsFunc(level.Tables, func(t pebble.TableInfo) bool { return t.FileNum == output.FileNum })
		})
		e.merged[output.FileNum] = !moved
	}
}

// noteSplits checks whether a job has split a range deletion at a key that may contain a name.
func (e *Eraser) noteSplits(outputs []pebble.TableInfo) {
	for i := 1; i < len(outputs); i++ {
		if end := outputs[i-1].Largest; end.IsExclusiveSentinel() && len(end.UserKey) > unnamedKeyLen &&
			bytes.Equal(end.UserKey, outputs[i].Smallest.UserKey) {
			e.unsplit.Store(false)
		}
	}
}
