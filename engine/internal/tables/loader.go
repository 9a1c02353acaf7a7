package tables

import (
	"cmp"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// partialViewInterval is the interval at which partial views are published while the files are
	// loaded for the first time. Later views are published only when they are complete, because the
	// previous view can serve reads until then.
	partialViewInterval = 200 * time.Millisecond
	// retryPause is the time between attempts to load a file that could not be read.
	retryPause = 10 * time.Second
	// The filter and index of a file that is not loaded are estimated to take 1/metadataShare of
	// the file's size.
	metadataShare = 40
)

// loader builds layouts. It keeps the metadata of files from one layout to the next.
type loader struct {
	set     *Set
	stop    <-chan struct{}
	yield   func()
	decoder Decoder
	tables  map[string]*table
	blobs   map[string]*blobFile
	failed  map[string]time.Time // when a file could not be loaded
	memory  int64                // bytes used by the filters and indexes in the published layout

	// The state of the current round.
	deadline   time.Time // zero for none
	incomplete bool      // the deadline has passed
	live       map[string]bool
	stats      Stats
}

func newLoader(s *Set, stop <-chan struct{}, yield func()) *loader {
	return &loader{set: s, stop: stop, yield: yield,
		tables: map[string]*table{}, blobs: map[string]*blobFile{}, failed: map[string]time.Time{}}
}

// Run keeps the view current until stop is closed, and then closes the files. It calls yield
// between files.
func (s *Set) Run(db *pebble.DB, stop <-chan struct{}, yield func()) {
	l := newLoader(s, stop, yield)
	defer func() {
		s.publish(nil, 0)
		l.live = nil
		l.retireUnused()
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
		var retry <-chan time.Time
		if len(l.failed) > 0 {
			retry = time.After(retryPause)
		}
		select {
		case <-s.changed:
		case <-retry:
		case <-stop:
		}
	}
}

func (l *loader) stopped() bool {
	select {
	case <-l.stop:
		return true
	default:
		return false
	}
}

// source is a table of a version, with the span that will describe it.
type source struct {
	*span
	name   string
	size   int64
	direct bool
}

// refresh publishes a layout of the current version.
func (l *loader) refresh(current func() (*version, error)) {
	l.incomplete, l.live, l.stats = false, map[string]bool{}, Stats{}
	// Load this before the version, so that the version includes at least these flushes.
	flushed := l.set.flushed.Load()
	v, err := current()
	if err != nil {
		l.set.report(l.set.o.Dir, err)
		return
	}
	defer v.pin.Close()
	next := &layout{blobs: map[uint64]*blobFile{}}
	var upper, last []source
	for i, level := range v.runs {
		run, sources := make([]span, len(level)), &upper
		if i == len(v.runs)-1 {
			sources = &last
		}
		for j, t := range level {
			run[j] = t.span
			*sources = append(*sources, source{&run[j], l.path(t.name), t.size, l.count(t.size)})
		}
		if len(run) > 0 {
			next.runs = append(next.runs, run)
		}
	}
	// Load the metadata that saves the most reads first, in case memory runs out. The last level's
	// filters help only with keys that do not exist.
	for _, s := range upper {
		l.addTable(s)
		l.addFilter(s)
	}
	for _, s := range last {
		l.addTable(s)
	}
	for _, b := range v.blobs {
		next.blobs[b.id] = l.addBlob(l.path(b.name), b.size, l.count(b.size))
	}
	for _, s := range last {
		l.addFilter(s)
	}
	next.stats = l.stats
	l.set.publish(next, flushed)
	l.retireUnused()
	if memory := l.stats.IndexBytes + l.stats.FilterBytes; memory != l.memory {
		if l.memory = memory; l.set.o.OnMemory != nil {
			l.set.o.OnMemory(memory)
		}
	}
}

func (l *loader) path(name string) string { return l.set.o.FS.PathJoin(l.set.o.Dir, name) }

// count adds a file to the statistics, and reports whether it is read with direct I/O.
func (l *loader) count(size int64) (direct bool) {
	if l.stats.FileBytes += size; l.stats.FileBytes+l.memory <= l.set.o.BufferedBytes {
		return false
	}
	l.stats.DirectBytes += size
	return true
}

func (l *loader) fits(bytes int64) bool {
	return l.stats.IndexBytes+l.stats.FilterBytes+bytes <= l.set.o.MemoryBytes
}

// load reads metadata from a file, unless the round is over or a recent attempt failed.
func (l *loader) load(name string, read func(vfs.File) error) bool {
	if !l.deadline.IsZero() && time.Now().After(l.deadline) || l.stopped() {
		l.incomplete = true
		return false
	}
	if at, failed := l.failed[name]; failed && time.Since(at) < retryPause {
		return false
	}
	l.yield()
	delete(l.failed, name)
	if err := withFile(l.set.o.FS, name, read); err != nil {
		l.set.report(name, err)
		l.failed[name] = time.Now()
		return false
	}
	return true
}

func (l *loader) addTable(s source) {
	t := l.tables[s.name]
	if !l.live[s.name] { // virtual tables share a file
		l.live[s.name] = true
		if !l.fits(1) {
			t = nil
			l.forget(s.name)
		} else if t == nil {
			t = &table{file: l.set.newFile(s.name)}
			if !l.load(s.name, func(f vfs.File) error { return t.load(f, l.set.o.Reader, &l.decoder) }) {
				t = nil
			}
		}
		if t == nil {
			l.stats.MissingBytes += s.size / metadataShare
			return
		}
		l.tables[s.name] = t
		l.stats.IndexBytes += t.bytes
		t.SetDirect(s.direct)
	}
	s.table = t
}

func (l *loader) addFilter(s source) {
	t := s.table
	if t == nil {
		return
	}
	size := int64(t.filterBlock.Length)
	if !l.fits(size) {
		t.filter = filter{}
	} else if t.filter.count == 0 && size > 0 {
		l.load(s.name, func(f vfs.File) error { return t.loadFilter(f, &l.decoder) })
	}
	if s.filter = t.filter; s.filter.count > 0 {
		l.stats.FilterBytes += size
	} else {
		l.stats.MissingBytes += size
	}
}

func (l *loader) addBlob(name string, size int64, direct bool) *blobFile {
	l.live[name] = true
	b := cmp.Or(l.blobs[name], &blobFile{file: l.set.newFile(name)})
	if !l.fits(1) || l.blobs[name] == nil && !l.load(name, func(f vfs.File) error { return b.load(f, &l.decoder) }) {
		l.forget(name)
		l.stats.MissingBytes += size >> 10
		return nil
	}
	l.blobs[name] = b
	l.stats.IndexBytes += b.bytes
	b.SetDirect(direct)
	return b
}

// forget drops the metadata of a file and closes it.
func (l *loader) forget(name string) {
	if t := l.tables[name]; t != nil {
		t.Close()
	}
	if b := l.blobs[name]; b != nil {
		b.Close()
	}
	delete(l.tables, name)
	delete(l.blobs, name)
}

func (l *loader) retireUnused() {
	forgetUnused(l, l.tables)
	forgetUnused(l, l.blobs)
	forgetUnused(l, l.failed)
}

func forgetUnused[V any](l *loader, byName map[string]V) {
	for name := range byName {
		if !l.live[name] {
			l.forget(name)
			delete(byName, name)
		}
	}
}
