package names

import (
	"bytes"
	"hash/maphash"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	maxWindows = 4
	// windowIdle is how long a window is kept without being read.
	windowIdle = 5 * time.Second
	// maxSizes limits the prefixes whose size is remembered, for sizeAge each.
	maxSizes = 1024
	sizeAge  = time.Minute
	// typicalEntryBytes estimates the memory of an entry with its name, and changeBytes that of a
	// change without its name.
	typicalEntryBytes, changeBytes = 64, 64
)

// largePrefixes is the state of the prefixes that have too many names for a pass per page.
type largePrefixes struct {
	sizes   map[uint64]prefixSize // by hash; a collision only chooses a slower way to read a page
	windows []*window
}

type prefixSize struct {
	names int64 // a lower bound
	at    time.Time
}

var sizeSeed = maphash.MakeSeed()

func sizeKey(q Query) uint64 { return maphash.String(sizeSeed, q.Prefix) + uint64(q.DB) }

// size returns the number of names that the prefix has recently had at least.
func (l *largePrefixes) size(q Query) int64 {
	if s, ok := l.sizes[sizeKey(q)]; ok && time.Since(s.at) < sizeAge {
		return s.names
	}
	return 0
}

func (l *largePrefixes) setSize(q Query, names int64) {
	if l.sizes == nil || len(l.sizes) >= maxSizes {
		l.sizes = map[uint64]prefixSize{}
	}
	l.sizes[sizeKey(q)] = prefixSize{names, time.Now()}
}

// window holds the result of a pass for the following pages. The pass runs in the background,
// because it may take seconds; meanwhile, the pages are read from the store. A window stays exact,
// because a cursor does not show when its scan began. Guarded by instance.mu.
type window struct {
	prefix []byte // see Query.lowerBound
	from   uint64
	base   Page // only End is set until the pass has ended
	loaded bool
	// used is set by a read, and finished if that read has reached the end of the window.
	used, finished bool
	// changes overrides base. An entry of generation 0 is a deletion.
	changes map[string]Entry
	room    int           // bytes left for changes
	removed chan struct{} // closed by remove
}

func (w *window) covers(cursor uint64) bool { return w.from <= cursor && cursor < w.base.End }

func (l *largePrefixes) remove(w *window) {
	if i := slices.Index(l.windows, w); i >= 0 {
		l.windows = slices.Delete(l.windows, i, i+1)
		close(w.removed)
	}
}

// update applies a batch of changes to the windows. It removes those that run out of memory.
func (l *largePrefixes) update(b *pebble.Batch) error {
	for r := b.Reader(); len(l.windows) > 0; {
		_, key, value, ok, err := r.Next()
		if !ok {
			return err
		}
		for _, w := range slices.Backward(l.windows) {
			if bytes.HasPrefix(key, w.prefix) && !w.change(key[1:], generationOf(value)) {
				l.remove(w)
			}
		}
	}
	return nil
}

// change records a change, and reports whether the window has room for it.
func (w *window) change(name []byte, generation uint32) bool {
	if e := NewEntry(name); w.covers(e.Cursor()) {
		if _, known := w.changes[string(name)]; !known {
			w.room -= len(name) + changeBytes
		}
		w.changes[string(name)] = Entry{cursor: e.cursor, generation: generation}
	}
	return w.room >= 0
}

// readWindow returns a page from a window, or starts to load one. mu must be held.
func (in *instance) readWindow(q Query) (p Page, ok bool) {
	l, prefix := &in.large, q.lowerBound()
	for _, w := range l.windows {
		if w.loaded && bytes.Equal(w.prefix, prefix) && w.covers(q.From) {
			return w.read(q, &in.slots), true
		}
	}
	// A scan of m names makes m/perPass passes. Beyond this limit, they would cost more than a scan
	// of the store, which takes several times as long for each name.
	perPass := float64(in.passBytes() / typicalEntryBytes)
	limit := min(q.Keys/sparse, int64(math.Sqrt(2*perPass*float64(q.Keys))))
	if l.size(q) > limit || slices.ContainsFunc(l.windows, func(w *window) bool { return !w.loaded }) {
		return p, false
	}
	for _, w := range slices.Backward(l.windows) {
		if w.finished {
			l.remove(w)
		}
	}
	if len(l.windows) < maxWindows {
		w := &window{prefix: prefix, from: q.From, base: Page{End: q.To}, changes: map[string]Entry{},
			room: in.passBytes(), removed: make(chan struct{})}
		l.windows = append(l.windows, w)
		go in.keepWindow(w, q, limit)
	}
	return p, false
}

// read returns the page at q.From, and forgets what precedes it.
func (w *window) read(q Query, slots *slotTable) Page {
	p := Page{End: min(w.base.End, q.To)}
	p.Entries = w.base.Entries[search(w.base.Entries, q.From):search(w.base.Entries, p.End)]
	p.shorten(max(q.Count, minPage))
	w.from, w.used, w.finished = q.From, true, p.End == w.base.End
	p.Entries = slices.DeleteFunc(slices.Clone(p.Entries), func(e Entry) bool {
		_, changed := w.changes[string(e.Name)]
		return changed || !slots.valid(&e)
	})
	kept := len(p.Entries)
	for name, e := range w.changes {
		if e.Cursor() < w.from {
			delete(w.changes, name)
			w.room += len(name) + changeBytes
		} else if e.Cursor() < p.End && slots.valid(&e) {
			e.Name = []byte(name)
			p.Entries = append(p.Entries, e)
		}
	}
	if len(p.Entries) > kept {
		p.Entries = Sort(p.Entries)
	}
	return p
}

// keepWindow loads a window, and removes it once it is idle.
func (in *instance) keepWindow(w *window, q Query, limit int64) {
	defer func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.large.remove(w)
	}()
	if !in.acquire() {
		return
	}
	defer in.release()
	defer in.o.Cache.Reserve(2 * in.passBytes())()
	// The window has recorded changes since before the iterator was opened, so it misses none.
	it, err := in.newIter(q)
	if err != nil {
		return
	}
	base, read, err := in.pass(it, q, limit)
	in.mu.Lock()
	in.large.setSize(q, read)
	w.base, w.loaded = base, err == nil
	in.mu.Unlock()
	for used := err == nil; used; {
		select {
		case <-in.closing:
			return
		case <-w.removed:
			return
		case <-time.After(windowIdle):
		}
		in.mu.Lock()
		used, w.used = w.used, false
		in.mu.Unlock()
	}
}
