package index

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/search/guard"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/wake"
)

// A flush makes the state of all indexes at one instant durable:
//
//	follower    freeze the memory segments; capture bitmaps and the manifest
//	background  remove unused segments; build new ones; sync the log; commit in one ingestion
//	follower    replace the frozen segments, minus the documents deleted or replaced since the freeze
//
// A merged segment omits dead (deleted or replaced) documents. Outside a flush, their replacements
// may exist only in memory and their deletions may not be synced yet, so a merged segment can
// become durable only as part of a flush.

// Reaching any of these limits triggers a flush. The first two bound the recovery work after a
// crash.
const (
	flushWork     = 2 * time.Second
	flushLogBytes = 64 << 20
	flushAge      = 10 * time.Second
	// flushPause is the minimum interval before a retry, or before a flush that only frees disk
	// space.
	flushPause = time.Second
)

// flusher schedules and runs flushes, and deletes the segments that they leave unused.
type flusher struct {
	*workspace
	merger      *merger
	unflushed   unflushed
	running     *flush
	done        chan *flush
	last        time.Time // when the last flush ended
	err         error     // result of the last flush
	reopenAfter time.Time // the earliest time to reopen a db that accepts no writes
	obsolete    []*part
	removable   []*part // obsolete, and not in the manifest
}

// unflushed describes the changes since the last flush started.
type unflushed struct {
	since           time.Time // of the first change, or zero
	work            time.Duration
	docs            int
	position        engine.Offset // of the follower at the last flush
	growing, frozen int           // bytes in memory segments
}

// markDirty records when the first change since the last flush was made.
func (u *unflushed) markDirty() {
	if u.since.IsZero() {
		u.since = time.Now()
	}
}

// mustWait reports whether indexing has to pause until a flush has freed memory.
func (fl *flusher) mustWait() bool {
	return fl.running != nil && fl.err == nil && fl.unflushed.growing >= fl.m.share(segmentShare) || fl.flushingLargeDocument()
}

// flushBytes is the size of the memory segments that triggers a flush.
func (fl *flusher) flushBytes() int { return fl.m.share(segmentShare) * 3 / 4 }

// mayVerify reports whether there is memory for verification. It leaves some for queued keys, so
// that a backfill does not make queries wait for flushes.
func (fl *flusher) mayVerify() bool {
	return !fl.outOfMemory() && !fl.flushingLargeDocument() &&
		(fl.running == nil || fl.err != nil || fl.unflushed.growing < fl.flushBytes())
}

// outOfMemory reports whether the memory segments are full and cannot be flushed.
func (fl *flusher) outOfMemory() bool {
	return (fl.err != nil || fl.m.resources.ReadOnly) && fl.unflushed.growing+fl.unflushed.frozen >= 2*fl.m.share(segmentShare)
}

func (fl *flusher) due(position engine.Offset) bool {
	u, paused := &fl.unflushed, time.Since(fl.last) >= flushPause
	if fl.err != nil {
		return paused
	}
	return u.growing >= fl.flushBytes() || u.work >= fl.m.o.flushWork || position-u.position >= flushLogBytes ||
		fl.m.o.SegmentDocs > 0 && u.docs >= fl.m.o.SegmentDocs ||
		len(fl.merger.uncommitted) > 0 && (paused || fl.merger.running == [2]bool{}) ||
		len(fl.obsolete) > 0 && paused ||
		!u.since.IsZero() && time.Since(u.since) >= fl.m.o.flushAge
}

// rewrite replaces some segments of an index with one new disk segment.
type rewrite struct {
	ix     *index
	id     uint64
	inputs pinned
	built  *segment.Built
	disk   *segment.Disk
}

// newRewrite returns a rewrite of the given segments. The caller must hold Manager.mu.
func (w *workspace) newRewrite(ix *index, inputs []*part) *rewrite {
	w.nextID++
	return &rewrite{ix: ix, id: w.nextID - 1, inputs: pin(inputs)}
}

// dead returns the documents of the new segment that were deleted or replaced since the rewrite
// started.
func (r *rewrite) dead() *roaring.Bitmap {
	dead := roaring.New()
	for i, p := range r.inputs.owners {
		if was := r.inputs.parts[i].Live; was != p.live {
			roaring.AndNot(was, p.live).Iterate(func(doc uint32) bool {
				dead.Add(r.built.Remap[i][doc])
				return true
			})
		}
	}
	return dead
}

// abandon cancels a rewrite, and leaves its inputs in use.
func (w *workspace) abandon(r *rewrite) {
	if r.built != nil {
		r.built.Discard()
	}
	for _, p := range r.inputs.owners {
		p.merging = false
	}
	w.lock()
	defer w.unlock()
	r.inputs.release()
}

// flush holds the state of one flush.
type flush struct {
	db       *segment.DB
	rewrites []*rewrite
	dead     map[uint64]*roaring.Bitmap
	dirty    []*part // disk segments whose bitmaps are in dead
	obsolete []*part // segments that this manifest no longer lists
	remove   []*part // segments that the previous manifest did not list either
	manifest *manifest
	// probe is set if db accepts no writes. The flush then only tests whether the disk is writable.
	probe bool
	err   error
}

// startFlush starts a flush. If cut is not nil, the manifest prepares for a truncation of the log.
func (f *follower) startFlush(closing bool, cut *truncation) {
	j, replaced := f.flusher.prepare(f.indexes)
	j.manifest = f.newManifest(replaced, closing, cut)
	f.flusher.start(j, f.position)
}

// prepare captures the state to write. replaced maps the inputs of the rewrites to the segments
// that replace them.
func (fl *flusher) prepare(indexes map[identity]*index) (j *flush, replaced map[*part]uint64) {
	j = &flush{db: fl.db, dead: map[uint64]*roaring.Bitmap{}, obsolete: fl.obsolete, remove: fl.takeRemovable(len(fl.removable))}
	j.probe = fl.err != nil && (fl.readOnly || fl.db != nil && fl.db.Failed() != nil) && time.Now().After(fl.reopenAfter)
	replaced = map[*part]uint64{}
	for _, r := range fl.merger.uncommitted {
		dead := r.dead()
		if dead.GetCardinality() == uint64(r.built.Docs) {
			fl.abandon(r)
			continue
		}
		j.rewrites, j.dead[r.id] = append(j.rewrites, r), dead
	}
	for _, ix := range indexes {
		if r := fl.freeze(ix); r != nil {
			j.rewrites = append(j.rewrites, r)
		}
	}
	for _, r := range j.rewrites {
		for _, p := range r.inputs.owners {
			replaced[p] = r.id
		}
	}
	for _, ix := range indexes {
		for _, p := range ix.parts {
			if p.dirty && replaced[p] == 0 {
				j.dead[p.id], j.dirty, p.dirty = roaring.Flip(p.live, 0, uint64(p.disk.Docs())), append(j.dirty, p), false
				fl.merger.mergeable[ix] = struct{}{}
			}
		}
	}
	return j, replaced
}

func (fl *flusher) start(j *flush, position engine.Offset) {
	fl.running, fl.merger.uncommitted, fl.obsolete = j, nil, nil
	fl.unflushed = unflushed{position: position, frozen: fl.unflushed.frozen + fl.unflushed.growing}
	fl.jobs.Go(func() {
		j.err = fl.m.write(j)
		fl.done <- j
	})
}

// freeze returns a rewrite of an index's memory segments, or nil if it has none.
func (fl *flusher) freeze(ix *index) *rewrite {
	var inputs []*part
	for _, p := range ix.parts {
		if p.memory != nil {
			p.frozen, inputs = true, append(inputs, p)
		}
	}
	if inputs == nil {
		return nil
	}
	fl.lock()
	defer fl.unlock()
	return fl.newRewrite(ix, inputs)
}

// write does the background part of a flush.
func (m *Manager) write(j *flush) (err error) {
	defer guard.Recover(&err)
	m.removeSegments(j.db, j.remove)
	// Use at most half of the disk reserve. The store needs the other half for its own flushes.
	if free, reserve := m.store.DiskSpace(); free < reserve/2 {
		return syscall.ENOSPC
	}
	if j.probe {
		return cmp.Or(m.probeDisk(), errWritable)
	}
	if j.db == nil {
		if j.db, err = m.openDB(false); err != nil {
			return err
		}
	}
	slice := timeslice.Start()
	pause := func() error {
		slice.Step()
		return nil
	}
	commit := segment.Commit{Dead: j.dead, Manifest: j.manifest.encode()}
	for _, r := range j.rewrites {
		if r.built == nil {
			if r.built, err = j.db.Build(r.id, r.ix.schema, r.inputs.parts, m.share(buildShare), pause); err != nil {
				return err
			}
		}
		commit.Add = append(commit.Add, r.built)
	}
	if log := m.store.Log(); log.Synced() < j.manifest.maxOffset {
		if err := log.Sync(); err != nil {
			return err
		}
	}
	if err := j.db.Commit(commit); err != nil {
		return err
	}
	for _, r := range j.rewrites {
		if r.disk, err = j.db.Open(r.id, r.ix.schema); err != nil {
			return fmt.Errorf("%w: %w", errReopen, err)
		}
	}
	return nil
}

// errReopen indicates that the follower's state no longer matches the manifest.
var errReopen = errors.New("failed to open a new segment")

// errWritable indicates that the files should be reopened, because the disk accepts writes again.
var errWritable = errors.New("the index files have to be reopened")

// probeDisk tests whether files can be written. Reopening the index files discards the memory
// segments, so the follower keeps using them until the test succeeds.
func (m *Manager) probeDisk() error {
	if free, reserve := m.store.DiskSpace(); free < reserve {
		return syscall.ENOSPC
	}
	path := m.o.FS.PathJoin(m.o.Dir, "probe")
	return cmp.Or(fsutil.WriteFile(m.o.FS, path, make([]byte, 512<<10)), m.o.FS.Remove(path))
}

func (m *Manager) openDB(readOnly bool) (*segment.DB, error) {
	return segment.OpenDB(m.o.Dir, segment.DBOptions{
		FS: m.o.FS, Cache: m.resources.Cache, Centroids: m.cache, Codes: m.codes, Logger: m.o.Logger,
		ReadOnly: readOnly, OnCorruption: func() { wake.Notify(m.wake) },
	})
}

// finishFlush does the follower's part after a flush.
func (f *follower) finishFlush(j *flush) error {
	f.flusher.running, f.flusher.last, f.db = nil, time.Now(), cmp.Or(f.db, j.db)
	if j.err != nil {
		// Do not hold the log for as long as flushes fail. If the records are no longer in the log
		// at the next start, the indexes are verified against the keys instead.
		if f.position-min(f.position, f.hold.Offset()) > 2*flushLogBytes {
			f.hold.Move(f.position)
		}
		return f.flusher.fail(j)
	}
	if f.flusher.err != nil {
		f.m.o.Logger.Info("search: the indexes are being written again")
	}
	f.flusher.err, f.flusher.removable = nil, append(f.flusher.removable, j.obsolete...)
	for _, r := range j.rewrites {
		f.install(r, j.dead[r.id])
	}
	f.merger.resume()
	f.lock()
	defer f.unlock()
	f.m.db, f.m.durable = f.db, j.manifest.position
	f.m.counters.flushes++
	f.hold.Move(j.manifest.position)
	return nil
}

// unfreeze lets an index's last memory segment grow again after a failed flush. Otherwise each
// retry would add a segment that all queries have to read.
func (fl *flusher) unfreeze(ix *index) {
	if n := len(ix.parts); n > 0 && ix.parts[n-1].frozen {
		p := ix.parts[n-1]
		p.frozen = false
		fl.unflushed.frozen -= p.memory.Bytes()
		fl.unflushed.growing += p.memory.Bytes()
	}
}

// fail keeps the memory segments for the next attempt. The merges that the flush would have
// committed are redone later.
func (fl *flusher) fail(j *flush) error {
	for _, r := range j.rewrites {
		fl.abandon(r)
		fl.unfreeze(r.ix)
		fl.merger.postponed[r.ix] = struct{}{}
	}
	for _, p := range j.dirty {
		p.dirty = true
	}
	if fl.err == nil {
		fl.m.o.Logger.Error("search: failed to write the indexes; retrying", "err", j.err)
	}
	fl.err, fl.obsolete = j.err, append(fl.obsolete, j.obsolete...)
	err := segmentError(j.err)
	if errors.Is(err, errUnusable) || errors.Is(err, errReopen) || errors.Is(err, errWritable) {
		return err
	}
	return nil
}

// install replaces the inputs of a committed rewrite. committed is the bitmap on the disk, or nil.
func (f *follower) install(r *rewrite, committed *roaring.Bitmap) {
	dead, ix := r.dead(), r.ix
	p := newDiskPart(r.disk, dead)
	p.dirty = !dead.IsEmpty() && (committed == nil || !dead.Equals(committed))
	f.lock()
	defer f.unlock()
	ix.parts = slices.DeleteFunc(ix.parts, func(old *part) bool {
		switch {
		case !slices.Contains(r.inputs.owners, old):
			return false
		case old.memory != nil:
			f.flusher.unflushed.frozen -= old.memory.Bytes()
		default:
			f.flusher.removable = append(f.flusher.removable, old)
		}
		f.m.evict(old)
		return true
	})
	r.inputs.release()
	at := len(ix.parts)
	if ix.growing() != nil {
		at--
	}
	if ix.parts = slices.Insert(ix.parts, at, p); p.live.IsEmpty() {
		f.pruneLocked(ix)
	}
	if !ix.closed {
		f.merger.mergeable[ix] = struct{}{}
	}
}

// removeNext deletes one unused segment between flushes. Under load, there is no pause between
// flushes, so each flush also deletes the segments that are unused at its start.
func (fl *flusher) removeNext() (bool, error) {
	if fl.running != nil { // its commit would block the follower
		return false, nil
	}
	unused := fl.takeRemovable(1)
	if !fl.m.removeSegments(fl.db, unused) {
		fl.unflushed.markDirty() // the next flush detects a persistent failure
	}
	return len(unused) > 0, nil
}

// takeRemovable takes up to limit segments that have no readers from fl.removable.
func (fl *flusher) takeRemovable(limit int) (unused []*part) {
	if len(fl.removable) == 0 || fl.db.Failed() != nil {
		return nil
	}
	fl.lock()
	defer fl.unlock()
	fl.removable = slices.DeleteFunc(fl.removable, func(p *part) bool {
		take := p.refs == 0 && len(unused) < limit
		if take {
			unused = append(unused, p)
		}
		return take
	})
	return unused
}

// removeSegments deletes the given segments, and reports whether all deletions succeeded.
func (m *Manager) removeSegments(db *segment.DB, unused []*part) bool {
	for _, p := range unused {
		if err := db.Remove(p.id); err != nil {
			m.o.Logger.Warn("search: failed to remove a segment; the next start removes it", "err", err)
			return false
		}
	}
	return true
}

// finalFlush writes everything before the store is closed, so that the next start has no work.
func (f *follower) finalFlush() error {
	if f.m.resources.ReadOnly || len(f.current) == 0 {
		return nil
	}
	f.merger.stop()
	if f.flusher.running != nil {
		if err := f.finishFlush(<-f.flusher.done); err != nil {
			return err
		}
	}
	f.startFlush(true, f.prepareTruncation())
	if err := f.finishFlush(<-f.flusher.done); err != nil {
		return err
	}
	return f.flusher.err
}
