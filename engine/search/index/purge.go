package index

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/wake"
)

// A purge erases deleted and overwritten documents from the files. The follower:
//
//  1. closes the dropped indexes, and waits until the others have applied all earlier writes;
//  2. starts a flush. The segments that have an ID by then are old, and no later one can receive a
//     document that is already dead;
//  3. rewrites each old segment that has a dead document. A vector origin is a copy of a document's
//     vector, and merges pass it on, so the keys of a segment with origins are reindexed instead;
//  4. waits until the replaced segments have no readers and are removed.
//
// Purge then erases what Pebble retains of the removed segments and of the old manifests.

// purgeRequest is a call of Purge. It outlives a follower that fails.
type purgeRequest struct {
	target engine.Offset
	// The following are set under Manager.mu when the follower has finished.
	done bool
	db   *segment.DB
	err  error
}

// purge is a follower's progress on a request.
type purge struct {
	*purgeRequest
	firstNew uint64 // the ID of the first segment that is not old; 0 before step 2
	flush    *flush // of step 2
	// awaitsFlush is set while only the running flush delays step 2. Under load, the next one would
	// otherwise start first.
	awaitsFlush bool
	// origins caches which old segments have vector origins.
	origins map[*part]bool
}

// Purge erases the documents that were deleted or overwritten before the call, and the dropped
// indexes, from all files. Queries and writes continue meanwhile. It runs at the pace of a merge,
// and waits for running slot imports and for the queries and cursors that read the old segments.
// Expired keys count as deleted once the store has deleted them, so call Store.Reclaim first. After
// a cancellation, the next call skips the finished segments unless they have new dead documents.
// Concurrent calls run one after the other.
func (m *Manager) Purge(ctx context.Context) error {
	if m.resources.ReadOnly {
		return segment.ErrReadOnly
	}
	select {
	case m.purging <- struct{}{}:
		defer func() { <-m.purging }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := m.awaitImports(ctx); err != nil {
		return err
	}
	for target := m.store.Published(); ; {
		db, err := m.purgeSegments(ctx, target)
		if err == nil && db != nil {
			err = db.Purge(ctx)
		}
		if !errors.Is(err, segment.ErrClosed) { // otherwise, the files are being reopened
			return err
		}
	}
}

// awaitImports waits for the running slot imports, whose changes are indexed only at their end.
func (m *Manager) awaitImports(ctx context.Context) error {
	for slots := slices.Clone(m.store.Importing()); len(slots) > 0 && !m.catalog.isEmpty(); {
		if err := wake.Sleep(ctx, recheckInterval); err != nil {
			return err
		}
		current := m.store.Importing()
		slots = slices.DeleteFunc(slots, func(slot uint16) bool { return !slices.Contains(current, slot) })
	}
	return nil
}

// purgeSegments has the follower run its steps, and returns the DB, or nil if there are no files.
func (m *Manager) purgeSegments(ctx context.Context, target engine.Offset) (*segment.DB, error) {
	r := &purgeRequest{target: target}
	m.purge.Store(r)
	defer m.purge.Store(nil)
	for {
		done := false
		err := m.await(ctx, func() bool {
			done = r.done
			return done || !m.catalog.isFollowed()
		})
		if err != nil {
			return nil, err
		}
		if done {
			return r.db, r.err
		}
		if removed, err := m.removeUnfollowedFiles(); removed || err != nil {
			return nil, err
		}
	}
}

func (c *catalog) isFollowed() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.following
}

// removeUnfollowedFiles removes the directory durably, unless a follower is running. The last
// follower has already tried that.
func (m *Manager) removeUnfollowedFiles() (removed bool, err error) {
	c, fs := &m.catalog, m.o.FS
	c.mu.RLock()
	if removed = !c.following; removed {
		err = fs.RemoveAll(m.o.Dir)
	}
	c.mu.RUnlock()
	if !removed || err != nil {
		return false, err
	}
	return true, fsutil.SyncDir(fs, fs.PathDir(m.o.Dir))
}

// notePurge starts or ends the follower's work on a purge. It precedes the reading of the catalog
// in a step, so that the indexes that were dropped before the request are retired by purgeNext.
func (f *follower) notePurge() {
	switch r := f.m.purge.Load(); {
	case r == nil:
		f.purge = nil
	case f.purge == nil || f.purge.purgeRequest != r:
		f.purge = &purge{purgeRequest: r, origins: map[*part]bool{}}
	}
}

// purgeNext does one step of a purge.
func (f *follower) purgeNext() (did bool, err error) {
	p := f.purge
	switch {
	case p == nil || p.done:
		return false, nil
	case p.firstNew == 0:
		return f.beginPurge(p)
	case f.flusher.running == p.flush:
		return false, nil
	}
	if err := errors.Join(p.flush.err, f.flusher.err); err != nil {
		return f.endPurge(p, fmt.Errorf("failed to write the search indexes: %w", err)), nil
	}
	remaining := slices.ContainsFunc(f.flusher.obsolete, p.isOld) || slices.ContainsFunc(f.flusher.removable, p.isOld)
	if j := f.flusher.running; j != nil {
		remaining = remaining || slices.ContainsFunc(j.obsolete, p.isOld) || slices.ContainsFunc(j.remove, p.isOld)
	}
	for _, ix := range f.indexes {
		for _, old := range ix.parts {
			if !p.isOld(old) {
				continue
			}
			hasOrigins, err := p.hasOrigins(old)
			switch {
			case err != nil:
				return false, segmentError(err)
			case hasOrigins:
				return f.reindexNext(ix, old)
			case old.live.GetCardinality() < uint64(old.disk.Docs()):
				remaining = true
				if err := f.merger.rewriteForPurge(ix, old); err != nil {
					return f.endPurge(p, err), nil
				}
			}
		}
	}
	if remaining {
		return false, nil
	}
	// The removal of a segment can fail, which only the next start would make up for.
	return f.endPurge(p, f.removeForgotten(p)), nil
}

// beginPurge does steps 1 and 2.
func (f *follower) beginPurge(p *purge) (did bool, err error) {
	for len(f.retired) > 0 {
		f.closeIndex(f.retired[0])
	}
	if f.flusher.err != nil {
		return f.endPurge(p, fmt.Errorf("failed to write the search indexes: %w", f.flusher.err)), nil
	}
	p.awaitsFlush = false
	if len(f.indexes) == 0 || f.position < p.target {
		return len(f.indexes) == 0, nil // without indexes, the follower ends and removes all files
	}
	for _, ix := range f.indexes {
		if !ix.passed(p.target) || !ix.stale.IsEmpty() {
			return false, nil
		}
	}
	if p.awaitsFlush = f.flusher.running != nil; p.awaitsFlush {
		return false, nil
	}
	for _, ix := range f.indexes {
		if err := f.recheckLastFailure(ix); err != nil {
			return false, err
		}
		ix.origins = nil
	}
	f.startFlush(false, nil)
	p.flush, p.firstNew = f.flusher.running, f.nextID
	return true, nil
}

// recheckLastFailure updates the description of the last indexing failure. It is in the manifest,
// and quotes a key that may have been deleted or overwritten.
func (f *follower) recheckLastFailure(ix *index) error {
	if ix.failures.count == 0 {
		return nil
	}
	differences, err := f.compare(ix, []string{ix.failures.lastKey})
	if err != nil {
		return err
	}
	var current failures
	if d := differences[0]; d.failure != nil {
		current.add(d.name, d.failure)
	}
	current.count = ix.failures.count
	f.lock()
	defer f.unlock()
	ix.failures = current
	return nil
}

// delaysPurge reports whether a flush should release the log that Store.Purge is waiting for.
func (f *follower) delaysPurge() bool {
	awaited := f.store.PurgeAwaitsLog()
	return f.hold.Offset() < awaited && awaited <= f.position && time.Since(f.flusher.last) >= flushPause
}

// startsNextFlush reports whether the next flush is left to the purge. p may be nil.
func (p *purge) startsNextFlush() bool { return p != nil && !p.done && p.awaitsFlush }

func (p *purge) isOld(s *part) bool { return s.disk != nil && s.id < p.firstNew }

func (p *purge) hasOrigins(s *part) (has bool, err error) {
	has, known := p.origins[s]
	if !known {
		if has, err = s.disk.HasOrigins(); err == nil {
			p.origins[s] = has
		}
	}
	return has, err
}

// forbidsMerge reports whether a merge of a segment could copy an old origin into a new segment.
// p may be nil.
func (p *purge) forbidsMerge(s *part) bool {
	if p == nil || p.done || !p.isOld(s) {
		return false
	}
	has, err := p.hasOrigins(s)
	return has || err != nil
}

// reindexNext moves a batch of a segment's documents to the memory segment.
func (f *follower) reindexNext(ix *index, old *part) (did bool, err error) {
	if !f.flusher.mayVerify() {
		return false, nil
	}
	var names []string
	columns, it := old.disk.Columns(), old.live.Iterator()
	for it.HasNext() && len(names) < batchKeys {
		key, err := columns.Key(it.Next())
		if err != nil {
			return false, segmentError(err)
		}
		names = append(names, string(key))
	}
	old.superseded = true
	defer func() { old.superseded = false }()
	if len(names) == 0 { // a restart has found all of its documents dead
		f.lock()
		defer f.unlock()
		f.pruneLocked(ix)
		return true, nil
	}
	_, err = f.refresh(ix, names)
	return true, err
}

// rewriteForPurge starts to rewrite a segment without its dead documents. To limit the load, it
// does nothing while another merge is running.
func (mg *merger) rewriteForPurge(ix *index, old *part) error {
	switch {
	case time.Now().Before(mg.retryAfter):
		return fmt.Errorf("failed to rewrite a segment of index %s: %w", ix.name.name, mg.err)
	case old.merging || mg.running != [2]bool{}:
		return nil
	case !mg.start(ix, []*part{old}):
		return fmt.Errorf("the disk lacks the space to rewrite a segment of index %s, which has %d MiB", ix.name.name, old.liveBytes()>>20+1)
	}
	return nil
}

// removeForgotten removes the old segments that no index uses.
func (f *follower) removeForgotten(p *purge) error {
	used := map[uint64]bool{}
	for _, ix := range f.indexes {
		for _, s := range ix.parts {
			used[s.id] = true
		}
	}
	if j := f.flusher.running; j != nil { // it may be committing a merge that started before step 2
		for _, r := range j.rewrites {
			used[r.id] = true
		}
	}
	return f.db.RemoveOthers(func(id uint64) bool { return id >= p.firstNew || used[id] })
}

// endPurge reports the result to Purge, and returns true.
func (f *follower) endPurge(p *purge, err error) bool {
	f.lock()
	defer f.unlock()
	p.done, p.db, p.err = true, f.db, err
	return true
}
