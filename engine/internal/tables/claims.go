package tables

import "github.com/cockroachdb/pebble/v2/vfs"

// The metadata that saves the most reads gets memory first: the indexes and filters of each upper
// level, the last level's indexes, those of the blob files, and then the last level's filters,
// which help only with keys that do not exist. The page cache is assigned in the same order.
const (
	blobRank       = 2*lastLevel + 1
	lastFilterRank = blobRank + 1
	ranks          = lastFilterRank + 1
)

func indexRank(level int) int { return 2 * level }

func filterRank(level int) int {
	if level == lastLevel {
		return lastFilterRank
	}
	return indexRank(level) + 1
}

// The metadata of a file that has never been loaded is estimated as its size divided by these.
const (
	tableMetadataShare = 40
	blobMetadataShare  = 1024
)

// liveFile is the loader's state for a file of the current version.
type liveFile struct {
	*file
	index, filter claim // on loader.memory
	buffered      claim // on loader.pageCache

	table *table // nil for a blob file
	level int
	refs  int // virtual tables share a file
}

func (l *loader) addFile(f *file, size int64) *liveFile {
	f.SetDirect(true)
	live := &liveFile{file: f, refs: 1, buffered: claim{
		size:   size,
		grant:  func() (int64, bool) { f.SetDirect(false); return size, true },
		revoke: func() { f.SetDirect(true) },
	}}
	l.files[f.Name] = live
	return live
}

// unref drops a reference to a file, and reports whether it was the last one. The file keeps its
// metadata, because earlier views still use it.
func (l *loader) unref(f *file) bool {
	live := l.files[f.Name]
	if live.refs--; live.refs > 0 {
		return false
	}
	if l.memory.isGranted(&live.filter) {
		l.filterBytes -= live.filter.size
	}
	l.memory.remove(&live.index)
	l.memory.remove(&live.filter)
	l.pageCache.remove(&live.buffered)
	delete(l.files, f.Name)
	return true
}

func (l *loader) addTable(v versionTable) runEntry {
	path := l.path(v.name)
	live := l.files[path]
	if live != nil {
		live.refs++
	} else {
		t := &table{file: l.set.newFile(path)}
		live = l.addFile(&t.file, v.size)
		live.table = t
		live.index, live.filter = l.indexClaim(live, v.size), l.filterClaim(t)
	}
	live.level, v.span.table = v.level, live.table
	l.pageCache.request(&live.buffered, indexRank(v.level))
	l.memory.request(&live.index, indexRank(v.level))
	l.requestFilter(live)
	return runEntry{abbreviate(v.span.largest), v.span}
}

// requestFilter claims memory for a table's filter, once its index has been loaded. The filter has
// a higher rank, so it is always revoked before the index.
func (l *loader) requestFilter(live *liveFile) {
	if m := live.table.metadata.Load(); m != nil {
		live.filter.size = int64(m.filterBlock.Length)
	}
	if live.filter.size > 0 {
		l.memory.request(&live.filter, filterRank(live.level))
	}
}

func (l *loader) indexClaim(live *liveFile, fileSize int64) claim {
	t := live.table
	return claim{
		size: fileSize / tableMetadataShare, estimated: true,
		grant: func() (int64, bool) {
			m := new(tableMetadata)
			if !l.load(t.Name, func(f vfs.File) error { return m.load(f, l.set.o.Reader, &l.decoder) }) {
				return 0, false
			}
			t.metadata.Store(m)
			l.requestFilter(live)
			return m.bytes, true
		},
		revoke: func() { t.metadata.Store(nil) },
	}
}

func (l *loader) filterClaim(t *table) claim {
	return claim{
		grant: func() (int64, bool) {
			old := t.metadata.Load()
			if old == nil { // the index was revoked, and could not be loaded again
				return 0, false
			}
			m := *old
			if !l.load(t.Name, func(f vfs.File) error { return m.loadFilter(f, &l.decoder) }) {
				return 0, false
			}
			t.metadata.Store(&m)
			l.filterBytes += int64(m.filterBlock.Length)
			return int64(m.filterBlock.Length), true
		},
		revoke: func() {
			m := *t.metadata.Load()
			m.filter = filter{}
			t.metadata.Store(&m)
			l.filterBytes -= int64(m.filterBlock.Length)
		},
	}
}

func (l *loader) addBlob(v versionBlob) blobEntry {
	b := &blobFile{file: l.set.newFile(l.path(v.name)), valueBytes: v.valueBytes}
	l.valueBytes += b.valueBytes
	live := l.addFile(&b.file, v.size)
	live.index = claim{
		size: v.size / blobMetadataShare, estimated: true,
		grant: func() (int64, bool) {
			m := new(blobMetadata)
			if !l.load(b.Name, func(f vfs.File) error { return m.load(f, &l.decoder) }) {
				return 0, false
			}
			b.metadata.Store(m)
			return m.bytes, true
		},
		revoke: func() { b.metadata.Store(nil) },
	}
	l.pageCache.request(&live.buffered, blobRank)
	l.memory.request(&live.index, blobRank)
	return blobEntry{v.id, b}
}

func (l *loader) path(name string) string { return l.set.o.FS.PathJoin(l.set.o.Dir, name) }

// load reads metadata from a file, and reports whether it has succeeded.
func (l *loader) load(path string, read func(vfs.File) error) bool {
	l.yield()
	err := withFile(l.set.o.FS, path, read)
	if err != nil {
		l.set.report(path, err)
	}
	return err == nil
}
