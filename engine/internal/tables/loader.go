package tables

import (
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// partialViewInterval is the interval at which partial views are published while the files are
// loaded for the first time. Later views are published only when they are complete, because the
// previous view can serve reads until then.
const partialViewInterval = 200 * time.Millisecond

// loader builds each layout from the previous one and the files that have changed.
type loader struct {
	set     *Set
	stop    <-chan struct{}
	yield   func()
	decoder Decoder

	levels [lastLevel + 1]mirror[versionTable, runEntry]
	blobs  mirror[versionBlob, blobEntry]
	files  map[string]*liveFile // by path

	memory, pageCache budget
	bufferedLimit     int64 // of pageCache
	filterBytes       int64 // the part of memory.used that filters take
	valueBytes        int64 // of all blob files

	// The state of the current round.
	deadline   time.Time // zero for none
	incomplete bool      // the deadline has passed
}

func newLoader(s *Set, stop <-chan struct{}, yield func()) *loader {
	return &loader{set: s, stop: stop, yield: yield, files: map[string]*liveFile{}}
}

// Run keeps the view current until stop is closed, and then closes the files. It calls yield
// between files.
func (s *Set) Run(db *pebble.DB, stop <-chan struct{}, yield func()) {
	l := newLoader(s, stop, yield)
	defer func() {
		s.publish(nil, 0)
		for _, f := range l.files {
			f.Close()
		}
	}()
	for first := true; !l.stopped(); {
		l.deadline = time.Time{}
		if first {
			l.deadline = time.Now().Add(partialViewInterval)
		}
		l.refresh(func() (*version, error) { return currentVersion(db) })
		if first = first && l.incomplete; l.incomplete {
			continue
		}
		l.awaitChange()
	}
}

// awaitChange waits until the view is out of date, or the loader is stopped.
func (l *loader) awaitChange() {
	var retry <-chan time.Time
	if l.memory.failed.Len() > 0 {
		retry = time.After(retryPause)
	}
	for {
		select {
		case <-l.set.busy:
			if onReads := l.set.o.OnReads; onReads != nil {
				onReads(l.set.blockReads.Load())
			}
			const tolerance = 16
			if change := l.pageCacheLimit() - l.bufferedLimit; max(change, -change) <= l.bufferedLimit/tolerance {
				continue
			}
		case <-l.set.changed:
		case <-retry:
		case <-l.stop:
		}
		return
	}
}

// pageCacheLimit returns how much of the files should be read through the page cache.
func (l *loader) pageCacheLimit() int64 {
	limit := max(l.set.o.BufferedBytes, l.memory.used) - l.memory.used
	if spare := l.set.o.SpareBytes; spare != nil {
		return max(limit, spare())
	}
	return limit
}

func (l *loader) stopped() bool {
	select {
	case <-l.stop:
		return true
	default:
		return false
	}
}

// refresh publishes a layout of the current version.
func (l *loader) refresh(current func() (*version, error)) {
	l.incomplete = false
	// Load this before the version, so that the version includes at least these flushes.
	flushed := l.set.flushed.Load()
	v, err := current()
	if err != nil {
		l.set.report(l.set.o.Dir, err)
		return
	}
	defer v.pin.Close()
	before := l.memory.used
	unused := l.follow(v)
	l.balance()
	l.set.publish(l.layout(v), flushed)
	for _, f := range unused {
		f.Close()
	}
	if l.memory.used != before && l.set.o.OnMemory != nil {
		l.set.o.OnMemory(l.memory.used)
	}
}

// follow registers the new files of a version, and returns those that it no longer includes.
func (l *loader) follow(v *version) (unused []*file) {
	var removed []*file
	for i := range l.levels {
		for _, e := range l.levels[i].update(v.levels[i], l.addTable) {
			removed = append(removed, &e.table.file)
		}
	}
	for _, e := range l.blobs.update(v.blobs, l.addBlob) {
		removed = append(removed, &e.file)
		l.valueBytes -= e.valueBytes
	}
	// This comes last, so that a table that has moved to another level stays loaded.
	for _, f := range removed {
		if l.unref(f) {
			unused = append(unused, f)
		}
	}
	return unused
}

// balance loads metadata until memory or time runs out, and then assigns the page cache.
func (l *loader) balance() {
	l.memory.retry(time.Now())
	for !l.incomplete && l.memory.grantNext(l.set.o.MemoryBytes) {
		l.incomplete = !l.deadline.IsZero() && time.Now().After(l.deadline) || l.stopped()
	}
	l.bufferedLimit = l.pageCacheLimit()
	l.pageCache.shrink(l.bufferedLimit, 0)
	for l.pageCache.grantNext(l.bufferedLimit) {
	}
}

func (l *loader) layout(v *version) *layout {
	next := &layout{blobs: l.blobs.items, stats: Stats{
		IndexBytes:   l.memory.used - l.filterBytes,
		FilterBytes:  l.filterBytes,
		MissingBytes: l.memory.missing,
		FileBytes:    l.pageCache.used + l.pageCache.missing,
		DirectBytes:  l.pageCache.missing,
	}}
	const expansion = 2 // approximate compression ratio of blocks
	next.decodedBytes = max(expansion*next.stats.FileBytes, l.valueBytes)
	for _, ids := range v.sublevels {
		run := make([]runEntry, len(ids))
		for i, id := range ids {
			run[i] = l.levels[0].byID[id]
		}
		next.runs = append(next.runs, run)
	}
	for i := 1; i <= lastLevel; i++ {
		if run := l.levels[i].items; len(run) > 0 {
			next.runs = append(next.runs, run)
		}
	}
	return next
}
